/** Services that no node of the cluster could ever run are refused before anything tries. */
import { RUNTIME_NONE, RUNTIME_PLUGIN } from '../../../shared/lanes/placement.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { CommandError } from '../command-error.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { containerOf } from '../../../shared/spec/edit.ts';

/** What a node runs tasks as; a stock engine says nothing of it. */
const runtimeOf = ({ description }: Node): string =>
  description?.engine?.plugins.find(({ type }) => type === RUNTIME_PLUGIN)?.name ?? 'docker';

export function hasCommand(spec: ServiceSpec): boolean {
  const { command, args } = containerOf(spec);
  return command.length + args.length > 0;
}

/** Whether every node that takes tasks runs them as plain processes. */
export async function hasOnlyProcesses(control: Control): Promise<boolean> {
  const { nodes } = await control.ListNodes({});
  const runtimes = nodes
    .filter(({ spec }) => spec.availability !== NodeSpecAvailability.DRAIN)
    .map(runtimeOf)
    .filter((name) => name !== RUNTIME_NONE);
  return runtimes.length > 0 && runtimes.every((name) => name === 'process');
}

/** @throws CommandError for a service without a command where all nodes run plain processes */
export async function refuseCommandless(
  control: Control,
  specs: readonly ServiceSpec[],
): Promise<void> {
  const bare = specs.find((spec) => !hasCommand(spec));
  if (bare === undefined || !(await hasOnlyProcesses(control))) return;
  const { image } = containerOf(bare);
  throw new CommandError(
    `service ${bare.annotations.name} has no command, and no node of this cluster runs images, which ` +
      `bring their own: name a command after ${image}, or start a worker on a machine with a Docker Engine`,
  );
}
