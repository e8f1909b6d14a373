/** Plans the deploy of an upload or a rollback, and starts a plan. Plans stay on the manager, because their steps contain secrets. */
import { requireApproved } from '../../../shared/client/deploy/apply/approval.ts';
import { planDeploy } from '../../../shared/client/deploy/plan/plan.ts';
import { hasPreview } from '../../../shared/client/previews.ts';
import { listReleases } from '../../../shared/client/releases.ts';
import { planRollback } from '../../../shared/client/deploy/rollback/rollback.ts';
import { type PlannedStack, withKeptImages } from '../../../shared/client/deploy/kept-images.ts';
import type { DesiredStack, Plan } from '../../../shared/client/deploy/steps.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { Finding } from '../../../shared/client/consequences/facts.ts';
import { withStackDigests } from '../../../shared/client/deploy/move-in/images.ts';
import { readOldProject } from '../../../shared/client/deploy/move-in/project.ts';
import { hasClientCode } from '../../../shared/client/errors.ts';
import type { Calls, DeployInput, DeployPlan } from '../../../shared/console/protocol.ts';
import { PROBLEMS_MAX } from '../../../shared/stack/problems.ts';
import { ApiError } from '../docker/errors.ts';
import type { Response } from '../docker/responses.ts';
import type { ConsoleRequest } from '../api/handler.ts';
import { changeRow, type Planned } from './deploy-run.ts';
import { startRun } from './deploy-runs.ts';
import type { Parsed } from './requests.ts';
import { differenceText } from './rows.ts';
import { requireAccess, requireWholeCluster } from './session.ts';
import { SingleUse } from './single-use.ts';
import { unplaceableWarnings } from './unplaceable.ts';
import { readInThread } from './upload-thread.ts';
import { dangerTexts, deployWarnings } from '../../../shared/client/deploy/warnings/warnings.ts';
import { warningText } from '../../../shared/client/consequences/check.ts';
import { beforeRollback } from '../../../shared/client/deploy/rollback/way-back.ts';

const plans = new SingleUse<Planned>(600_000, 4);

export function requireDeployer({ token }: ConsoleRequest): void {
  requireAccess(token, 'admin', 'deploy');
  requireWholeCluster(token, 'deploy');
}

/** Pins the tags as the CLI does. An unpinned tag would be pulled for every task, so a crash could upgrade a database. */
export async function planPinned(
  cluster: Cluster,
  uploaded: DesiredStack,
  prune: boolean,
): Promise<PlannedStack & { readonly imageWarnings: readonly string[] }> {
  const { control, registries } = cluster;
  const imageWarnings: string[] = [];
  const imageDangers: Finding[] = [];
  const project = await readOldProject(cluster, uploaded.owner.value);
  const services = await withStackDigests(cluster, project, uploaded.services, {
    which: undefined,
    registries,
    warn: (text) => imageWarnings.push(text.replace(/^Warning: /, '').trim()),
    onDanger: (danger) => imageDangers.push(danger),
  });
  const desired = { ...uploaded, services, imageDangers };
  const planOf = (stack: DesiredStack): Promise<Plan> => planDeploy(cluster, stack, { prune });
  const first = { desired, plan: await planOf(desired) };
  return { ...(await withKeptImages(control, first, undefined, planOf)), imageWarnings };
}

export async function planUpload(request: ConsoleRequest, input: DeployInput): Promise<DeployPlan> {
  const { cluster, token, signal } = request;
  const { desired: uploaded, errors, warnings } = await readInThread(input, signal);
  const refusal = (texts: readonly string[]): DeployPlan => ({
    id: null,
    errors: texts.slice(0, PROBLEMS_MAX + 1),
    warnings,
    changes: [],
  });
  if (uploaded === undefined) return refusal(errors);
  if (await hasPreview(cluster, input.stack)) {
    return refusal([
      `cannot deploy stack ${input.stack}: it is a preview. Deploy it with "skein deploy", or choose another name`,
    ]);
  }
  try {
    const { desired, plan, imageWarnings } = await planPinned(cluster, uploaded, input.prune);
    if (plan.refusals.length > 0) return refusal(plan.refusals.map(({ text }) => text));
    const cautions = await deployWarnings(cluster, desired).beforeApply(plan);
    const [{ nodes }, { networks }] = await Promise.all([
      cluster.control.ListNodes({}),
      cluster.control.ListNetworks({}),
    ]);
    const id = plans.add(token.id, { desired, plan, prune: input.prune });
    return {
      id,
      errors,
      warnings: [
        ...unplaceableWarnings(plan, nodes, networks),
        ...warnings,
        ...imageWarnings,
        ...cautions.map(warningText),
        ...dangerTexts(plan),
      ],
      dangers: dangerTexts(plan),
      changes: plan.changes.map(changeRow),
    };
  } catch (error) {
    if (!hasClientCode(error, 'refused')) throw error;
    return refusal(error.message.split('\n'));
  }
}

export async function planRestore(
  { cluster, token }: ConsoleRequest,
  wanted: Parsed<'rollback'>,
): Promise<Calls['rollback']['response']> {
  try {
    const { desired, plan, release } = await planRollback(cluster, wanted.stack, wanted.release);
    await requireApproved(cluster, plan);
    const errors = plan.refusals.map(({ text }) => text);
    const cautions = await deployWarnings(cluster, desired).beforeApply(plan);
    const releases = await listReleases(cluster, wanted.stack);
    const wayBack = await beforeRollback(cluster, release);
    const planned = { desired, plan, prune: false, restores: release.number };
    return {
      id: errors.length > 0 ? null : plans.add(token.id, planned),
      release: release.number,
      errors,
      warnings: [...cautions.map(warningText), ...wayBack.warnings, ...dangerTexts(plan)],
      dangers: dangerTexts(plan),
      changes: plan.changes.map(changeRow).map((row) => ({
        ...row,
        details: row.details.map((line) => differenceText(line, releases)),
      })),
    };
  } catch (error) {
    if (!hasClientCode(error, 'refused') && !hasClientCode(error, 'not-found')) throw error;
    return { id: null, errors: [error.message], warnings: [], changes: [] };
  }
}

export function applyPlan(request: ConsoleRequest, id: string): Response {
  const planned = plans.take(id, request.token.id);
  if (planned === undefined) {
    throw new ApiError(404, 'the plan has expired or was already applied; make a new one');
  }
  return startRun(request, id, planned);
}
