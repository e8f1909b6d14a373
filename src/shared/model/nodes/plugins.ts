/** The plugins that a node lists, and the drivers that a task needs. The scheduler and the diagnosis share these rules. */
import type { Node, Task } from '../../wire/gen/objects.ts';
import { MountType } from '../../wire/gen/types.ts';
import { LABELS } from '../labels/table.ts';
import { factOf, FACTS } from './facts.ts';

export type Plugin = { readonly type: string; readonly name: string };

/** What a node that can run no task lists as its runtime. */
export const RUNTIME_NONE = 'none';

/** The runtime of a node that lists none, as a stock Docker Engine does. */
export const RUNTIME_DEFAULT = 'docker';

export const hostIdOf = (node: Node): string | undefined => factOf(node, FACTS.host);

export const pluginsNeededBy = (task: Task): Plugin[] => [
  ...volumePlugins(task),
  ...networkPlugins(task),
  ...logPlugins(task),
];

/** Whether a node with these plugins has the wanted one. A node that describes no engine is assumed to have all. */
export function hasPlugin(plugins: readonly Plugin[] | undefined, wanted: Plugin): boolean {
  if (plugins === undefined) return true;
  const ofType = plugins.filter((plugin) => plugin.type === wanted.type);
  // Engines older than log plugins list none of them, and have the usual drivers all the same.
  if (wanted.type === 'Log' && ofType.length === 0) return true;
  return ofType.some(({ name }) => name === wanted.name || name === `${wanted.name}:latest`);
}

function volumePlugins(task: Task): Plugin[] {
  const { runtime } = task.spec;
  if (runtime?.case !== 'container') return [];
  return runtime.value.mounts
    .filter((mount) => mount.type === MountType.VOLUME)
    .map((mount) => mount.volumeOptions?.driverConfig?.name ?? '')
    .filter((name) => name !== '' && name !== 'local')
    .map((name) => ({ type: 'Volume', name }));
}

function networkPlugins(task: Task): Plugin[] {
  return task.networks.flatMap(({ network }) => {
    // Every node takes part in published ports, by its own means.
    if (network?.spec.ingress === true) return [];
    const name = network?.driverState?.name ?? '';
    return name === '' ? [] : [{ type: 'Network', name }];
  });
}

function logPlugins(task: Task): Plugin[] {
  const name = task.spec.logDriver?.name ?? '';
  return name === '' || name === 'none' ? [] : [{ type: 'Log', name }];
}

/** The service label that names the executor its tasks must run on. */
export const RUNTIME_LABEL = LABELS.runtime.key;
