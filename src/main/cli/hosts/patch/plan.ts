/** Which servers `cluster patch` reboots, in which order, and what becomes of their data (PAT1 to PAT4). Pure. */
import { endText, isIdle, waitText } from '../../../../shared/client/consequences/drain-effects.ts';
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { isDrained } from '../../../../shared/model/states.ts';
import {
  type Consequence,
  type DrainEffects,
  type StandbyMove,
  TaskFate,
} from '../../../../shared/wire/gen/consequences.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import { whyQuorumNeeds } from '../../restart-quorum.ts';
import { inRestartOrder } from '../readiness.ts';
import { whyNodeWorse } from './baseline.ts';
import type { HostFacts } from './host.ts';
import type { State } from './state.ts';

export type Server = HostFacts & {
  readonly node: Node;
  /** Of a drain that leaves the volumes. */
  readonly consequences: readonly Consequence[];
  /** The leader's answer for the patch's drain, if no volume moved first. */
  readonly effects: DrainEffects;
};

export type Move = Pick<StandbyMove, 'stopGracePeriod' | 'slowestService'> & {
  readonly volumes: readonly NamedVolume[];
  readonly target: Node;
};

export type Step = Server & {
  /** False if only the end of an earlier run is missing. */
  readonly reboots: boolean;
  /** False if no other node takes tasks, or a user has drained it. */
  readonly drains: boolean;
  readonly moves: readonly Move[];
  /** The names of the services whose tasks on this server wait for it. */
  readonly waiting: readonly string[];
  /** Those whose tasks are replaced on other servers, with their volumes or without any. */
  readonly moving: readonly string[];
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
export const isOut = ({ node, progress }: Pick<Server, 'node' | 'progress'>): boolean =>
  progress?.restore !== undefined && isDrained(node);

/** The IDs of the nodes that take tasks again once the drains of earlier runs have ended. */
export const returningIds = (servers: readonly Pick<Server, 'node' | 'progress'>[]): string[] =>
  servers
    .filter((server) => isOut(server) && server.progress?.restore === NodeSpecAvailability.ACTIVE)
    .map(({ node }) => node.id);

type Situation = PlanOptions & {
  readonly state: State;
  /** The nodes that take tasks once the drains of earlier runs have ended. */
  readonly active: readonly Node[];
  /** The IDs of the servers that this run will not reboot any more. */
  readonly done: ReadonlySet<string>;
};

type Candidate = {
  readonly step: Step;
  /** How many volumes would wait, although their standby could take them later in the run. */
  readonly missedMoves: number;
};

/** Of the moves that the leader offers, the first for each volume whose target is one of these. */
function movesTo(targets: readonly Node[], { effects }: Server, state: State): readonly Move[] {
  const moves: Move[] = [];
  for (const { volumeIds, nodeId, ...grace } of effects.moves) {
    const target = targets.find(({ id }) => id === nodeId);
    const volumes = state.volumes.filter(({ id }) => volumeIds.includes(id));
    const isTaken = moves.some((move) => move.volumes.some((each) => volumes.includes(each)));
    if (target !== undefined && !isTaken) moves.push({ ...grace, volumes, target });
  }
  return moves;
}

const volumeIdsOf = (moves: readonly Move[]): ReadonlySet<string> =>
  new Set(moves.flatMap(({ volumes }) => volumes.map(({ id }) => id)));

/** The plan has the leader's effects for its own kind of drain. */
const OF_EFFECTS: ReadonlySet<string> = new Set(['waits', 'ends']);

function candidateOf(server: Server, situation: Situation): Candidate {
  const { state, active, done, leavesVolumes } = situation;
  const { node, consequences, effects } = server;
  const others = active.filter(({ id }) => id !== node.id);
  const reboots = needsReboot(server);
  const drains = isOut(server) || (reboots && others.length > 0 && !isDrained(node));
  const step = { ...server, reboots, drains, moves: [], waiting: [], moving: [], warnings: [] };
  if (!reboots) return { step, missedMoves: 0 };

  const standbys = drains && !isDrained(node) && !leavesVolumes ? others : [];
  const moves = movesTo(
    standbys.filter(({ id }) => done.has(id)),
    server,
    state,
  );
  const moved = volumeIdsOf(moves);
  const {
    ending = [],
    waiting = [],
    moving = [],
  } = Object.groupBy(effects.services, ({ fate, volumeIds }) => {
    if (fate === TaskFate.ENDS) return 'ending';
    return fate === TaskFate.WAITS && !volumeIds.some((id) => moved.has(id)) ? 'waiting' : 'moving';
  });
  const warnings = [
    ...(drains ? consequences : [])
      .filter(({ severity, code }) => severity === 'warning' && !OF_EFFECTS.has(code))
      .map(({ text }) => text),
    // That tasks wait for their volumes, or for the only server, needs no explanation.
    ...(drains ? waiting : [])
      .filter(({ volumeIds }) => volumeIds.length === 0)
      .map((effect) => waitText(effect, nodeName(node))),
    ...ending.map((effect) => endText(effect, `patching ${nodeName(node)}`)),
  ];
  const namesOf = (list: typeof waiting): string[] => [
    ...new Set(list.flatMap((effect) => (isIdle(effect) ? [] : effect.service))),
  ];
  return {
    step: { ...step, moves, waiting: namesOf(waiting), moving: namesOf(moving), warnings },
    missedMoves: volumeIdsOf(movesTo(standbys, server, state)).difference(moved).size,
  };
}

function obstaclesOf(step: Step, steps: readonly Step[], situation: Situation): readonly string[] {
  const { node, reboots, drains, consequences, waiting } = step;
  const { state, hasAutolock } = situation;
  if (!reboots) return [];
  // The run waits for a server that an earlier run has left, and checks the quorum again before each reboot.
  const isNext = step === steps[0] || !steps.some(isUnfinished);
  return [
    hasAutolock && node.managerStatus !== undefined
      ? 'with autolock, a manager stays locked after a reboot; patch it by hand (docs/guides/upgrades.md)'
      : undefined,
    node.spec.availability === NodeSpecAvailability.PAUSE && waiting.length > 0
      ? `it is paused, so the tasks of ${waiting.join(', ')} would not start again; run "${skeinCommand('node', 'update', '--availability', 'active', nodeName(node))}" first`
      : undefined,
    isNext ? whyQuorumNeeds(state.managers, node)?.replaceAll('\n', ' ') : undefined,
    ...(drains ? consequences : []).map(({ severity, text }) =>
      severity === 'refusal' ? text : undefined,
    ),
  ].filter((cause) => cause !== undefined);
}

/** A bad package should first meet a server that no service needs. */
function rank({ step, missedMoves }: Candidate): number {
  if (isUnfinished(step)) return isOut(step) ? -2 : -1;
  const { services, moves } = step.effects;
  const isNeeded =
    moves.length > 0 ||
    services.some(({ fate, volumeIds }) => fate === TaskFate.WAITS || volumeIds.length > 0);
  return isNeeded ? 1 + missedMoves : 0;
}

/** @param servers all that are not skipped */
export function planPatch(state: State, servers: readonly Server[], options: PlanOptions): Plan {
  const { due = [], current = [] } = Object.groupBy(servers, (server) =>
    needsReboot(server) || isUnfinished(server) ? 'due' : 'current',
  );
  const returning = returningIds(servers);
  const active = state.nodes.filter((node) => isAvailable(node) || returning.includes(node.id));
  const done = new Set(current.map(({ node }) => node.id));
  const situation = { ...options, state, active, done };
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
