/** The variables that the cluster stores for a stack. */
import type { Definition } from '../model/variables.ts';
import type { SetVariablesRequest, Variable, VariablesResponse } from '../wire/gen/variables.ts';
import type { Cluster } from './cluster.ts';
import { requireFeature } from './features.ts';

/** Without their values. */
export async function listVariables(cluster: Cluster, stack: string): Promise<readonly Variable[]> {
  await requireFeature(cluster, 'variables');
  return (await cluster.variables.ListVariables({ stack })).variables;
}

/** With their values and templates. Needs an admin or the stack's deployer. */
export async function fetchVariables(cluster: Cluster, stack: string): Promise<VariablesResponse> {
  await requireFeature(cluster, 'variables');
  return await cluster.variables.GetVariables({ stack });
}

export const getVariables = async (cluster: Cluster, stack: string): Promise<readonly Variable[]> =>
  (await fetchVariables(cluster, stack)).variables;

/** The values by name. */
export const readVariables = async (
  cluster: Cluster,
  stack: string,
): Promise<ReadonlyMap<string, string>> =>
  new Map((await getVariables(cluster, stack)).map(({ name, value }) => [name, value]));

export async function setVariables(
  cluster: Cluster,
  request: Omit<SetVariablesRequest, 'variables'> & { readonly variables: readonly Definition[] },
): Promise<void> {
  await cluster.variables.SetVariables(request);
}
