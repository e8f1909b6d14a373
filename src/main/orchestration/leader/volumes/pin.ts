/** Where a task's volumes let it run, and why it waits if they let it run nowhere (VOL1, VOL4). */
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import type { Claimant } from '../../../../shared/model/data/data.ts';
import {
  isHalted,
  operationText,
  undoWarning,
} from '../../../../shared/model/data/volume-moves.ts';
import {
  afterReset,
  canBeRefilled,
  doubtText,
  unconfirmedDoubt,
} from '../../../../shared/model/data/volume-place.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import {
  type VolumePlace,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { bindingsOf } from '../../../workloads/volumes/bindings.ts';
import { nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import {
  isGathering,
  isVolumeLost,
  mayMove,
  outlastsDrain,
  remainingCopies,
} from '../../../workloads/volumes/moves/wishes.ts';
import { settingsOf } from '../../../workloads/volumes/stored.ts';
import {
  isAvailable,
  isHeld,
  isOnlyDrained,
  isTimedOut,
  mayStillRunTasks,
} from '../../../../shared/model/nodes/node-status.ts';
import { CAUSE_WORDS } from '../../../../shared/model/tasks/task-cause.ts';
import { durationText } from '../../../../shared/model/time.ts';
import { hostTimeText } from '../../../../shared/model/host-time.ts';
import { isFailoverReady } from '../../../../shared/model/data/volume-failover.ts';
import { ANONYMOUS } from '../../../../shared/model/data/node-data.ts';
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { restoreAdvice } from '../../../../shared/model/data/restore-advice.ts';
import { knownVolumes } from '../../../workloads/volumes/known-volumes.ts';

export type Pin = {
  /** The only nodes that may get the task; undefined for any. */
  readonly homes: readonly string[] | undefined;
  /** Present if the homes may get it although they are drained. */
  readonly outlastsDrain?: true;
  /** Present if the homes may get it although they have as many replicas as a node may have. */
  readonly ignoresReplicaLimit?: true;
  /** The node that has the data of a loose volume. */
  readonly preferred: string | undefined;
  /** The node of the task that this one restarts. Unlike `preferred`, it is avoided if it cannot start tasks. */
  readonly lastNode?: string;
  /** What precedes placement's own reason when the homes have no room for the task. */
  readonly lead: string;
  /** Why none of the homes can take the task, whatever room they have; empty if one can. */
  readonly problem: string;
};

export const NO_PIN: Pin = { homes: undefined, preferred: undefined, lead: '', problem: '' };

export const nowhere = (problem: string): Pin => ({ ...NO_PIN, homes: [], lead: problem, problem });

/**
 * Keeps those of the pin's nodes that a further rule allows.
 * @param apart why the task waits if none is left
 */
export function narrow(
  pin: Pin,
  allowed: readonly string[],
  lead: string,
  apart = `${pin.lead}, but ${lead}`,
): Pin {
  const homes = allowed.filter((id) => pin.homes?.includes(id) !== false);
  return homes.length === 0 ? nowhere(apart) : { ...pin, homes, lead };
}

type Homed = VolumeRecord & { readonly home: VolumePlace };

const isHomed = (record: VolumeRecord | undefined): record is Homed => record?.home !== undefined;

export function pinOf(view: View, claimant: Claimant): Pin {
  const volumes = bindingsOf(view, claimant).flatMap(({ record }) => record ?? []);
  const bound = volumes.map(({ value }) => value);
  const held = bound.find(isHalted) ?? bound.find(({ unconfirmed }) => unconfirmed !== undefined);
  if (held !== undefined) {
    const doubt = held.operation
      ? undefined
      : unconfirmedDoubt(held, isVolumeLost(view, held), () => knownVolumes(view));
    const why = doubt === undefined ? `, which is ${operationText(held)}` : `: ${doubtText(doubt)}`;
    const problem = `${CAUSE_WORDS.volume}${held.name}${why}${failoverHint(view, held)}`;
    return { homes: [], preferred: undefined, lead: problem, problem };
  }
  const records = bound.filter(isHomed);
  // On another node, the task of a missing loose volume would start empty.
  const [first, ...others] = records.filter(
    ({ mode, state }) => isSticky(mode) || state === VolumeRecordState.MISSING,
  );
  if (first === undefined) {
    const preferred = records[0]?.home.nodeId;
    return preferred === undefined ? NO_PIN : { ...NO_PIN, preferred };
  }
  const nodes = nodesOfMachine(view, first.home.nodeId);
  const lead = `${CAUSE_WORDS.volume}${first.name}, which is on node ${hostnameOf(view, first)}`;
  const apart = others.find(({ home }) => nodes.every(({ id }) => id !== home.nodeId));
  if (apart !== undefined && nodes.length > 0) {
    const moving =
      bound.find(({ operation }) => operation !== undefined) ??
      volumes.find((each) => isGathering(view, each))?.value;
    const lost = [first, ...others].find((record) => isVolumeLost(view, record));
    if (lost !== undefined && lost.operation === undefined) {
      const where = `${CAUSE_WORDS.volume}${lost.name}, which is on node ${hostnameOf(view, lost)}`;
      const advice = `${recoveryAdvice(view, lost, true)}${failoverHint(view, lost)}`;
      return nowhere(
        `${where} and unavailable, while the task's other data is on another node. ${advice}`,
      );
    }
    const problem = moving
      ? gatheringText(moving)
      : `${lead}, while volume ${apart.name} is on node ${hostnameOf(view, apart)}. Bring them ` +
        'to one node with "skein volume move", or copy one by hand and run: skein volume adopt VOLUME NODE' +
        (moveProblem(first) || moveProblem(apart));
    return { homes: [], preferred: undefined, lead, problem };
  }
  const matches = constraintTest(claimant.spec.placement?.constraints ?? []);
  const outlasts = [first, ...others].every((record) => outlastsDrain(view, record));
  const isUsable = nodes.some(
    (node) => (isAvailable(node) || (outlasts && isOnlyDrained(node))) && matches(node),
  );
  const homes = nodes.map(({ id }) => id).toSorted();
  const pin: Pin = {
    homes,
    preferred: undefined,
    lead,
    problem: '',
    ...(outlasts && { outlastsDrain: true }),
  };
  if (isUsable) return pin;
  if (first.operation !== undefined) {
    const problem = `${CAUSE_WORDS.volume}${first.name}, which is ${operationText(first)}${failoverHint(view, first)}`;
    return { ...pin, problem };
  }
  if (mayMove(first) && !isVolumeLost(view, first) && !nodes.some(matches)) {
    const problem = `${CAUSE_WORDS.volume}${first.name}, which is moving from ${hostnameOf(view, first)}: waiting for its turn`;
    return { ...pin, problem };
  }
  const why = whyNot(view, first, matches);
  return { ...pin, problem: `${lead} ${why}${moveProblem(first)}${failoverHint(view, first)}` };
}

export const gatheringText = (record: VolumeRecord): string =>
  `${CAUSE_WORDS.volume}${record.name}, which is ` +
  (record.operation ? operationText(record) : "moving to one node with the task's other data");

const moveProblem = ({ outcome }: VolumeRecord): string =>
  outcome?.gaveUp === true ? `. It cannot move: ${outcome.error}` : '';

/** A silent node may have lost only its daemon, or its link to the managers. */
function stillServingHint(view: View, { home, state, operation }: VolumeRecord): string {
  const node = view.nodes.get(home?.nodeId ?? '');
  const wasInUse = state === VolumeRecordState.BOUND && operation === undefined;
  return wasInUse && (isTimedOut(node) || isHeld(node))
    ? '. The old task may still be serving: if the application works, restart Skein on that node, because a failover loses the writes since the copy'
    : '';
}

function failoverHint(view: View, record: VolumeRecord): string {
  const [copy] = remainingCopies(view, record);
  const isRecovering = record.operation !== undefined && record.operation.error === '';
  if (copy === undefined || isRecovering || !isVolumeLost(view, record)) return '';
  const after = isFailoverReady(record) ? record.lease?.after : undefined;
  if (after !== undefined)
    return `. It fails over to its copy once the node has been silent for ${durationText(after)}`;
  const at = hostTimeText(copy.at);
  const warning = undoWarning(record);
  return `${warning && `. ${warning}`}${stillServingHint(view, record)}. To use its copy of ${at} on node ${copy.place.hostname}: skein volume failover ${record.name}`;
}

const hostnameOf = (view: View, { home }: Homed): string =>
  view.nodes.get(home.nodeId)?.description?.hostname ?? home.hostname;

/** What to do about a volume whose node does not come back. @param isApart the task's other volumes must stay as they are */
function recoveryAdvice(view: View, record: VolumeRecord, isApart = false): string {
  const { name } = record;
  const reset = `To ${afterReset(record)}: skein volume reset ${name}`;
  if (settingsOf(view, record)?.backup === undefined) return reset;
  const alone = `run "skein backup restore ${isApart ? '--separately ' : ''}${name}"`;
  const { command, effect, text } = restoreAdvice(record, knownVolumes(view), isApart);
  if (effect === '') return `To use its last backup, ${isApart ? alone : `run ${text}`}. ${reset}`;
  return (
    `To use its last backup${effect}, run "${skeinCommand(...command)}". ` +
    `To keep the other volumes, which may then refer to data that this one has lost, ${alone}. ${reset}`
  );
}

/** Why a node with data that has no record cannot take a task. */
export function whyNotOn(node: Node | undefined, matches: (node: Node) => boolean): string {
  if (node === undefined) return '(removed from the cluster)';
  if (!matches(node)) return '(excluded by the constraints)';
  const { availability } = node.spec;
  if (availability !== NodeSpecAvailability.ACTIVE) {
    const state = availability === NodeSpecAvailability.DRAIN ? 'drained' : 'paused';
    return `(${state}). The task starts when the node is active again`;
  }
  const { state, message } = node.status;
  const what = state === NodeStatusState.DOWN ? 'down' : 'not ready';
  return `(${message === '' ? what : `${what}: ${message}`}). The task starts when the node is back`;
}

function whyNot(view: View, record: Homed, matches: (node: Node) => boolean): string {
  const { name, home } = record;
  const node = view.nodes.get(home.nodeId);
  const adopt = `copy the data to another node and run: skein volume adopt ${name} NODE`;
  if (node === undefined)
    return `(removed from the cluster). Either ${adopt}. ${recoveryAdvice(view, record)}`;
  if (!matches(node)) return `(excluded by the constraints). Change them, or ${adopt}`;
  const { availability } = node.spec;
  if (availability !== NodeSpecAvailability.ACTIVE) {
    const state = availability === NodeSpecAvailability.DRAIN ? 'drained' : 'paused';
    if (node.status.state === NodeStatusState.DOWN)
      return `(${state} and down). Start the node and make it active again. ${recoveryAdvice(view, record)}`;
    // Someone may be patching that node.
    if (state === 'drained' && record.outcome?.gaveUp !== true) return whyNotOn(node, matches);
    return `(${state}). Make the node active again, or ${adopt}`;
  }
  const { state, message } = node.status;
  const what = state === NodeStatusState.DOWN ? 'down' : 'not ready';
  const status = `(${message === '' ? what : `${what}: ${message}`})`;
  if (isFailoverReady(record)) return status;
  const waits = `${status}. The task starts when the node is back`;
  const { copies, backup } = settingsOf(view, record) ?? {};
  if (canBeRefilled(record, settingsOf(view, record)))
    return `${status}. It holds only sent files, so it is filled again on another node unless the task's other data is there too`;
  if (copies !== undefined && (backup === undefined || remainingCopies(view, record).length > 0))
    return waits;
  const serving = mayStillRunTasks(node) ? '. The old task may still be serving' : '';
  if (backup === undefined && ANONYMOUS.test(name))
    return `${waits}${serving}. If the volume is only a cache, mount a tmpfs at its path. ${recoveryAdvice(view, record)}`;
  return backup !== undefined || record.receivesFiles
    ? `${waits}${serving}. ${recoveryAdvice(view, record)}`
    : `${waits}${serving}. If the volume is only a cache: skein volume update --mode per-node ${name}`;
}
