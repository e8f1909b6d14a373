/** Commands that warnings, problems and doctor suggest. */
import { concurrencyOf, DATA_LABEL, SHARED } from '../../model/data/data-sharing.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { skeinCommand } from '../diagnosis/diagnosis.ts';

export const shareCommand = (service: string): string =>
  skeinCommand('service', 'update', '--label-add', `${DATA_LABEL}=${SHARED}`, service);

/** The commands that bring a service's replicas to one node. The change is refused, or leaves them apart, while they run. */
export function gatherCommands(
  services: readonly ServiceSpec[],
  change: string,
  keepsOne: (name: string) => boolean = () => true,
): readonly string[] {
  const scaled = services.filter(({ mode }) => mode?.case === 'replicated');
  const scale = (count: (spec: ServiceSpec) => number): string =>
    skeinCommand(
      'service',
      'scale',
      ...scaled.map((spec) => `${spec.annotations.name}=${count(spec)}`),
    );
  if (scaled.length === 0) return [change];
  // The last command restores the replicas, so it must not be refused in a script.
  return [
    scale((spec) => Number(keepsOne(spec.annotations.name))),
    change,
    `${scale(concurrencyOf)} --yes`,
  ];
}
