/** Decides whether a failed release is undone without `--atomic`, and which of its services (RLS14, RLS15, RLS25). */
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { sendsDirectories, servicesOnJobFiles } from './job-files.ts';
import { jobTest } from '../../../model/services/releases.ts';
import { isDatabase } from '../../../model/services/databases.ts';
import {
  reasonToStay,
  type ServiceChange,
  staysWithFailingRoute,
} from '../../../model/services/going-back.ts';
import { BRIEF } from '../../../rpc/brief.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { ofStack } from '../../../stack/labels.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import type { Release, ReleaseCheck } from '../../../wire/gen/releases.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { skeinCommand } from '../../diagnosis/diagnosis.ts';
import { ClientError } from '../../errors.ts';
import { wantsRollback } from '../../rollout/route-rollback.ts';
import { planRestore } from './rollback.ts';
import type { Plan } from '../steps.ts';

export type Undo = {
  readonly plan: Plan;
  /** A line for each service that stays on the failed release, with the reason. */
  readonly left: readonly string[];
};

type Specs = ReadonlyMap<string, ServiceSpec>;

const byName = (specs: readonly ServiceSpec[]): Specs =>
  new Map(specs.map((spec) => [spec.annotations.name, spec]));

/** A job has no failure action. */
const allowsUndo = (spec: ServiceSpec | undefined): boolean =>
  spec !== undefined &&
  hasComposeDefaults(spec.annotations) &&
  (isJob(spec) || wantsRollback({ spec }));

/** Whether a service's own rollback has decided the release, whatever becomes of the open ones (RLS33). */
export function decisionTest({ changed, failing }: ReleaseCheck) {
  const isChanged = ({ annotations }: ServiceSpec): boolean => changed.includes(annotations.name);
  return (undone: readonly ServiceSpec[], open: readonly ServiceSpec[]): boolean =>
    undone.some(
      (spec) => isChanged(spec) && allowsUndo(spec) && !failing.includes(spec.annotations.name),
    ) &&
    open.filter(isChanged).every((spec) => allowsUndo(spec) && !isJob(spec) && !isDatabase(spec));
}

/** Whether the release has caused a failure, and the failed services leave the reaction to the default. */
function isToUndo(check: ReleaseCheck, specs: Specs): boolean {
  const { failures, changed, continues, failing } = check;
  const caused = failures.filter(({ service, cause }) => {
    if (cause === 'incomplete' || cause === 'new-errors') return true;
    if (cause === 'old-errors') return continues;
    const spec = specs.get(service);
    // A job that still runs at the timeout has not failed.
    const hasFailed = cause === 'tasks' || (cause === 'starting' && !(spec && isJob(spec)));
    return hasFailed && changed.includes(service) && !failing.includes(service);
  });
  return (
    caused.length > 0 &&
    caused.every(({ service }) => !changed.includes(service) || allowsUndo(specs.get(service))) &&
    changed.some((name) => allowsUndo(specs.get(name)))
  );
}

/** Visitors must not be able to undo a release, and a service that was failing before says nothing about it. */
const failedNames = ({ failures }: ReleaseCheck, specs: Specs, hasRunJobs: boolean): string[] =>
  failures.flatMap(({ service, cause }) => {
    const spec = specs.get(service);
    const isOfRoute = cause === 'new-errors' || cause === 'old-errors';
    if (isOfRoute && spec && staysWithFailingRoute(spec, hasRunJobs)) return [];
    return cause === 'visitors' || cause === 'old-tasks' ? [] : service;
  });

/** An automatic rollback leaves no previous spec. */
const isBack = ({ previousSpec, updateStatus }: Service): boolean =>
  previousSpec === undefined && updateStatus !== undefined;

/** By name. */
async function readChanges(
  { control }: Cluster,
  services: readonly Service[],
  before: Specs,
  failed: readonly string[],
): Promise<ReadonlyMap<string, ServiceChange>> {
  if (services.length === 0) return new Map();
  const filters = { serviceIds: services.map(({ id }) => id), upToDate: true };
  const { tasks } = await control.ListTasks({ filters }, { metadata: BRIEF });
  const tasksOf = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  return new Map(
    services.map(({ id, spec }) => {
      const { name } = spec.annotations;
      const hasFailed = failed.includes(name);
      return [name, { before: before.get(name), spec, tasks: tasksOf.get(id) ?? [], hasFailed }];
    }),
  );
}

