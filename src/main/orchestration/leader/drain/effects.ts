/** Takes a node out in a dry run, and says what becomes of each of its tasks (DRN1 to DRN3, DRN5). */
import { CANNOT_MOVE, ONE_OFF } from '../../../../shared/client/consequences/drain-effects.ts';
import { isSticky, modeName } from '../../../../shared/model/data/volumes.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { isAlive, isDrained, isLive } from '../../../../shared/model/states.ts';
import { found } from '../../../../shared/rpc/refusals.ts';
import {
  type DrainEffects,
  type GetDrainEffectsRequest,
  type ServiceEffect,
  TaskFate,
} from '../../../../shared/wire/gen/consequences.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import {
  VolumeOperationCause,
  VolumeOperationKind,
  VolumeOutcome,
  type VolumePlace,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { beginDrain, volumeOf, whyImmovable } from '../../../workloads/volumes/moves/begin.ts';
import { groupOf, type Volume } from '../../../workloads/volumes/moves/groups.ts';
import { causeToMove } from '../../../workloads/volumes/moves/wishes.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { restartOf } from '../services/core/restart.ts';
import { rulesOf } from '../services/core/rules.ts';
import { volumesOn } from '../volume-moves/choose.ts';
import { createNextTasks } from './next-tasks.ts';
import { type DryRun, Placer, type Wait } from './placer.ts';
import { routeAmong, standbyMoves, tasksMovingWith } from './standby-moves.ts';

const { MOVES, WAITS, ENDS } = TaskFate;

/** A task on the node, as it was before the dry run moved it. */
type Leaving = {
  readonly row: TaskRow;
  readonly service: Service;
  readonly runs: boolean;
  readonly volumes: readonly Volume[];
};

function setNode(tx: Transaction, node: Node, state: NodeStatusState, message = ''): void {
  const spec = { ...node.spec, availability: NodeSpecAvailability.ACTIVE };
  tx.nodes.update({ ...node, spec, status: { ...node.status, state, message } });
}

const setHome = (tx: Transaction, { id, value }: Volume, home: VolumePlace): void =>
  volumeRecords.update(tx, id, { ...value, home, operation: undefined });

/** The drain starts where the moves under way end. */
function finishMoves(tx: Transaction): void {
  for (const volume of volumeRecords.all(tx)) {
    const { kind, target } = volume.value.operation ?? {};
    if (kind !== VolumeOperationKind.MOVE || target === undefined) continue;
    for (const { id } of tasksMovingWith(tx, [volume]))
      tx.tasks.patch(id, { nodeId: target.nodeId });
    setHome(tx, volume, target);
  }
}

/** Makes the node ready and active, and the only target. */
function placerOn(run: DryRun, node: Node): Placer {
  setNode(run.tx, node, NodeStatusState.READY);
  return new Placer(run, node, [run.tx.nodes.get(node.id) ?? node]);
}

/** Gives a drained node the tasks that wait for it. */
function undoDrain(run: DryRun, node: Node): void {
  const pending = run.tx.tasks
    .byState(TaskState.PENDING)
    .filter((row) => isLive(row) && row.nodeId === '');
  placerOn(run, node).placeAll(pending);
}

function leavingTasks(view: View, node: Node, nodes: readonly Node[]): readonly Leaving[] {
  const volumesOfTask = new Map<string, Volume[]>();
  for (const volume of volumesOn(view, volumeRecords.all(view), node.id))
    for (const { id } of isSticky(volume.value.mode) ? tasksMovingWith(view, [volume]) : [])
      volumesOfTask.getOrInsert(id, []).push(volume);
  return nodes
    .flatMap(({ id }) => view.tasks.byNode(id))
    .flatMap((row) => {
      const service = view.services.get(row.serviceId);
      if (service === undefined || !isLive(row)) return [];
      const runs = row.state >= TaskState.STARTING && isAlive(node);
      return { row, service, runs, volumes: volumesOfTask.get(row.id) ?? [] };
    });
}

/**
 * Moves the volumes as the drain would, each group with its tasks so that the next one finds that room taken.
 * Returns the tasks of groups whose target is not known yet, as just after an election. They count as moving.
 */
function moveVolumes(
  run: DryRun,
  node: Node,
  place: (rows: readonly TaskRow[]) => void,
): ReadonlySet<string> {
  const { tx } = run;
  const undecided: TaskRow[] = [];
  for (const { id } of volumesOn(tx, volumeRecords.all(tx), node.id)) {
    const volume = volumeOf(tx, id);
    if (causeToMove(tx, volume) !== VolumeOperationCause.DRAIN) continue;
    const group = volumesOn(tx, groupOf(tx, volume), node.id);
    const problem = whyImmovable(tx, group);
    const route = problem === undefined ? routeAmong(run, group) : { problem, isBrief: false };
    if (!('problem' in route)) {
      for (const each of group) setHome(tx, each, route.target.place);
      place(tasksMovingWith(tx, group));
    } else if (route.isBrief) undecided.push(...tasksMovingWith(tx, group));
    else {
      const outcome = VolumeOutcome.create({ error: route.problem, gaveUp: true });
      // The answer is for a user who consents to leaving it.
      for (const each of group)
        volumeRecords.update(tx, each.id, { ...each.value, outcome, staysDuringDrain: true });
    }
  }
  return new Set(undecided.map(({ id }) => id));
}

