/** Puts an outage into words: its cause, and what happens next. */
import { byAlphabet } from '../../../../shared/kit/alphabet.ts';
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { stackPolicyName } from '../../../../shared/model/data/stack-policy.ts';
import { isFailoverReady, leaseOf } from '../../../../shared/model/data/volume-failover.ts';
import { newestCopyOf, operationTitle } from '../../../../shared/model/data/volume-moves.ts';
import { titleAmong } from '../../../../shared/model/data/volume-titles.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { hostDate } from '../../../../shared/model/host-time.ts';
import { sentence } from '../../../../shared/model/monitoring/sentence.ts';
import { isAvailable, NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { isDrained } from '../../../../shared/model/states.ts';
import { durationMs, millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import {
  type Problem,
  type SentencePart,
  SiteOutage,
} from '../../../../shared/wire/gen/problems.ts';
import { UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import {
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { isVolumeLost, remainingCopies } from '../../../workloads/volumes/moves/wishes.ts';
import { anonymousMounts } from '../../../workloads/volumes/node-data/kept-volumes.ts';
import { volumePolicies, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { addressesOf } from './sites.ts';

/** A service that is down. */
export type Down = {
  readonly service: Service;
  readonly sinceMs: number;
  readonly cause: Problem | undefined;
  readonly operation: string;
};

/** A service with addresses, and those among it and its needs that are down. */
type Hit = { readonly service: Service; readonly down: readonly Down[] };

const nameOf = ({ spec }: Service): string => spec.annotations.name;
const titleOf = (view: View, volume: string): string =>
  titleAmong(volume, [...anonymousMounts(view).values()]);
const byName = (a: Pick<Hit, 'service'>, b: Pick<Hit, 'service'>): number =>
  byAlphabet(nameOf(a.service), nameOf(b.service));

/** @param problems the most important first */
export function described(
  view: View,
  key: string,
  sites: readonly Hit[],
  problems: readonly Problem[],
): SiteOutage {
  const stack = sites.map(({ service }) => stackOf(service)).find(Boolean) ?? '';
  const byId = new Map(sites.flatMap((site) => site.down).map((each) => [each.service.id, each]));
  const down = [...byId.values()].toSorted(byName);
  // A stack's token reads this, so it has no details of another stack's services.
  const own = down.filter(({ service }) => (stackOf(service) ?? '') === stack);
  const cause = mainCause(down, problems);
  const fates = strandedVolumes(view, own).map((record) => fateOf(view, record, problems));
  const drained = cause?.stack === stack ? drainedHome(view, cause) : undefined;
  const next =
    fates.length > 0
      ? fates.map(({ parts }) => parts)
      : [drained?.next ?? constrained(view, own, cause) ?? outlookOf(down, cause)];
  const [policy] = stack === '' ? [] : volumePolicies.find(view, stackPolicyName(stack));
  return SiteOutage.create({
    key,
    name: stack || sites.map(({ service }) => nameOf(service)).join(),
    stack,
    addresses: sites.toSorted(byName).flatMap(({ service, down: needed }) => {
      const isOwn = byId.has(service.id);
      const needs = isOwn ? [] : needed.toSorted(byName).map((each) => nameOf(each.service));
      return addressesOf(service).map((name) => ({ name, service: nameOf(service), needs }));
    }),
    services: down.map((each) => ({
      name: nameOf(each.service),
      since: timestampOf(Math.round(each.sinceMs)),
      causedBy: each.cause?.key ?? '',
      operation: each.operation,
    })),
    since: timestampOf(Math.round(Math.min(...down.map(({ sinceMs }) => sinceMs)))),
    cause:
      drained?.cause ?? (cause === undefined ? startingText(down) : causeText(view, cause, stack)),
    causedBy: cause?.key ?? '',
    next: next.map((parts) => ({ parts })),
    failoverVolumes: fates.flatMap(({ failover }) => failover ?? []),
    expendable: policy?.value.coverage?.expendable === true,
    operation: down.every(({ operation }) => operation !== '') ? (down[0]?.operation ?? '') : '',
  });
}

function mainCause(down: readonly Down[], problems: readonly Problem[]): Problem | undefined {
  const found = new Set(down.map(({ cause }) => cause));
  const causes = problems.filter((problem) => found.has(problem));
  return causes.find(({ code }) => code !== 'not-ready') ?? causes[0];
}

const startingText = (down: readonly Down[]): SentencePart[] =>
  sentence`no task of ${down.map(({ service }) => nameOf(service)).join(', ')} is ready yet`;

function causeText(view: View, problem: Problem, stack: string): SentencePart[] {
  const { kind, name, cause, reason, objectId } = problem;
  if (kind === 'service')
    return problem.stack === stack ? sentence`${name}: ${reason}` : sentence`${name} is down`;
  const since = new Date(millisOf(problem.since));
  if (cause === 'disk-failed') return sentence`the disk of ${name} failed at ${since}`;
  if (cause === 'engine-down') return sentence`Docker on ${name} has not answered since ${since}`;
  return view.nodes.get(objectId)?.status.message === NODE_MESSAGE.hostShutdown
    ? sentence`${name} was shut down at ${since}`
    : sentence`${name} has not answered since ${since}`;
}

/** The words for a service that waits because a drain has left its volume behind. */
function drainedHome(view: View, { code, name: service }: Problem) {
  if (code !== 'unplaced') return undefined;
  for (const { value } of volumeRecords.all(view)) {
    const { name, mode, users, home, operation, outcome } = value;
    const stays = isSticky(mode) && operation === undefined && outcome?.gaveUp !== true;
    if (!stays || !users.some((user) => user.service === service)) continue;
    const node = view.nodes.get(home?.nodeId ?? '');
    if (node === undefined || !isDrained(node) || isVolumeLost(view, value)) continue;
    return {
      cause: sentence`${nodeName(node)} is drained and has volume ${titleOf(view, name)}`,
      next: sentence`it returns when ${nodeName(node)} is active again`,
    };
  }
  return undefined;
}

/** The words for a service whose node is down, and whose constraints allow no other. */
function constrained(view: View, down: readonly Down[], cause: Problem | undefined) {
  if (cause?.kind !== 'node') return undefined;
  const others = [...view.nodes.all()].filter(
    (node) => node.id !== cause.objectId && isAvailable(node),
  );
  const stuck = down.find(({ service }) => {
    const constraints = service.spec.task.placement?.constraints ?? [];
    return constraints.length > 0 && !others.some(constraintTest(constraints));
  });
  return (
    stuck &&
    sentence`it returns with ${cause.name}, because no other active node meets the constraints of ${nameOf(stuck.service)}`
  );
}

function outlookOf(down: readonly Down[], cause: Problem | undefined): SentencePart[] {
  if (cause?.kind === 'node')
    return sentence`it returns when its tasks have started on a node that is up`;
  const { UPDATING } = UpdateStatusUpdateState;
  if (down.some(({ service }) => service.updateStatus?.state === UPDATING))
    return sentence`its update is still in progress, and may be rolled back if it fails`;
  return cause === undefined || cause.code === 'not-ready'
    ? sentence`it returns when its tasks are ready`
    : sentence`it stays down until that problem ends`;
}

function strandedVolumes(view: View, down: readonly Down[]): VolumeRecord[] {
  const names = new Set(down.map(({ service }) => nameOf(service)));
  return volumeRecords
    .all(view)
    .map(({ value }) => value)
    .filter(({ state }) => state === VolumeRecordState.BOUND)
    .filter(({ users }) => users.some(({ service }) => names.has(service)))
    .filter((record) => isVolumeLost(view, record))
    .toSorted((a, b) => byAlphabet(a.name, b.name));
}

/** `failover` is the volume's name, if a user can fail it over. */
type Fate = { readonly parts: SentencePart[]; readonly failover?: string };

/** What becomes of a volume whose node is down. */
function fateOf(view: View, record: VolumeRecord, problems: readonly Problem[]): Fate {
  const { name, home, operation, failoverObstacle } = record;
  const title = titleOf(view, name);
  if (operation !== undefined)
    return { parts: sentence`volume ${title} is ${operationTitle(operation)}` };
  const node = view.nodes.get(home?.nodeId ?? '');
  const capturedAt = newestCopyOf(record)?.capturedAt;
  if (isFailoverReady(record) && node !== undefined && capturedAt !== undefined) {
    // A node that is down is written again, as when its tasks are given up.
    const silent = problems.find(
      ({ code, objectId }) => code === 'node-down' && objectId === node.id,
    );
    const at = new Date(
      millisOf(silent?.since ?? node.meta.updatedAt) + durationMs(leaseOf(record)?.after),
    );
    const copy = hostDate(capturedAt);
    return {
      parts: sentence`volume ${title} fails over at about ${at} to its copy of ${copy}, unless its node returns`,
    };
  }
  const waits = `volume ${title} waits for node ${home?.hostname ?? ''}`;
  if (failoverObstacle !== undefined)
    return { parts: sentence`${waits}, and cannot fail over: ${failoverObstacle.error}` };
  if (remainingCopies(view, record).length === 0)
    return { parts: sentence`${waits}, and has no standby copy` };
  const command = skeinCommand('volume', 'failover', name);
  return { parts: sentence`${waits}, unless you run "${command}"`, failover: name };
}
