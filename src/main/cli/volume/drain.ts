/** Drains a node, and waits until its tasks and volumes have left and the replacements serve. */
import { withAllTitles } from '../../../shared/model/data/volume-titles.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { hasClientCode } from '../../../shared/client/errors.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  TaskState,
  UpdateStatusUpdateState,
} from '../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import { type NamedVolume, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import { asCommandError, combined, CommandError } from '../command-error.ts';
import { VolumeWatch, type WaitFlags } from './follow.ts';
import { lostStandbyWarnings } from './lost-standbys.ts';
import { warningsOf } from '../present/plan.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { drainRecords } from '../dns/wait.ts';
import { drainNode } from '../../../shared/client/operator.ts';
import { checkChange, textsOf, warningsAmong } from '../../../shared/client/consequences/check.ts';
import { allVolumes } from '../../../shared/client/data-notes.ts';
import { boundServices } from '../../../shared/client/consequences/facts.ts';
import { changeServices } from '../../../shared/client/rollout/change.ts';
import { awaitedPorts } from '../../../shared/model/readiness.ts';
import { isServing } from '../../../shared/model/tasks/task-condition.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import { Replacements } from '../rollout/replacements.ts';
import { waitForServices } from '../rollout/wait.ts';
import { confirm } from '../confirm.ts';
import { requireRole } from '../require-role.ts';
import { readOrdinary } from '../without-previews.ts';

export type DrainOptions = WaitFlags & {
  readonly nodeId: string;
  readonly name: string;
  readonly leaveVolumes: boolean;
  readonly detach: boolean;
  /** Consent to the outage of services that no other node can run, or whose volumes cannot move. */
  readonly yes: boolean;
  /** Data that stays behind is not an error. */
  readonly force?: boolean;
};

type DrainCheck = {
  readonly refusals: readonly string[];
  /** Those of the refusals that are about room on the other nodes. */
  readonly lackOfRoom: readonly string[];
  /** What moves, waits, ends or stays behind, ready to print. */
  readonly notes: string;
  /** Why tasks would wait for the node, or why the leader cannot say. */
  readonly waits: readonly string[];
  /** The services with a task that would wait or end. */
  readonly stopping: readonly string[];
  /** The services whose outage needs consent. */
  readonly outages: readonly string[];
  /** An error for each service that cannot run until the node is active again. */
  readonly stranded: readonly string[];
};

export async function checkDrain(
  cluster: Cluster,
  nodeId: string,
  leaveVolumes = false,
): Promise<DrainCheck> {
  await requireRole(cluster, 'operator', 'drain a node');
  const volumes = await allVolumes(cluster);
  const found = (await checkChange(cluster, { drain: { nodeId, leaveVolumes } })).map((each) => ({
    ...each,
    text: withAllTitles(each.text, volumes),
  }));
  return {
    refusals: textsOf(found, 'refusal'),
    lackOfRoom: found.flatMap(({ code, text }) => (code === 'no-room' ? text : [])),
    notes: warningsOf(warningsAmong(found)),
    waits: found.flatMap(({ code, text }) =>
      code === 'waits' || code === 'unknown-effects' ? text : [],
    ),
    stopping: found.flatMap(({ code, service }) =>
      code === 'waits' || code === 'ends' ? service : [],
    ),
    outages: [
      ...new Set(
        found.flatMap(({ dangerous, code, service }) =>
          dangerous && code === 'waits' ? service : [],
        ),
      ),
    ],
    stranded: textsOf(found, 'failure'),
  };
}

export function refuseDrain(name: string, causes: readonly string[]): void {
  throwAll(causes.map((cause) => new CommandError(`cannot drain node ${name}: ${cause}`)));
}

