/**
 * Decides what a deploy does. Objects carry the stack's name as a label: what is as the files say is left alone,
 * and what carries the label and is no longer in the files can be pruned.
 */
import { isDatabase } from '../../../model/services/databases.ts';
import type { Cluster } from '../../cluster.ts';
import { reportsIn } from '../../reported-data.ts';
import { Draft, nameOf } from '../draft.ts';
import { fileDangers, payloadFinder } from '../warnings/file-dangers.ts';
import { storedValueDangers } from '../warnings/stored-values.ts';
import type { PlannedObjects } from '../resolving.ts';
import { lostAddressWarnings } from '../compose/fixed-addresses.ts';
import { networkWarnings } from '../warnings/network-warnings.ts';
import { planNetworks } from './networks.ts';
import { newVolumeWarnings } from '../warnings/new-volumes.ts';
import { planOwnSettings } from './own-settings.ts';
import { planConfigs, planSecrets } from './payloads.ts';
import { platformWarnings } from '../warnings/platform-warnings.ts';
import { planPruning } from './pruning.ts';
import { planRoom, roomFor } from './room.ts';
import { readReruns } from '../warnings/reruns.ts';
import { planServices, type ServicesPlan } from './services.ts';
import { type ClusterState, readState } from '../state.ts';
import type { DesiredStack, Plan } from '../steps.ts';
import { earlyJobWarnings, planVolumes } from './volumes.ts';
import { planMoveIn } from '../move-in/plan.ts';
import { readOldProject } from '../move-in/project.ts';
import { checkWithSteps, warningsAmong, warningText } from '../../consequences/check.ts';
import { consequences } from '../../consequences/compare.ts';
import { inPreview } from '../../consequences/consent.ts';
import { specFacts } from '../../consequences/facts.ts';
import { startedWarning } from '../../consequences/started.ts';
import { type Consequence, PlannedDeploy } from '../../../wire/gen/consequences.ts';
import { SharedParts } from '../compose/shared-parts.ts';
import { planStackPolicy, refuseOmissions } from './stack-policy.ts';
import { neverPullWarnings, withSupportedPullPolicy } from './never-pull.ts';
import { createdSpecs, newNetworks } from '../warnings/warnings.ts';
import { portDangers } from '../warnings/port-dangers.ts';
import { fieldWarnings } from '../compose/field-keys.ts';

export type PlanOptions = {
  /** Whether to remove what the stack has and the files do not, or only such services. */
  readonly prune?: boolean | 'services';
  /** The names of services that stay as they are, although they are not desired. */
  readonly keep?: ReadonlySet<string>;
  /** The desired stack is an earlier release, so its older images are intended. */
  readonly isRollback?: boolean;
  /** Nobody is asked about the plan's dangers, so it does without the stored variables, which may be unreadable. */
  readonly isAutomatic?: boolean;
  /** The changes include the values of commands, health checks, labels and driver options. */
  readonly showValues?: boolean;
  /** Any failure will return the whole stack to its last successful release. */
  readonly atomic?: boolean;
  /** The plan is only shown, so it may leave out what the caller cannot compare. */
  readonly isDryRun?: boolean;
  /** Host paths that the backups omit are no reason to refuse, as for a one-off command or a local cluster. */
  readonly mayOmitPaths?: boolean;
  /** The caller carries out the plan's `moveIn`. Otherwise Compose's containers are refused where they are in the way. */
  readonly movesIn?: boolean;
};

type Drafted = ServicesPlan & {
  readonly draft: Draft;
  readonly objects: PlannedObjects;
  readonly ofFiles: readonly Consequence[];
  readonly room: Plan['room'];
};

function draftOf(
  desired: DesiredStack,
  current: ClusterState,
  {
    prune = false,
    keep,
    isRollback = false,
    showValues = false,
    atomic = false,
    mayOmitPaths = false,
  }: PlanOptions = {},
): Drafted {
  const shared = isRollback ? undefined : new SharedParts(desired, current);
  const supported = withSupportedPullPolicy(shared?.desired ?? desired, current.nodes);
  const draft = new Draft(supported, current, prune !== false, keep);
  draft.showsValues = showValues;
  draft.isAtomic = atomic;
  draft.refusals.push(...(shared?.refusals ?? []));
  draft.warnings.push(...(shared?.warnings ?? []));
  // A service's first task must find the mode of its volume in place.
  planVolumes(draft);
  const ofPolicy = isRollback ? [] : [...planStackPolicy(draft), ...planOwnSettings(draft)];
  if (!isRollback && !mayOmitPaths) refuseOmissions(draft);
  draft.warnings.push(...newVolumeWarnings(draft));
  const objects = {
    networks: planNetworks(draft),
    secrets: planSecrets(draft),
    configs: planConfigs(draft),
  };
  const { planned, remaining } = planServices(draft, objects, isRollback);
  draft.warnings.push(
    ...networkWarnings(draft, objects.networks, remaining),
    ...lostAddressWarnings(draft, objects.networks, remaining),
    ...platformWarnings(draft),
    ...neverPullWarnings(desired, current.nodes),
    ...fieldWarnings(draft, remaining),
  );
  const retired = current.services.filter((each) => draft.runs.retired?.includes(nameOf(each)));
  if (prune !== 'services') planPruning(draft, objects, [...remaining, ...retired]);
  const deploy = { ...(draft.change.deploy ?? PlannedDeploy.create()), rollback: isRollback };
  draft.change = { ...draft.change, deploy };
  const started = (current.scaledToZero ?? []).map((name) =>
    startedWarning(name, 'was scaled to 0', !isRollback),
  );
  const ofPorts = portDangers(draft, objects.networks);
  return {
    draft,
    objects,
    planned,
    remaining,
    room: roomFor(draft, objects.secrets),
    ofFiles: [
      ...started,
      ...ofPolicy,
      ...ofPorts,
      ...(isRollback ? [] : fileDangers(draft, objects)),
    ],
  };
}