/** A pin's own text is for a task that waits already, and has advice on recovery. */
function volumeWait(view: View, { volumes }: Pick<Leaving, 'volumes'>): Wait | undefined {
  const [record] = volumes.flatMap(({ id, value }) => {
    const now = volumeOf(view, id).value;
    return now.home?.nodeId === value.home?.nodeId ? now : [];
  });
  if (record === undefined) return undefined;
  const why = record.outcome?.gaveUp
    ? `${CANNOT_MOVE}${record.outcome.error}`
    : `is on this node (mode ${modeName(record.mode)})`;
  return { cause: `volume ${record.name} ${why}`, isTied: true };
}

const isReplaced = ({ row, service }: Leaving): boolean => restartOf([row], rulesOf(service)).again;

function effectsOf(
  view: View,
  tasks: readonly Leaving[],
  waits: ReadonlyMap<string, Wait>,
): readonly ServiceEffect[] {
  const [first] = tasks;
  if (first === undefined) return [];
  const { id: serviceId, spec } = first.service;
  const { isGlobal, isJob } = rulesOf(first.service);
  const stops = (task: Leaving): boolean => isGlobal || !isReplaced(task) || waits.has(task.row.id);
  const stopping = new Set(tasks.filter(stops).map(({ row }) => row.id));
  const remains = view.tasks
    .byService(serviceId)
    .some((row) => isLive(row) && row.nodeId !== '' && !stopping.has(row.id));
  const isDown = !isJob && !remains && tasks.some(({ runs }) => runs);
  const fateOf = (task: Leaving): Pick<ServiceEffect, 'fate' | 'cause' | 'isTied'> | undefined => {
    const cause = isRun(spec.annotations) ? ONE_OFF : 'its restart condition is none';
    if (!isReplaced(task)) return { fate: ENDS, cause, isTied: false };
    if (isGlobal)
      return remains
        ? undefined
        : { fate: WAITS, cause: 'it is global, and runs on no other node', isTied: false };
    const wait = waits.get(task.row.id);
    return wait
      ? { fate: WAITS, ...(volumeWait(view, task) ?? wait) }
      : { fate: MOVES, cause: '', isTied: false };
  };
  const effects = new Map<string, ServiceEffect & { taskIds: string[] }>();
  for (const task of tasks) {
    const fate = fateOf(task);
    if (fate === undefined) continue;
    const effect = {
      ...fate,
      service: spec.annotations.name,
      isDown,
      isJob,
      volumeIds: task.volumes.map(({ id }) => id),
    };
    effects
      .getOrInsert(JSON.stringify(effect), { ...effect, taskIds: [] })
      .taskIds.push(task.row.id);
  }
  return [...effects.values()];
}

/** The idle services that the node could run, and no other. This makes the node active again, so it comes last. */
function idleEffects(
  run: DryRun,
  node: Node,
  placer: Placer,
  ofTasks: readonly ServiceEffect[],
): readonly ServiceEffect[] {
  const { tx } = run;
  const ending = new Set(ofTasks.flatMap(({ fate, taskIds }) => (fate === ENDS ? taskIds : [])));
  const waiting = createNextTasks(run, node.id, ending).flatMap((task) => {
    const wait = placer.waitOf(task.row);
    return wait === undefined ? [] : { ...task, wait: volumeWait(tx, task) ?? wait };
  });
  if (waiting.length === 0) return [];
  const returned = placerOn(run, tx.nodes.get(node.id) ?? node);
  return waiting
    .filter(({ row }) => returned.waitOf(row) === undefined)
    .map(({ service, volumes, wait }) => ({
      fate: WAITS,
      ...wait,
      service: service.spec.annotations.name,
      isDown: false,
      isJob: rulesOf(service).isJob,
      volumeIds: volumes.map(({ id }) => id),
      taskIds: [],
    }));
}

/** Writes to the run's transaction, which must be discarded. */
export function drainEffects(run: DryRun, request: GetDrainEffectsRequest): DrainEffects {
  const { tx, env } = run;
  const { nodeId, leaveVolumes, keepAddresses, isLost } = request;
  const node = found(tx.nodes.get(nodeId), 'node', nodeId);
  for (const id of request.returningNodeIds) {
    const other = id === nodeId ? undefined : tx.nodes.get(id);
    if (other !== undefined) setNode(tx, other, NodeStatusState.READY);
  }
  finishMoves(tx);
  if (isDrained(node)) undoDrain(run, node);
  const moves = leaveVolumes ? standbyMoves(run, nodeId, keepAddresses) : [];
  const out = isLost ? nodesOfMachine(tx, nodeId) : [node];
  const tasks = leavingTasks(tx, node, out);
  if (isLost)
    for (const each of out) setNode(tx, each, NodeStatusState.DOWN, NODE_MESSAGE.hostShutdown);
  else beginDrain(tx, request, env.newId);

  const replaced = tasks.filter((task) => !rulesOf(task.service).isGlobal && isReplaced(task));
  const unplaced = new Map(replaced.map(({ row }) => [row.id, row]));
  const placer = new Placer(run, node, tx.nodes.all());
  const place = (rows: readonly TaskRow[]): ReadonlyMap<string, Wait> => {
    const waits = placer.placeAll(rows.filter(({ id }) => unplaced.has(id)));
    for (const { id } of rows) if (!waits.has(id)) unplaced.delete(id);
    return waits;
  };
  for (const id of moveVolumes(run, node, place)) unplaced.delete(id);
  const waits = place([...unplaced.values()]);
  const ofTasks = [...Map.groupBy(tasks, ({ service }) => service).values()].flatMap((own) =>
    effectsOf(tx, own, waits),
  );
  const services = [...ofTasks, ...idleEffects(run, node, placer, ofTasks)].toSorted((a, b) =>
    a.service.localeCompare(b.service),
  );
  return { services, moves };
}