/** Resolves with whether the node's volumes will move. */
async function begin(cluster: Cluster, { nodeId, leaveVolumes }: DrainOptions): Promise<boolean> {
  const drained = await unless(Code.UNIMPLEMENTED, cluster.volumes.Drain({ nodeId, leaveVolumes }));
  // A Docker Engine as leader moves no volumes.
  if (drained === undefined) await drainNode(cluster, nodeId);
  return drained !== undefined && !leaveVolumes;
}

export async function drain(
  cluster: Cluster,
  terminal: Terminal,
  options: DrainOptions,
): Promise<void> {
  const { nodeId, name, leaveVolumes, detach, force = false } = options;
  const check = await checkDrain(cluster, nodeId, leaveVolumes);
  const { refusals, notes, stopping, outages, stranded } = check;
  if (!force) refuseDrain(name, refusals);
  terminal.err(notes);
  if (outages.length > 0)
    await confirm(
      options,
      `This takes down ${outages.join(', ')} until node ${name} is active again.`,
    );
  if (detach) return void (await begin(cluster, options));
  const listed = await allVolumes(cluster);
  const { tasks } = await cluster.control.ListTasks({ filters: { nodeIds: [nodeId] } });
  const isOrdinary = await readOrdinary(cluster);
  const replacements = new Replacements(tasks.filter(isOrdinary.task));
  const ofPreviews = new Replacements(tasks.filter((task) => !isOrdinary.task(task)));
  const { services } = await cluster.control.ListServices({});
  // The other services of a stack may need one that the drain is known to stop.
  const excused = new Set(
    services.filter(({ spec }) => stopping.includes(spec.annotations.name)).map(partOf),
  );
  const judged = services.filter(
    (each) => replacements.serviceIds.includes(each.id) && !excused.has(partOf(each)),
  );
  const watch = new VolumeWatch(cluster, terminal, options);
  const failures = await moveAndJudge(cluster, terminal, watch, {
    ...options,
    listed,
    judged,
    outages,
    replacements,
    isOrdinary: isOrdinary.volume,
  });
  failures.push(...stranded.map((text) => new CommandError(text)));
  failures.push(
    ...(await drainRecords(cluster, nodeId, { terminal, quiet: options.quiet }, watch)),
  );
  terminal.err(warningsOf(lostStandbyWarnings(listed, await allVolumes(cluster), nodeId)));
  // Previews are last, so that they use up no time that anything else needs (PRV22).
  if (!force) await awaitReplacements(cluster, watch, ofPreviews).catch(unlessTimedOut);
  terminal.err(warningsOf(ofPreviews.unready([]).map(({ text }) => ({ note: text }))));
  if (force) terminal.err(warningsOf(failures.map(({ message }) => message)));
  else throwAll(failures);
}

type Evacuation = DrainOptions &
  Pick<DrainCheck, 'outages'> & {
    /** All volumes from before the drain. */
    readonly listed: readonly NamedVolume[];
    /** The services whose replacements must serve. */
    readonly judged: readonly Service[];
    readonly isOrdinary: (volume: NamedVolume) => boolean;
    readonly replacements: Replacements;
  };

