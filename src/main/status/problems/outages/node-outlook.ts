/** The words for services that wait for a node which is down or drained. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { operationTitle } from '../../../../shared/model/data/volume-moves.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { sentence } from '../../../../shared/model/monitoring/sentence.ts';
import { engineOutageOf } from '../../../../shared/model/nodes/engine-outage.ts';
import { isAvailable, NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { hasPatchMark, PATCH_TIMEOUT } from '../../../../shared/model/nodes/patching.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { isDrained, isWanted } from '../../../../shared/model/states.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { Problem, SentencePart } from '../../../../shared/wire/gen/problems.ts';
import {
  VolumeOperationKind,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { Volume } from '../../../workloads/volumes/moves/groups.ts';
import { isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import { type Down, nameOf, type Outlook } from './down.ts';
import { waitAdvice } from './service-outlook.ts';
import { type Stranded, strandedOf, volumesText } from './stranded.ts';

const isStranded = (view: View, { value }: Volume): boolean =>
  value.state === VolumeRecordState.BOUND && isVolumeLost(view, value);

const isLeftByDrain = (
  view: View,
  { value: { mode, home, operation, outcome } }: Volume,
): boolean =>
  isSticky(mode) &&
  operation === undefined &&
  outcome?.gaveUp !== true &&
  isDrained(view.nodes.get(home?.nodeId ?? ''));

/**
 * The ID of the node that keeps a service down. A drained worker is no problem of its own, so the cause does not name it.
 * @param volumes those of the service
 */
export function awaitedNodeId(
  view: View,
  { cause, nodeId }: Down,
  volumes: readonly Volume[],
): string | undefined {
  const isUnplaced = cause?.code === 'unplaced';
  const volume =
    volumes.find((each) => isStranded(view, each)) ??
    volumes.find((each) => isUnplaced && isLeftByDrain(view, each));
  if (volume !== undefined) return volume.value.home?.nodeId;
  if (cause?.kind === 'node') return cause.objectId;
  const node = view.nodes.get(nodeId);
  return isUnplaced && node && isDrained(node) && hasPatchMark(node) ? nodeId : undefined;
}

/** The state of a node that is down, and what brings it back. */
function faultOf(node: Node): { readonly state: string; readonly repair: string } | undefined {
  if (!isNodeOrEngineDown(node)) return undefined;
  const [name, outage] = [nodeName(node), engineOutageOf(node.description)];
  if (outage?.isDisk === true)
    return { state: `the disk of ${name} has failed`, repair: `repair the disk of ${name}` };
  if (node.status.message === NODE_MESSAGE.hostShutdown)
    return { state: `${name} was shut down`, repair: `start ${name}` };
  if (outage !== undefined)
    return { state: `Docker on ${name} does not answer`, repair: `restart Docker on ${name}` };
  if (node.status.message === NODE_MESSAGE.notRestarted)
    return { state: `Skein has stopped on ${name}`, repair: `start Skein on ${name}` };
  return { state: `${name} does not answer`, repair: `start or restart ${name}` };
}

type Subject = {
  readonly nodeId: string;
  readonly down: readonly Down[];
  /** Those of the outage's stack, and their volumes. */
  readonly own: readonly Down[];
  readonly volumes: readonly Volume[];
  readonly problems: readonly Problem[];
};

const hasPlace = (view: View, { service }: Down): boolean =>
  view.tasks.byService(service.id).some((row) => {
    const node = view.nodes.get(row.nodeId);
    return isWanted(row) && node !== undefined && isAvailable(node);
  });

/** Why a service without data cannot run elsewhere. Undefined if none is known to be stuck. */
function whyStuck(view: View, { nodeId, own, problems }: Subject): string | undefined {
  const others = [...view.nodes.all()].filter((node) => node.id !== nodeId && isAvailable(node));
  const pinned = own.find(({ service }) => {
    const constraints = service.spec.task.placement?.constraints ?? [];
    return constraints.length > 0 && !others.some(constraintTest(constraints));
  });
  if (pinned) return `no other active node meets the constraints of ${nameOf(pinned)}`;
  const stuck = own.find(
    (each) =>
      others.length === 0 ||
      (problems.some(({ code, objectId }) => code === 'unplaced' && objectId === each.service.id) &&
        !hasPlace(view, each)),
  );
  return stuck && `no other node can run ${nameOf(stuck)}`;
}

/** A failover or restore is giving the services their data on another node. */
function underWay(view: View, { volumes }: Subject): SentencePart[] | undefined {
  const busy = volumes.filter(
    ({ value: { operation } }) =>
      operation?.error === '' && operation.kind !== VolumeOperationKind.MOVE,
  );
  const operation = busy[0]?.value.operation;
  if (operation === undefined) return undefined;
  const are = busy.length === 1 ? 'is' : 'are';
  return sentence`it is recovering: ${volumesText(view, busy)} ${are} ${operationTitle(operation)}`;
}

