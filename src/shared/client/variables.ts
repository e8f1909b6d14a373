/** The variables that the cluster stores for a stack. */
import type { Variable } from '../wire/gen/variables.ts';
import type { Cluster } from './cluster.ts';
import { requireFeature } from './features.ts';

/** Without their values. */
export async function listVariables(cluster: Cluster, stack: string): Promise<readonly Variable[]> {
  await requireFeature(cluster, 'variables');
  return (await cluster.variables.ListVariables({ stack })).variables;
}

/** The values by name. Needs an admin or the stack's deployer. */
export async function readVariables(
  cluster: Cluster,
  stack: string,
): Promise<ReadonlyMap<string, string>> {
  await requireFeature(cluster, 'variables');
  const { variables } = await cluster.variables.GetVariables({ stack });
  return new Map(variables.map(({ name, value }) => [name, value]));
}