/** Returns the failures if the node is empty. @throws CommandError with all of them if it is not */
async function moveAndJudge(
  cluster: Cluster,
  terminal: Terminal,
  watch: VolumeWatch,
  evacuation: Evacuation,
): Promise<CommandError[]> {
  const { nodeId, force, judged, replacements } = evacuation;
  const serviceIds = judged.map(({ id }) => id);
  const failures: CommandError[] = [];
  let isStuck = false;
  const store = async (): Promise<readonly Service[]> => {
    const moving = (await begin(cluster, evacuation)) ? evacuation.listed : [];
    const end = await untilEmpty(cluster, terminal, watch, { ...evacuation, moving });
    failures.push(...end.failures);
    isStuck = end.isStuck;
    if (force) return [];
    if (isStuck) replacements.forgetStaying(await tasksOf(cluster, replacements));
    await awaitReplacements(cluster, watch, replacements);
    const { nodes } = await cluster.control.ListNodes({});
    for (const { old, text } of replacements.unready(nodes))
      if (serviceIds.includes(old.serviceId)) failures.push(new CommandError(text));
      else terminal.err(warningsOf([text]));
    const now = await tasksOf(cluster, replacements);
    // A route that fails with another service of its stack would be a second error for one cause.
    const troubled =
      failures.length === 0 ? [] : judged.filter((each) => !hasLeft(each, now, nodeId));
    return judged.filter(
      (each) => hasRouteToJudge(each, now) && !troubled.map(partOf).includes(partOf(each)),
    );
  };
  await changeServices(
    cluster,
    { verb: 'move', serviceIds, store },
    { follow: (moved, rules) => waitForServices(cluster, moved, { ...watch.options, ...rules }) },
  ).catch((error: unknown) => {
    const failure = asCommandError(error);
    throw failure === undefined || failures.length === 0 ? error : combined([failure, ...failures]);
  });
  if (isStuck) throwAll(failures);
  return failures;
}

/** Returns an error for each volume and service that has stayed, and whether that ends the command. */
async function untilEmpty(
  cluster: Cluster,
  terminal: Terminal,
  watch: VolumeWatch,
  { moving, ...evacuation }: Evacuation & { readonly moving: readonly NamedVolume[] },
): Promise<{ readonly failures: readonly CommandError[]; readonly isStuck: boolean }> {
  const { nodeId, name, yes, force, outages, isOrdinary, replacements } = evacuation;
  const ids = moving.filter((volume) => isLeaving(volume, nodeId)).map(({ id }) => id);
  let isKept = false;
  const observe = async (): Promise<boolean> => {
    const tasks = await tasksOf(cluster, replacements);
    terminal.err(replacements.newWaits(tasks));
    const kept = replacements.kept(tasks);
    return (isKept ||= kept.length > 0);
  };
  const keptFailures = (): CommandError[] =>
    replacements.keptTexts.map(
      (text) => new CommandError(`cannot drain node ${name}: ${text}. ${wayOut(name)}`),
    );
  // A volume moves only after the tasks that depend on its service have left. A preview's data gets the time to
  // leave, but its tasks need not start on the new home.
  const isAwaited = (volume: NamedVolume): boolean =>
    (!isKept || isMoving(volume)) &&
    isPending(volume, nodeId) &&
    (isOrdinary(volume) || volume.record?.trial === undefined);
  const settled = ids.length === 0 ? [] : await watch.volumes(ids, isAwaited, observe);
  const volumes = settled.filter(isOrdinary);
  const stayed = volumes.filter(
    (volume) =>
      hasStayed(volume, nodeId) && (!isPending(volume, nodeId) || volume.record?.outcome?.error),
  );
  const hasConsent = yes || stayed.flatMap(boundServices).every((each) => outages.includes(each));
  const isLeft = hasConsent && !isKept;
  const failures = stayed.map(
    (volume) => new CommandError(withAllTitles(failureOf(volume, isLeft), moving)),
  );
  if (!isLeft) return { failures: [...failures, ...keptFailures()], isStuck: true };
  // The leader stops no task for a move that it has given up.
  if (settled.some((volume) => hasStayed(volume, nodeId) && volume.record?.outcome?.gaveUp))
    await cluster.volumes.Drain({ nodeId, leaveVolumes: true });
  await watch.until(async () => (await isEmpty(cluster, nodeId, name)) || (await observe()));
  if (isKept) return { failures: [...failures, ...keptFailures()], isStuck: !force };
  if (!force) await watch.services(volumes.filter((volume) => !stayed.includes(volume)));
  return { failures, isStuck: false };
}

const hasLeft = ({ id }: Service, tasks: readonly Task[], nodeId: string): boolean =>
  tasks
    .filter((task) => task.serviceId === id && task.desiredState <= TaskState.RUNNING)
    .every((task) => task.nodeId !== nodeId && isServing(task, undefined));

