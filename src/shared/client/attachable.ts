/** `attachable` takes effect only on Docker Engines in swarm mode. */
import type { NetworkSpec } from '../wire/gen/specs.ts';
import type { Control } from './cluster.ts';
import { FACTS, hasFact } from '../model/nodes/facts.ts';

export const WHY_NOT_ATTACHABLE =
  "on Skein's nodes, only tasks can join a cluster network. " +
  'Run the container as a service, or use "skein run" for a one-off command';

export async function attachableWarnings(
  control: Control,
  specs: readonly NetworkSpec[],
): Promise<readonly string[]> {
  const names = specs
    .filter(({ attachable }) => attachable)
    .map(({ annotations }) => annotations.name);
  if (names.length === 0) return [];
  const { nodes } = await control.ListNodes({});
  if (!nodes.some((node) => hasFact(node, FACTS.runtime, 'docker'))) return [];
  return names.map(
    (name) =>
      `network ${name} is attachable, but "docker run --network" will fail: ${WHY_NOT_ATTACHABLE}`,
  );
}
