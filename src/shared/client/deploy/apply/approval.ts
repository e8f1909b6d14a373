/** Asks the manager whether the caller's token may take a plan's steps, so that a refusal changes nothing. */
import { Code, hasCode, unless } from '../../../rpc/errors.ts';
import { SERVICES } from '../../../wire/gen/services.ts';
import { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../../../wire/gen/specs.ts';
import type { GetSpecApprovalRequest } from '../../../wire/gen/tokens.ts';
import { type Codec, EMPTY_BYTES, type Init } from '../../../wire/runtime.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import { decodeSpec, encodeSpec, type Plan, type Step, stepText } from '../steps.ts';

const isRestricted = async ({ tokens }: Cluster): Promise<boolean> =>
  (await unless(Code.UNIMPLEMENTED, tokens.GetSpecApproval({})))?.isRestricted === true;

const asking = <T>(
  { path, request }: { readonly path: string; readonly request: Codec<T> },
  fields: NoInfer<Init<T>>,
): Init<GetSpecApprovalRequest> => ({
  call: path,
  request: request.encode(request.create(fields)),
});

/** Undefined for a step that needs no approval. No rule needs the data of a secret or config, except the quota. */
function questionOf(step: Step): Init<GetSpecApprovalRequest> | undefined {
  const { Control, Volumes } = SERVICES;
  if (step.op === 'set-volume-mode') return asking(Volumes.SetMode, step);
  if (step.op === 'set-volume-settings') return asking(Volumes.SetSettings, step);
  if (step.op !== 'create' && step.op !== 'update' && step.op !== 'relabel') return undefined;
  if (step.kind === 'service') return { spec: decodeSpec(ServiceSpec, step.spec) };
  if (step.kind === 'network')
    return asking(Control.CreateNetwork, { spec: decodeSpec(NetworkSpec, step.spec) });
  if (step.kind === 'secret') {
    const spec = { ...decodeSpec(SecretSpec, step.spec), data: EMPTY_BYTES };
    return step.op === 'create'
      ? asking(Control.CreateSecret, { spec })
      : asking(Control.UpdateSecret, { secretId: step.id, spec });
  }
  const spec = { ...decodeSpec(ConfigSpec, step.spec), data: EMPTY_BYTES };
  return step.op === 'create'
    ? asking(Control.CreateConfig, { spec })
    : asking(Control.UpdateConfig, { configId: step.id, spec });
}

async function refusalsOf(
  { tokens }: Cluster,
  { steps }: Pick<Plan, 'steps'>,
  isLater: boolean,
): Promise<string[]> {
  const refusals: string[] = [];
  for (const step of steps) {
    const question = questionOf(step);
    if (question === undefined) continue;
    try {
      // The quota depends on the room that the deploy makes first.
      await unless(Code.RESOURCE_EXHAUSTED, tokens.GetSpecApproval({ ...question, isLater }));
    } catch (error) {
      if (!hasCode(error, Code.PERMISSION_DENIED)) throw error;
      refusals.push(`cannot ${stepText(step)}: ${error.message}`);
    }
  }
  return refusals;
}

/** @throws ClientError `refused`, with a line for each step */
export async function requireApproved(cluster: Cluster, plan: Pick<Plan, 'steps'>): Promise<void> {
  if (!(await isRestricted(cluster))) return;
  const refusals = await refusalsOf(cluster, plan, false);
  if (refusals.length > 0) throw new ClientError('refused', refusals);
}

/** Like `requireApproved`, for services whose plan is refused and so has no steps. */
export const requireApprovedServices = (
  cluster: Cluster,
  specs: readonly ServiceSpec[],
): Promise<void> =>
  requireApproved(cluster, {
    steps: specs.map((spec) => ({
      op: 'create',
      kind: 'service',
      name: spec.annotations.name,
      id: '',
      spec: encodeSpec(ServiceSpec, spec),
    })),
  });

/** Whether the caller's next command would be refused this plan. */
export const needsAdminLater = async (
  cluster: Cluster,
  plan: () => Promise<Plan>,
): Promise<boolean> =>
  (await isRestricted(cluster)) && (await refusalsOf(cluster, await plan(), true)).length > 0;
