/** Which servers `cluster patch` reboots, in which order, and what becomes of their data (PAT1 to PAT4). Pure. */
import { boundServices } from '../../../../shared/client/consequences/facts.ts';
import { nodeName } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { ANONYMOUS } from '../../../../shared/model/data/node-data.ts';
import { completeCopiesOf } from '../../../../shared/model/data/volume-moves.ts';
import { shareTask, tiedGroups } from '../../../../shared/model/data/volume-siblings.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { isDrained } from '../../../../shared/model/states.ts';
import type { Consequence } from '../../../../shared/wire/gen/consequences.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import {
  StartCheckState,
  VolumeMode,
  VolumeOperationKind,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import { whyQuorumNeeds } from '../../restart-quorum.ts';
import { unreplacedNotes } from '../../rollout/unreplaced-tasks.ts';
import { allowedNodes, replicasWithoutRoom } from '../drain-obstacles.ts';
import { inRestartOrder } from '../readiness.ts';
import { isRestarted, whyNodeWorse } from './baseline.ts';
import type { HostFacts } from './host.ts';
import { type State, tasksOn } from './state.ts';

export type Server = HostFacts & {
  readonly node: Node;
  /** Of a drain that leaves the volumes. */
  readonly consequences: readonly Consequence[];
};

type Volume = NamedVolume & { readonly record: VolumeRecord };

export type Move = { readonly volumes: readonly Volume[]; readonly target: Node };

export type Step = Server & {
  /** False if only the end of an earlier run is missing. */
  readonly reboots: boolean;
  /** False if no other node takes tasks, or a user has drained it. */
  readonly drains: boolean;
  readonly moves: readonly Move[];
  /** The names of the services whose tasks on this server wait for it. */
  readonly waiting: readonly string[];
  readonly warnings: readonly string[];
};

export type Plan = {
  readonly steps: readonly Step[];
  /** The servers that are not due. */
  readonly current: readonly Node[];
  /** Each as `NODE: cause`. The plan must not run if there is one. */
  readonly obstacles: readonly string[];
};

export type PlanOptions = { readonly leavesVolumes: boolean; readonly hasAutolock: boolean };

const needsReboot = ({ packages, hasChangedSinceBoot }: Server): boolean =>
  packages.length > 0 || hasChangedSinceBoot;

const isUnfinished = ({ progress }: Server): boolean => progress !== undefined;

/** Whether an earlier run has drained it, and has not ended that drain. */
export const isOut = ({ node, progress }: Server): boolean =>
  progress?.restore !== undefined && isDrained(node);

/** A volume that is moving counts for its target, so that a repeated run does not plan its move again. */
function volumesOn({ volumes }: State, { id }: Node): readonly Volume[] {
  return volumes.flatMap((volume) => {
    const { record, mode, nodeIds } = volume;
    if (record?.state !== VolumeRecordState.BOUND || !isSticky(mode)) return [];
    const { kind, target } = record.operation ?? {};
    const homes = kind === VolumeOperationKind.MOVE && target ? [target.nodeId] : nodeIds;
    return homes.includes(id) && boundServices(volume).length > 0 ? { ...volume, record } : [];
  });
}

const hasFailedCheck = ({ startChecks }: VolumeRecord, nodeId = ''): boolean =>
  startChecks.some(
    ({ place, state }) => place?.nodeId === nodeId && state === StartCheckState.FAILED,
  );

/**
 * The nodes that have a complete copy, and are not known to be unable to start the tasks. A standby that an earlier run
 * has left drained is checked again when it is done (VMOV130).
 */
export const standbysOf = (record: VolumeRecord): readonly string[] =>
  completeCopiesOf(record)
    .filter(
      ({ place, staysDuringDrain }) => staysDuringDrain || !hasFailedCheck(record, place?.nodeId),
    )
    .flatMap(({ place }) => place?.nodeId ?? []);

/** The leader also moves the volumes of a stack together if they share their copies. */
const stayTogether = ({ record: a }: Volume, { record: b }: Volume): boolean =>
  shareTask(a, b) ||
  (a.stack !== '' && a.stack === b.stack && standbysOf(a).some((id) => standbysOf(b).includes(id)));

/** The nodes that are a standby of the whole group. An anonymous volume without copies goes with the others. */
function standbysOfAll(state: State, group: readonly Volume[]): readonly Node[] {
  const users = new Set(group.flatMap(boundServices));
  const live = new Set(
    state.nodes.flatMap((node) => tasksOn(state, node)).map(({ serviceId }) => serviceId),
  );
  // A job that has ended has no task that the move could interrupt.
  const running = state.services.filter(
    ({ id, spec }) => users.has(spec.annotations.name) && live.has(id),
  );
  const canMove =
    group.every(({ mode }) => mode === VolumeMode.FOLLOW) && running.every(isRestarted);
  const copied = group.filter(
    ({ name, record }) => record.standbys.length > 0 || !ANONYMOUS.test(name),
  );
  if (!canMove || copied.length === 0) return [];
  return state.nodes.filter(({ id }) =>
    copied.every(({ record }) => standbysOf(record).includes(id)),
  );
}

/** The services with a replica on the node that none of the targets allows or has room for. */
function unplaceable(state: State, node: Node, targets: readonly Node[]): readonly string[] {
  const own = new Set(tasksOn(state, node).map(({ serviceId }) => serviceId));
  const { services, tasks } = state;
  const excluded = services.filter(({ id, spec: { mode, task } }) => {
    if (!own.has(id) || mode?.case !== 'replicated') return false;
    const allowed = allowedNodes(task, targets).length;
    const perNode = task.placement?.maxReplicas ?? 0;
    return allowed === 0 || (perNode > 0 && allowed * perNode < mode.value.replicas);
  });
  return [
    ...excluded.filter(isRestarted).map(({ spec }) => spec.annotations.name),
    ...replicasWithoutRoom(node, targets, services, tasks).map(({ service }) => service),
  ];
}

