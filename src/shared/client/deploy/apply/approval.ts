/** Asks the manager whether the caller's token may store a plan's services, so that a refusal changes nothing. */
import { Code, hasCode, unless } from '../../../rpc/errors.ts';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import { decodeSpec, type Plan } from '../steps.ts';

/** @throws ClientError `refused`, with a line for each service */
export async function requireApproved({ tokens }: Cluster, { steps }: Plan): Promise<void> {
  const caller = await unless(Code.UNIMPLEMENTED, tokens.GetSpecApproval({}));
  if (caller?.isRestricted !== true) return;
  const refusals: string[] = [];
  for (const step of steps) {
    if (step.op !== 'update' && (step.op !== 'create' || step.kind !== 'service')) continue;
    try {
      await tokens.GetSpecApproval({ spec: decodeSpec(ServiceSpec, step.spec) });
    } catch (error) {
      if (!hasCode(error, Code.PERMISSION_DENIED)) throw error;
      refusals.push(`cannot ${step.op} service ${step.name}: ${error.message}`);
    }
  }
  if (refusals.length > 0) throw new ClientError('refused', refusals);
}
