/** Finds the sites that are down, and describes their outages (ALR13). */
import { taskCount } from '../../../shared/client/consequences/facts.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { portTexts } from '../../../shared/client/diagnosis/published-ports.ts';
import { isFailoverReady, leaseOf } from '../../../shared/model/data/volume-failover.ts';
import { newestCopyOf, operationTitle } from '../../../shared/model/data/volume-moves.ts';
import { routeName, routesOf } from '../../../shared/model/routes/http-routes.ts';
import { isServer } from '../../../shared/model/services/servers.ts';
import { durationMs, millisOf } from '../../../shared/model/time.ts';
import { hostDate } from '../../../shared/model/host-time.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { Problem, type ServiceCondition } from '../../../shared/wire/gen/problems.ts';
import { UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import { type VolumeRecord, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../cluster/store/view.ts';
import { isLost, remainingCopies } from '../../workloads/volumes/moves/wishes.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { Causes, neededBy } from '../problems/causes.ts';
import { OUTAGE, type Outage } from './core/outage.ts';
import { utcText } from './core/text.ts';

/** A service with a route or a published port. */
type Server = {
  readonly service: Service;
  /** The servers of a stack share an outage. */
  readonly outageKey: string;
  readonly needed: readonly Service[];
};

export type Evidence = {
  readonly problems: readonly Problem[];
  /** The keys of the outages that are not known to be over. */
  readonly begun: ReadonlySet<string>;
};

function serverOf(view: View, service: Service): Server {
  const stack = stackOf(service);
  const outageKey = stack ? `${OUTAGE}/stack/${stack}` : `${OUTAGE}/service/${service.id}`;
  return { service, outageKey, needed: neededBy(view, service) };
}

const serversOf = (view: View): Server[] =>
  [...view.services.all()].filter(({ spec }) => isServer(spec)).map((each) => serverOf(view, each));

/** The IDs of the services whose conditions `outagesOf` needs. */
export function suspectsOf(view: View, { problems, begun }: Evidence): string[] {
  const suspects = new Set([
    ...problems.filter(({ kind }) => kind === 'service').map(({ objectId }) => objectId),
    ...new Causes(view, problems).lostTo.keys(),
  ]);
  if (suspects.size + begun.size === 0) return [];
  const ids = serversOf(view).flatMap(({ outageKey, needed }) =>
    needed.map(({ id }) => id).filter((id) => begun.has(outageKey) || suspects.has(id)),
  );
  return [...new Set(ids)];
}

export function outagesOf(
  view: View,
  { problems, begun }: Evidence,
  conditions: readonly ServiceCondition[],
): Outage[] {
  const causes = new Causes(view, problems);
  const byId = new Map(conditions.map((condition) => [condition.serviceId, condition]));
  const isDown = ({ id }: Service, outageKey: string): boolean => {
    const { state, ready } = byId.get(id) ?? {};
    // A task that is starting has no problem, but the outage lasts until it serves.
    const isStarting = state === 'changing' && Number(ready) === 0;
    return state === 'down' || (isStarting && (begun.has(outageKey) || causes.lostTo.has(id)));
  };
  const hit = serversOf(view).flatMap(({ service, outageKey, needed }) => {
    const down = needed.filter((each) => isDown(each, outageKey));
    return down.length === 0 || taskCount(service.spec) === 0 ? [] : { service, outageKey, down };
  });
  return Array.from(
    Map.groupBy(hit, ({ outageKey }) => outageKey),
    ([key, group]) => {
      const down = [...new Set(group.flatMap((each) => each.down))];
      const found = new Set(down.map((service) => causes.ofService(service)));
      // The list has the most important problem first.
      const cause = problems.find((problem) => found.has(problem));
      const servers = group.map(({ service }) => service);
      return described(view, key, { servers, down, cause });
    },
  );
}

const nameOf = ({ spec }: Service): string => spec.annotations.name;

const addressesOf = (service: Service): string[] => [
  ...routesOf(service.spec.annotations.labels).map(routeName),
  ...portTexts(service, service.endpoint?.ports ?? []),
];

/** The addresses that are meant to answer. */
export const wantedAddresses = (view: View): string[] =>
  [...view.services.all()].filter(({ spec }) => taskCount(spec) > 0).flatMap(addressesOf);

type Facts = {
  readonly servers: readonly Service[];
  readonly down: readonly Service[];
  readonly cause: Problem | undefined;
};

function described(view: View, key: string, { servers, down, cause }: Facts): Outage {
  const stack = servers.map(stackOf).find(Boolean) ?? '';
  const names = down.map(nameOf).toSorted();
  const what = names.length === 1 ? `service ${names[0]} is` : `services ${names.join(', ')} are`;
  const why = cause && `. Cause: ${cause.code} (${cause.kind} ${cause.name}): ${cause.reason}`;
  const stranded = volumeRecords
    .all(view)
    .map(({ value }) => value)
    .filter(
      ({ state, users }) =>
        state === VolumeRecordState.BOUND && users.some(({ service }) => names.includes(service)),
    )
    .filter((record) => isLost(view, record));
  return {
    ...Problem.create({
      key,
      code: OUTAGE,
      kind: stack === '' ? 'service' : 'stack',
      name: stack || servers.map(nameOf).join(),
      stack,
      reason: `${what} down${why ?? ''}`,
      command: skeinCommand('problems'),
      causedBy: cause?.key ?? '',
    }),
    addresses: [...new Set(servers.flatMap(addressesOf))],
    next: stranded.map((record) => fateOf(view, record)).join('; ') || outlookOf(down, cause),
  };
}

function outlookOf(down: readonly Service[], cause: Problem | undefined): string {
  if (cause?.kind !== 'service')
    return 'it returns when its tasks have started on a node that is up';
  return down.some(({ updateStatus }) => updateStatus?.state === UpdateStatusUpdateState.UPDATING)
    ? 'its update is still in progress, and may be rolled back if it fails'
    : 'it stays down until that problem ends';
}

/** What becomes of a volume whose node is down. */
function fateOf(view: View, record: VolumeRecord): string {
  const { name, home, operation, failoverObstacle } = record;
  if (operation !== undefined) return `volume ${name} is ${operationTitle(operation)}`;
  const node = view.nodes.get(home?.nodeId ?? '');
  const capturedAt = newestCopyOf(record)?.capturedAt;
  if (isFailoverReady(record) && node !== undefined && capturedAt !== undefined) {
    const atMs = millisOf(node.meta.updatedAt) + durationMs(leaseOf(record)?.after);
    const copy = utcText(hostDate(capturedAt).getTime());
    return `volume ${name} fails over at about ${utcText(atMs)} to its copy of ${copy}, unless its node returns`;
  }
  const waits = `volume ${name} waits for node ${home?.hostname ?? ''}`;
  if (failoverObstacle !== undefined)
    return `${waits}, and cannot fail over: ${failoverObstacle.error}`;
  if (remainingCopies(view, record).length === 0) return `${waits}, and has no standby copy`;
  return `${waits}, unless you run "${skeinCommand('volume', 'failover', name)}"`;
}