type Situation = PlanOptions & {
  readonly state: State;
  /** The nodes that take tasks once the drains of earlier runs have ended. */
  readonly active: readonly Node[];
  /** The IDs of the servers that this run will not reboot any more. */
  readonly done: ReadonlySet<string>;
};

type Candidate = {
  readonly step: Step;
  /** How many groups of volumes would wait, although their standby could take them later in the run. */
  readonly missedMoves: number;
};

function candidateOf(server: Server, situation: Situation): Candidate {
  const { state, active, done, leavesVolumes } = situation;
  const { node, consequences } = server;
  const others = active.filter(({ id }) => id !== node.id);
  const reboots = needsReboot(server);
  const drains = isOut(server) || (reboots && others.length > 0 && !isDrained(node));
  const step = { ...server, reboots, drains, moves: [], waiting: [], warnings: [] };
  if (!reboots) return { step, missedMoves: 0 };

  const volumes = volumesOn(state, node);
  const mayMove = drains && !isDrained(node) && !leavesVolumes;
  const groups = tiedGroups(volumes, stayTogether).map((group) => {
    const standbys = (mayMove ? standbysOfAll(state, group) : []).filter((each) =>
      others.includes(each),
    );
    return { group, standbys, target: standbys.find(({ id }) => done.has(id)) };
  });
  const moves = groups.flatMap(({ group, target }) => (target ? { volumes: group, target } : []));
  const staying = groups.filter(({ target }) => target === undefined);
  const moving = new Set(moves.flatMap((move) => move.volumes.flatMap(boundServices)));
  const waiting = new Set([
    ...staying.flatMap(({ group }) => group.flatMap(boundServices)),
    ...unplaceable(state, node, others).filter((name) => !moving.has(name)),
  ]);
  const planned = new Set(
    state.volumes.filter(({ mode }) => isSticky(mode)).map(({ name }) => name),
  );
  const warnings = [
    ...(drains ? consequences : [])
      .filter(({ severity, data }) => severity === 'warning' && !planned.has(data))
      .map(({ text }) => text),
    ...unreplacedNotes(tasksOn(state, node), `patching ${nodeName(node)}`),
  ];
  return {
    step: { ...step, moves, waiting: [...waiting].toSorted(), warnings },
    missedMoves: staying.filter(({ standbys }) => standbys.length > 0).length,
  };
}

function obstaclesOf(step: Step, steps: readonly Step[], situation: Situation): readonly string[] {
  const { node, reboots, drains, consequences } = step;
  const { state, hasAutolock } = situation;
  if (!reboots) return [];
  // The run waits for a server that an earlier run has left, and checks the quorum again before each reboot.
  const isNext = step === steps[0] || !steps.some(isUnfinished);
  return [
    hasAutolock && node.managerStatus !== undefined
      ? 'with autolock, a manager stays locked after a reboot; patch it by hand (docs/guides/upgrades.md)'
      : undefined,
    isNext ? whyQuorumNeeds(state.managers, node)?.replaceAll('\n', ' ') : undefined,
    ...(drains ? consequences : []).map(({ severity, text }) =>
      severity === 'refusal' ? text : undefined,
    ),
  ].filter((cause) => cause !== undefined);
}

/** @param servers all that are not skipped */
export function planPatch(state: State, servers: readonly Server[], options: PlanOptions): Plan {
  const { due = [], current = [] } = Object.groupBy(servers, (server) =>
    needsReboot(server) || isUnfinished(server) ? 'due' : 'current',
  );
  const returning = servers.filter(
    (server) => isOut(server) && server.progress?.restore === NodeSpecAvailability.ACTIVE,
  );
  const active = state.nodes.filter(
    (node) => isAvailable(node) || returning.some((server) => server.node.id === node.id),
  );
  const done = new Set(current.map(({ node }) => node.id));
  const situation = { ...options, state, active, done };
  const rank = ({ step, missedMoves }: Candidate): number => {
    if (isUnfinished(step)) return isOut(step) ? -2 : -1;
    return volumesOn(state, step.node).length === 0 ? 0 : 1 + missedMoves;
  };
  const ordered = inRestartOrder(due, state.managers);
  const steps: Step[] = [];
  for (;;) {
    const [next] = ordered
      .filter(({ node }) => !done.has(node.id))
      .map((server) => candidateOf(server, situation))
      .toSorted((a, b) => rank(a) - rank(b));
    if (next === undefined) break;
    steps.push(next.step);
    done.add(next.step.node.id);
  }

  const obstacles = servers.flatMap((server) => {
    const step = steps.find(({ node }) => node === server.node);
    const mustServe = steps.some(({ reboots }) => reboots) && !isUnfinished(server);
    const causes = [
      mustServe ? whyNodeWorse([], state, server.node) : undefined,
      ...(step === undefined ? [] : obstaclesOf(step, steps, situation)),
    ];
    return causes.flatMap((cause) => (cause ? `${nodeName(server.node)}: ${cause}` : []));
  });
  return { steps, current: current.map(({ node }) => node), obstacles };
}

/** Whether two plans reboot the same servers, and make the same moves. */
export function hasSameEffects(later: Plan, confirmed: Plan): boolean {
  const effectsOf = ({ steps }: Plan): Set<string> =>
    new Set(
      steps.flatMap(({ node, reboots, moves }) => [
        ...(reboots ? [node.id] : []),
        ...moves.flatMap(({ volumes, target }) => volumes.map(({ id }) => `${id} ${target.id}`)),
      ]),
    );
  return effectsOf(later).symmetricDifference(effectsOf(confirmed)).size === 0;
}