/** The ways to continue without the node. */
function lossyAdvice(host: string, stranded: Stranded | undefined): SentencePart[][] {
  if (stranded === undefined) return [];
  const { failoverAt, copiedAt, commands, notes } = stranded;
  if (copiedAt === undefined) return [...notes];
  const failover =
    failoverAt === undefined
      ? sentence`only if ${host} cannot be brought back, fail over, which loses the writes since ${copiedAt}: run ${commands}`
      : sentence`to recover sooner, with the same loss, run ${commands}`;
  return [failover, ...notes];
}

/** What a person does to make the node run tasks again. */
function repairOf(node: Node): string {
  const activate = hasPatchMark(node)
    ? skeinCommand('cluster', 'patch')
    : skeinCommand('node', 'update', '--availability', 'active', nodeName(node));
  const steps = [faultOf(node)?.repair ?? [], isDrained(node) ? `run "${activate}"` : []];
  return steps.flat().join(', and then ');
}

function causeOf(view: View, node: Node, held: readonly Volume[], isPatched: boolean): string {
  const name = nodeName(node);
  if (isPatched) return `"${skeinCommand('cluster', 'patch')}" is updating and rebooting ${name}`;
  const data = held.length === 0 ? '' : ` and has ${volumesText(view, held)}`;
  return faultOf(node)?.state ?? `${name} is drained${data}`;
}

export function nodeOutlook(view: View, subject: Subject): Outlook {
  const { nodeId, down, own, volumes, problems } = subject;
  const node = view.nodes.get(nodeId);
  const held = volumes.filter(({ value }) => value.home?.nodeId === nodeId);
  const host = node === undefined ? (held[0]?.value.home?.hostname ?? '') : nodeName(node);
  const problemOf = (wanted: string) =>
    problems.find(({ code, objectId }) => code === wanted && objectId === nodeId);
  const isPatched = node !== undefined && hasPatchMark(node) && !problemOf('patch-unfinished');
  const cause = sentence`${node ? causeOf(view, node, held, isPatched) : `${host} was removed from the cluster`}`;
  const recovering = underWay(view, subject);
  if (recovering) return { cause, recovers: true, next: [recovering, waitAdvice(own)] };

  const lost = held.filter((volume) => isStranded(view, volume));
  // A node that is down is written again, as when its tasks are given up.
  const downMs = node && millisOf(problemOf('node-down')?.since ?? node.meta.updatedAt);
  const stranded = lost.length === 0 ? undefined : strandedOf(view, lost, { host, downMs });
  const outlook = (recovers: boolean, ...first: SentencePart[][]): Outlook => ({
    cause,
    recovers,
    next: [...first, ...lossyAdvice(host, stranded)],
    failoverVolumes: stranded?.manual ?? [],
  });
  const hasData = lost.length > 0 || held.some((volume) => isLeftByDrain(view, volume));
  const stuck = stranded?.obstacle || (hasData ? undefined : whyStuck(view, subject));
  const stays = sentence`it does not recover by itself${stuck ? `: ${stuck}` : ''}`;
  if (node === undefined)
    return outlook(
      false,
      stays,
      sentence`to see what is left, run "${skeinCommand('volume', 'ls')}"`,
    );

  const repair = repairOf(node);
  const wait = sentence`you need only wait; if the patch times out (after ${PATCH_TIMEOUT} by default), ${faultOf(node)?.repair ?? `check ${host}`}`;
  const { failoverAt, copiedAt } = stranded ?? {};
  if (failoverAt !== undefined && copiedAt !== undefined) {
    const failover = sentence`at about ${failoverAt}, by a failover that loses the writes since ${copiedAt}`;
    return isPatched
      ? outlook(
          true,
          [...sentence`it recovers by itself when ${host} is back, or else `, ...failover],
          wait,
        )
      : outlook(
          true,
          [...sentence`it recovers by itself `, ...failover],
          sentence`to lose nothing, ${repair} before then; otherwise you need only wait`,
        );
  }
  if (!hasData && stuck === undefined && down.every((each) => hasPlace(view, each))) {
    const moved = sentence`it recovers by itself when its tasks have started on another node`;
    return outlook(true, moved, waitAdvice(own));
  }
  if (isPatched)
    return outlook(
      true,
      sentence`it recovers by itself when ${host} is back, and loses no data`,
      wait,
    );
  const unsure = sentence`it recovers by itself only if another node can run its tasks`;
  return outlook(
    false,
    hasData || stuck !== undefined ? stays : unsure,
    sentence`to bring it back without losing data, ${repair}`,
  );
}
