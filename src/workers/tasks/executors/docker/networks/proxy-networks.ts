/** Gives the settings with which a proxy names a network the name of that network's bridge (JOIN3). */
import { bridgeName, networkSettings } from '../../../../../shared/host/docker/network-settings.ts';
import { hasComposeDefaults } from '../../../../../shared/model/compose-defaults.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../../shared/wire/gen/specs.ts';

const LABELS: ReadonlySet<string> = new Set(['traefik.docker.network', 'caddy_ingress_network']);
const VARIABLE = 'CADDY_INGRESS_NETWORKS=';

export function withBridgeNames(task: Task, spec: ContainerSpec): ContainerSpec {
  if (!hasComposeDefaults(task.serviceAnnotations)) return spec;
  const { bridges } = networkSettings(task);
  const onEngine = (name: string): string => {
    const found = bridges.find(({ network }) => network?.spec.annotations.name === name);
    return found === undefined ? name : bridgeName(found);
  };
  const labels = Object.entries(spec.labels).map(
    ([key, value]) => [key, LABELS.has(key) ? onEngine(value) : value] as const,
  );
  const env = spec.env.map((each) =>
    each.startsWith(VARIABLE)
      ? VARIABLE + each.slice(VARIABLE.length).split(',').map(onEngine).join(',')
      : each,
  );
  return { ...spec, labels: Object.fromEntries(labels), env };
}
