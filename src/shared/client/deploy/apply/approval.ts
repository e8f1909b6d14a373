/** Asks the manager whether the caller's token may store a plan's services, so that a refusal changes nothing. */
import { Code, hasCode, unless } from '../../../rpc/errors.ts';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import { decodeSpec, type Plan } from '../steps.ts';

const isRestricted = async ({ tokens }: Cluster): Promise<boolean> =>
  (await unless(Code.UNIMPLEMENTED, tokens.GetSpecApproval({})))?.isRestricted === true;

async function refusalsOf(
  { tokens }: Cluster,
  { steps }: Plan,
  isLater: boolean,
): Promise<string[]> {
  const refusals: string[] = [];
  for (const step of steps) {
    if (step.op !== 'update' && (step.op !== 'create' || step.kind !== 'service')) continue;
    try {
      await tokens.GetSpecApproval({ spec: decodeSpec(ServiceSpec, step.spec), isLater });
    } catch (error) {
      if (!hasCode(error, Code.PERMISSION_DENIED)) throw error;
      refusals.push(`cannot ${step.op} service ${step.name}: ${error.message}`);
    }
  }
  return refusals;
}

/** @throws ClientError `refused`, with a line for each service */
export async function requireApproved(cluster: Cluster, plan: Plan): Promise<void> {
  if (!(await isRestricted(cluster))) return;
  const refusals = await refusalsOf(cluster, plan, false);
  if (refusals.length > 0) throw new ClientError('refused', refusals);
}

/** Whether the caller's next command would be refused this plan. */
export const needsAdminLater = async (
  cluster: Cluster,
  plan: () => Promise<Plan>,
): Promise<boolean> =>
  (await isRestricted(cluster)) && (await refusalsOf(cluster, await plan(), true)).length > 0;