function finished(
  { draft, planned, ofFiles, room }: Drafted,
  checked: readonly Consequence[],
): Plan {
  const found = [...checked, ...ofFiles].map((each) =>
    draft.desired.isPreview === true ? inPreview(each) : each,
  );
  const { refusals, changes, steps, warnings, differences } = draft;
  for (const { severity, service: name, text } of found)
    if (severity === 'refusal') refusals.push({ code: 'conflict', kind: 'service', name, text });
  const notes = found.filter(({ code, severity }) => code === 'bind-source' && severity === 'note');
  warnings.push(...warningsAmong(found.filter((each) => !notes.includes(each))).map(warningText));
  draft.notes.push(...notes.map(({ text }) => text));
  const held = draft
    .owned(draft.current.services)
    .filter(({ id }) => draft.current.held?.includes(id));
  if (held.length > 0)
    draft.notes.push(
      `this cluster was restored from a backup, and the deploy lets these services start: ${held.map(nameOf).toSorted().join(', ')}`,
    );
  const dangers = found.flatMap(({ dangerous, code, service, text }) =>
    dangerous ? { code, service, text } : [],
  );
  const reports = reportsIn(draft.current.serviceData);
  const databases = draft.change.specs
    .filter((spec) => isDatabase(spec, reports))
    .map((spec) => nameOf({ spec }));
  return refusals.length > 0
    ? { refusals, changes: [], steps: [], services: [] }
    : {
        refusals,
        changes,
        steps,
        services: planned,
        ...draft.runs,
        ...(room && { room }),
        ...(databases.length > 0 && { databases }),
        ...(warnings.length > 0 && { warnings }),
        ...(draft.notes.length > 0 && { notes: draft.notes }),
        ...(held.length > 0 && { startsRestored: true }),
        ...(differences.length > 0 && { differences }),
        ...(dangers.length > 0 && { dangers }),
      };
}

/** Pure: the same arguments give the same plan. About data, it knows only what the specs show. */
export function plan(desired: DesiredStack, current: ClusterState, options?: PlanOptions): Plan {
  const drafted = draftOf(desired, current, options);
  return finished(drafted, consequences(specFacts(current.services), drafted.draft.change));
}

/** Reads the cluster, plans, and asks the leader about the consequences. */
export async function planDeploy(
  cluster: Cluster,
  desired: DesiredStack,
  options?: PlanOptions,
): Promise<Plan> {
  const drafted = draftOf(desired, await readState(cluster, desired, options), options);
  const { change, current } = drafted.draft;
  const isEmpty = change.specs.length + change.actions.length === 0;
  const created = { services: createdSpecs(drafted.draft), networks: newNetworks(drafted.draft) };
  const isGrowing = created.services.length + created.networks.length > 0;
  const [checked, containers, ofVariables] = await Promise.all([
    isEmpty ? { found: [], steps: [] } : checkWithSteps(cluster, change),
    isGrowing ? readOldProject(cluster, desired.owner.value) : [],
    options?.isAutomatic === true
      ? []
      : storedValueDangers(cluster, drafted.draft, payloadFinder(drafted.draft, drafted.objects)),
  ]);
  const restored = options?.isRollback === true ? change.specs : [];
  const reruns = await readReruns(cluster.control, current.services, restored);
  if (drafted.room) await planRoom(cluster, drafted.draft, drafted.room);
  drafted.draft.warnings.push(
    ...(await earlyJobWarnings(cluster, drafted.draft, drafted.remaining)),
  );
  const { found, moveIn } = planMoveIn({
    ...checked,
    containers,
    created,
    names: desired.services.map((spec) => nameOf({ spec })),
    nodes: current.nodes,
    isBuilt: (spec) => desired.composeOnly?.[nameOf({ spec })]?.isBuilt === true,
    isAllowed: options?.movesIn === true,
  });
  return { ...finished(drafted, [...found, ...reruns, ...ofVariables]), ...(moveIn && { moveIn }) };
}
