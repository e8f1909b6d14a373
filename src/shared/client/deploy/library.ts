/** The calls with which a program makes a release. */
import type { Cluster } from '../cluster.ts';
import { type Warning, warningText } from '../consequences/check.ts';
import { type ConsentOptions, requireConsent } from '../consequences/consent.ts';
import { pullPolicyOf } from '../../model/images/pull-policy.ts';
import { withDigests } from '../image-digests.ts';
import { withRouteBaselines } from '../rollout/route-baseline.ts';
import { type Applied, apply as applySteps, requireAccepted } from './apply/apply.ts';
import { requireApproved } from './apply/approval.ts';
import { type DriverOptions, ReleaseDriver } from './driver.ts';
import { type LockOptions, type StackLock, withStackLock } from './apply/lock.ts';
import { withStackDigests } from './move-in/images.ts';
import { readOldProject } from './move-in/project.ts';
import { planDeploy } from './plan/plan.ts';
import type { Released, ReleaseOptions } from './apply/record.ts';
import { resuming } from './apply/resume.ts';
import type { DesiredStack, Plan } from './steps.ts';

const TIMEOUT_MS = 600_000;

export type DeployOptions = Pick<LockOptions, 'author' | 'signal' | 'onNote'> &
  Partial<Omit<DriverOptions, 'display'>> &
  ConsentOptions & {
    readonly prune?: boolean;
    /** Sees the plan before anything changes, and may throw to cancel the deploy. */
    readonly onPlan?: (plan: Plan) => void | Promise<void>;
  };

/** Pins the services that replace Compose's containers, and those that ask for their tag's newest image, for which a moved tag would otherwise be no change. */
async function withPinnedImages(
  cluster: Cluster,
  written: DesiredStack,
  warn: (text: string) => void,
): Promise<DesiredStack> {
  const { control, registries } = cluster;
  const old = await readOldProject(cluster, written.owner.value);
  const services = await withStackDigests(cluster, old, written.services, { which: 'never', warn });
  const desired = { ...written, services };
  const wanting = desired.services.filter(
    ({ annotations }) => pullPolicyOf(annotations.labels) === 'always',
  );
  if (wanting.length === 0) return desired;
  const pinned = await withDigests(control, wanting, { which: undefined, registries, warn });
  return {
    ...desired,
    services: desired.services.map((spec) => pinned[wanting.indexOf(spec)] ?? spec),
  };
}

/**
 * Deploys as `skein stack deploy` does: locks, plans, runs migrations, waits, and rolls a failed release back.
 *
 * @throws ClientError if the plan is refused or the release fails
 */
export function deployStack(
  cluster: Cluster,
  written: DesiredStack,
  options: DeployOptions = {},
): Promise<Released> {
  const { prune = false, atomic = false, timeoutMs = TIMEOUT_MS, onPlan, onNote } = options;
  const settings = { ...options, timeoutMs };
  const stack = written.owner.value;
  const warn = (warnings: readonly Warning[]): void => {
    for (const warning of warnings) onNote?.(warningText(warning));
  };
  return withStackLock(cluster, { ...settings, stack, action: 'deploy' }, async (lock) => {
    const pin = () => withPinnedImages(cluster, written, (text) => onNote?.(text.trim()));
    const desired = await resuming(cluster, pin, lock);
    const replan = () => planDeploy(cluster, desired, { prune, atomic });
    const plan = await resuming(cluster, replan, lock);
    requireAccepted(plan);
    await resuming(cluster, () => requireApproved(cluster, plan), lock);
    warn(plan.warnings ?? []);
    await onPlan?.(plan);
    requireConsent(plan.dangers, options);
    const driver = new ReleaseDriver(cluster, lock, settings, { warn });
    const { applied, release, checkProtection } = await driver.deploy({ desired, plan, replan });
    if (!options.isDetached) await checkProtection();
    return { applied, release };
  });
}

/** Stores all changes of a plan at once, without a lock or a release. */
export async function apply(
  cluster: Cluster,
  plan: Plan,
  options: Parameters<typeof applySteps>[2] & ConsentOptions = {},
): Promise<Applied> {
  requireConsent(plan.dangers, options);
  const services = await withRouteBaselines(cluster, plan.services);
  return await applySteps(cluster, { ...plan, services }, options);
}

/** Applies a plan as a release that the caller's `verify` checks. A failed one is rolled back like any other. */
export async function applyRelease(
  cluster: Cluster,
  lock: StackLock,
  options: ReleaseOptions & ConsentOptions,
): Promise<Released> {
  requireConsent(options.plan.dangers, options);
  const { timeoutMs = TIMEOUT_MS, check } = options;
  return await new ReleaseDriver(cluster, lock, { timeoutMs, ...check }).applyVerified(options);
}
