/** Decides whether a failed release is undone without `--atomic`, and which of its services (RLS14, RLS15). */
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { specDataUses } from '../../../model/data/data.ts';
import { sendsDirectories, servicesOnJobFiles } from './job-files.ts';
import { jobTest } from '../../../model/services/releases.ts';
import { routedPorts } from '../../../model/routes/routed-ports.ts';
import { storedImageOf } from '../../../model/images/stored-images.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { containerOf } from '../../../spec/edit.ts';
import { ofStack } from '../../../stack/labels.ts';
import type { Release, ReleaseCheck } from '../../../wire/gen/releases.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { originOf } from '../../build-origin.ts';
import type { Cluster } from '../../cluster.ts';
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

const writesData = (spec: ServiceSpec): boolean => specDataUses(spec).some(({ writes }) => writes);

/** Whether a service's own rollback has decided the release, whatever becomes of the open ones (RLS33). */
export function decisionTest({ changed, failing }: ReleaseCheck) {
  const isChanged = ({ annotations }: ServiceSpec): boolean => changed.includes(annotations.name);
  return (undone: readonly ServiceSpec[], open: readonly ServiceSpec[]): boolean =>
    undone.some(
      (spec) => isChanged(spec) && allowsUndo(spec) && !failing.includes(spec.annotations.name),
    ) &&
    open.filter(isChanged).every((spec) => allowsUndo(spec) && !isJob(spec) && !writesData(spec));
}

/** The jobs that still ran at the timeout, and the services that may have been recovering their data. */
const stillWorking = ({ failures }: ReleaseCheck, specs: Specs): string[] =>
  failures.flatMap(({ service, cause }) => {
    const spec = specs.get(service);
    return cause === 'starting' && spec && (isJob(spec) || writesData(spec)) ? service : [];
  });

/** Whether the release has caused a failure, and the failed services leave the reaction to the default. */
function isToUndo(check: ReleaseCheck, specs: Specs): boolean {
  const { failures, changed, continues, failing } = check;
  const excused = new Set([...failing, ...stillWorking(check, specs)]);
  const caused = failures.filter(({ service, cause }) => {
    if (cause === 'incomplete' || cause === 'new-errors') return true;
    if (cause === 'old-errors') return continues;
    return (
      (cause === 'tasks' || cause === 'starting') &&
      changed.includes(service) &&
      !excused.has(service)
    );
  });
  return (
    caused.length > 0 &&
    caused.every(({ service }) => !changed.includes(service) || allowsUndo(specs.get(service))) &&
    changed.some((name) => allowsUndo(specs.get(name)))
  );
}

/** Such as a database, whose new version may have converted its files. The application is built, or has a route. */
const mayHaveUpgradedData = (now: ServiceSpec, before: ServiceSpec): boolean =>
  containerOf(now).image !== containerOf(before).image &&
  writesData(now) &&
  storedImageOf(now.task) === undefined &&
  !originOf(now) &&
  routedPorts(now.annotations.labels).length === 0;

function whyLeft(
  now: ServiceSpec | undefined,
  before: ServiceSpec | undefined,
  released: ServiceSpec | undefined,
): string | undefined {
  if (now === undefined) return undefined;
  if (!allowsUndo(released)) return "it has its own failure_action, or Swarm's defaults";
  return before && mayHaveUpgradedData(now, before)
    ? 'its earlier image may not read the data that the new one has written'
    : undefined;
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

/**
 * Undefined if the release stays as it is.
 *
 * @throws ClientError `refused` if it should be undone, but cannot be
 */
export async function planUndo(
  cluster: Cluster,
  { stack, number, restorable }: Release,
): Promise<Undo | undefined> {
  const { specs, missing, check } = await cluster.releases.GetRelease({
    stack,
    number,
    before: true,
  });
  const { services } = await cluster.control.ListServices({});
  const now = byName(ofStack(stack, services).map(({ spec }) => spec));
  const before = byName(specs.services);
  // The release's settings decide, also for a service that has already returned to its previous spec.
  const own = restorable ? await cluster.releases.GetRelease({ stack, number }) : undefined;
  const released = new Map([...before, ...now, ...byName(own?.specs.services ?? [])]);
  if (check === undefined || !isToUndo(check, released)) return undefined;
  if (check.superseded.length > 0) throw refusal(supersededText(check));
  if (missing.length > 0) throw refusal(`it needs ${missing.join(', ')}, which was removed`);
  const all = [...before.values(), ...now.values()];
  const jobs = byName(all.filter(jobTest(all)));
  const changed = check.changed.filter((name) => !jobs.has(name));
  const reasons = new Map<string, string>();
  const starting = stillWorking(check, released);
  for (const name of changed) {
    const reason = starting.includes(name)
      ? 'it is still starting, and may be recovering its data'
      : whyLeft(now.get(name), before.get(name), released.get(name));
    if (reason !== undefined) reasons.set(name, reason);
  }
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