/** The services that see the sent files of the release's jobs, and whether to restart them for their own (RLS95). */
export async function readOnJobFiles({ control }: Cluster, { stack, jobs }: Release) {
  const services = ofStack(stack, (await control.ListServices({})).services);
  const serviceIds = services.filter(sendsDirectories).map(({ id }) => id);
  if (serviceIds.length === 0) return [];
  const { tasks } = await control.ListTasks({ filters: { serviceIds } });
  return servicesOnJobFiles(services, tasks, jobs).map((each) => ({
    ...each,
    mayRestart: !each.isHeld && allowsUndo(each.service.spec),
  }));
}

const refusal = (text: string): ClientError => new ClientError('refused', text);

export const supersededText = ({ superseded }: ReleaseCheck): string =>
  `another command has changed ${superseded.join(', ')} in the meantime`;

export function staysLines({ stack, number, jobs }: Release, good: Release): string[] {
  const cause =
    jobs.length > 0
      ? `${jobs.join(', ')} has run, and the old code may fail on the changed data`
      : 'only workers have failed, and a server that already works may have changed the data';
  const command = skeinCommand('stack', 'rollback', stack, String(good.number));
  return [
    `release ${number} stays: ${cause}`,
    `deploy a fix; only if the old code works on that data, go back with "${command}"`,
  ];
}

/**
 * Undefined if nothing calls for an undo, and `stays` if the new code serves on data that it may have changed.
 *
 * @throws ClientError `refused` if it should be undone, but cannot be
 */
export async function planUndo(
  cluster: Cluster,
  { stack, number, restorable, jobs: runJobs }: Release,
): Promise<Undo | 'stays' | undefined> {
  const { specs, missing, check } = await cluster.releases.GetRelease({
    stack,
    number,
    before: true,
  });
  const services = ofStack(stack, (await cluster.control.ListServices({})).services);
  const now = byName(services.map(({ spec }) => spec));
  const before = byName(specs.services);
  // The release's settings decide, also for a service that has already returned to its previous spec.
  const own = restorable ? await cluster.releases.GetRelease({ stack, number }) : undefined;
  const released = new Map([...before, ...now, ...byName(own?.specs.services ?? [])]);
  if (check === undefined || !isToUndo(check, released)) return undefined;
  if (check.superseded.length > 0) throw refusal(supersededText(check));
  const all = [...before.values(), ...now.values()];
  const jobs = byName(all.filter(jobTest(all)));
  const changed = check.changed.filter((name) => !jobs.has(name));
  const failed = failedNames(check, released, runJobs.length > 0);
  if (failed.length === 0) return 'stays';
  const involved = new Set([...changed, ...failed.filter((name) => !jobs.has(name))]);
  const changes = await readChanges(
    cluster,
    services.filter(({ spec }) => involved.has(spec.annotations.name)),
    before,
    failed,
  );
  // A release does not run as a whole if a change was not stored, a job has failed, or a service is already back.
  const isWhole =
    restorable &&
    failed.every((name) => changes.has(name)) &&
    !services.filter(isBack).some(({ spec }) => failed.includes(spec.annotations.name));
  const reasons = new Map<string, string>();
  for (const [name, change] of changes) {
    if (!changed.includes(name)) continue;
    const others = isWhole ? [...changes.values()].filter((each) => each !== change) : [];
    const reason = reasonToStay(change, others);
    if (reason === 'workers') return 'stays';
    if (!allowsUndo(released.get(name)))
      reasons.set(name, "it has its own failure_action, or Swarm's defaults");
    else if (reason === 'database')
      reasons.set(name, 'its earlier image may not read the data that the new one has written');
  }
  if (missing.length > 0) throw refusal(`it needs ${missing.join(', ')}, which was removed`);
  for (;;) {
    // A service that stays may need the new ones.
    const undone = changed.filter(
      (name) => !reasons.has(name) && (before.has(name) || reasons.size === 0),
    );
    const keep = new Set(byName(all).keys()).difference(new Set(undone));
    const { plan } = await planRestore(cluster, stack, specs, keep);
    const [danger] = plan.dangers ?? [];
    if (danger === undefined) {
      const left = Array.from(reasons, ([name, why]) => `${name} stays on the new release: ${why}`);
      return { plan, left };
    }
    if (!undone.includes(danger.service)) throw refusal(danger.text);
    reasons.set(danger.service, `its rollback needs your consent: ${danger.text}`);
  }
}