const isMoving = ({ record }: NamedVolume): boolean =>
  record?.operation !== undefined || record?.trial !== undefined;

/** A paused update, or another replica that fails, is not the drain's doing. */
const hasRouteToJudge = ({ id, spec, updateStatus }: Service, tasks: readonly Task[]): boolean =>
  awaitedPorts(spec.annotations.labels).length > 0 &&
  updateStatus?.state !== UpdateStatusUpdateState.PAUSED &&
  tasks.every(
    (task) =>
      task.serviceId !== id || task.desiredState > TaskState.RUNNING || isServing(task, undefined),
  );

function throwAll(failures: readonly CommandError[]): void {
  if (failures.length > 0) throw combined(failures);
}

const partOf = (service: Service): string => stackOf(service) ?? service.id;

const wayOut = (hostname: string): string =>
  `Fix that and drain the node again, or make it active: skein node update --availability active ${hostname}`;

const tasksOf = async ({ control }: Cluster, { serviceIds }: Replacements) =>
  serviceIds.length === 0 ? [] : (await control.ListTasks({ filters: { serviceIds } })).tasks;

function unlessTimedOut(error: unknown): void {
  if (!hasClientCode(error, 'timeout')) throw error;
}

async function awaitReplacements(
  cluster: Cluster,
  watch: VolumeWatch,
  replacements: Replacements,
): Promise<void> {
  if (replacements.serviceIds.length === 0) return;
  await watch.until(async () =>
    replacements.observe(await tasksOf(cluster, replacements), cluster.clock.nowMs()),
  );
}

const isLeaving = ({ nodeIds, mode, record }: NamedVolume, nodeId: string): boolean =>
  nodeIds.includes(nodeId) &&
  mode === VolumeMode.FOLLOW &&
  record?.state === VolumeRecordState.BOUND;

/** A volume on an engine that another active node shares is READY, and has no need to move. */
const hasStayed = (volume: NamedVolume, nodeId: string): boolean =>
  isLeaving(volume, nodeId) && volume.status !== NamedVolumeStatus.READY;

function isPending(volume: NamedVolume, nodeId: string): boolean {
  const { operation, outcome, staysDuringDrain, trial } = volume.record ?? {};
  if (trial !== undefined) return true;
  // An operation that waits for a node that is down may wait for ever.
  if (operation !== undefined) return volume.status !== NamedVolumeStatus.NODE_DOWN;
  const isDrained = hasStayed(volume, nodeId) && volume.status === NamedVolumeStatus.NODE_DRAINED;
  return isDrained && outcome?.gaveUp !== true && staysDuringDrain !== true;
}

function failureOf({ name, hostname, status, record }: NamedVolume, isLeft: boolean): string {
  const error = record?.outcome?.error ?? '';
  const cause =
    status === NamedVolumeStatus.NODE_DOWN
      ? `node ${hostname} is down`
      : error || 'it was left on its node';
  const fate =
    isLeft || status === NamedVolumeStatus.NODE_DOWN
      ? 'wait'
      : 'keep running there; --leave-volumes stops them';
  return `cannot move volume ${name}: ${cause}. Its tasks ${fate}. ${wayOut(hostname)}`;
}

/** A node that is down reports nothing more. */
async function isEmpty({ control }: Cluster, nodeId: string, name: string): Promise<boolean> {
  const { node } = await control.GetNode({ nodeId });
  if (node?.spec.availability !== NodeSpecAvailability.DRAIN)
    throw new CommandError(`cannot drain node ${name}: its availability was changed meanwhile`);
  if (node.status.state === NodeStatusState.DOWN) return true;
  const { tasks } = await control.ListTasks({ filters: { nodeIds: [nodeId] } });
  return tasks.every(
    ({ serviceId, status: { state } }) =>
      serviceId === '' || state < TaskState.ASSIGNED || state > TaskState.RUNNING,
  );
}
