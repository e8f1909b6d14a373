/** Replaces a lost volume with its newest copy, when a user asks for it (VMOV9). */
import type { Env } from '../../../../shared/kit/env.ts';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { type Fallback, fallbacksOf } from '../../../../shared/model/data/volume-moves.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import {
  StartCheckState,
  VolumeOperationKind,
} from '../../../../shared/wire/gen/volume_records.ts';
import type {
  FailOverVolumeRequest,
  FailOverVolumeResponse,
} from '../../../../shared/wire/gen/volumes.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { makeWay, refuseBusy, startOperation, targetOf, volumeOf } from './begin.ts';
import { failoverGroupOf, optionalVolumesOf, taskGroupOf, type Volume } from './groups.ts';
import { checkOn, currentChecks, whyNotPassed } from './start-checks.ts';
import { isVolumeLost, usableCopy } from './wishes.ts';
import { restoreAdvice } from '../../../../shared/model/data/restore-advice.ts';
import { byCaptureTime } from '../../../../shared/model/data/data-order.ts';
import { migrationsSince } from '../restored-data.ts';
import { knownVolumes } from '../known-volumes.ts';

const { FAILOVER } = VolumeOperationKind;

type Plan = {
  readonly copies: ReadonlyMap<Volume, Fallback>;
  readonly summary: FailOverVolumeResponse;
};

/** A swap that fails leaves the volume without data too. */
const needsFailover = (view: View, { value }: Volume): boolean =>
  isVolumeLost(view, value) || (value.operation?.error ?? '') !== '';

function newestCopy(view: View, volume: Volume): Fallback {
  const { name, home } = volume.value;
  const refuse = (cause: string): Error =>
    failedPrecondition(`cannot fail over volume ${name}: ${cause}`);
  if (!needsFailover(view, volume)) {
    throw refuse(
      `its node ${home?.hostname ?? ''} is up. To move the volume without loss: skein volume move ${name} NODE`,
    );
  }
  const copy = usableCopy(view, volume.value);
  if (copy !== undefined) return copy;
  const nodes = [...new Set(fallbacksOf(volume.value).map(({ place }) => place.hostname))].join(
    ', ',
  );
  throw refuse(
    `${nodes === '' ? 'it has no copy' : `the nodes with its copies are down (${nodes})`}. ` +
      `Wait for a node, accept its disk if "skein problems" lists that as refused, or run ${restoreAdvice(volume.value, knownVolumes(view)).text} or "skein volume reset ${name}"` +
      (volume.value.setAside.length > 0
        ? `. "skein volume revert ${name}" can use data that was set aside`
        : ''),
  );
}

/** Without a chosen node, the leader prefers one that has passed its check to a standby that has failed it. */
function startProblemOf(view: View, volume: Volume, sourceId: string, nodeId: string): string {
  const checks = currentChecks(view, volume);
  const check = checkOn(checks, nodeId || sourceId);
  const hasOther = checks.some(({ place, state }) => {
    const node = view.nodes.get(place?.nodeId ?? '');
    return state === StartCheckState.PASSED && node !== undefined && isAvailable(node);
  });
  const why = check && (nodeId !== '' || !hasOther) ? whyNotPassed(check) : undefined;
  return why === undefined ? '' : `node ${check?.place?.hostname ?? ''} ${why}`;
}

/** @throws RpcError if the failover would be refused */
export function planFailover(view: View, { id, nodeId }: FailOverVolumeRequest): Plan {
  const volume = volumeOf(view, id);
  targetOf(view, nodeId);
  refuseBusy(view, volume, FAILOVER);
  const { place: source } = newestCopy(view, volume);
  const lost = failoverGroupOf(view, volume).filter((each) => needsFailover(view, each));
  const copies = new Map<Volume, Fallback>();
  const optional = optionalVolumesOf(view, volume).filter((each) => needsFailover(view, each));
  for (const each of [...lost, ...optional]) {
    const copy = fallbacksOf(each.value).find(({ place }) => place.nodeId === source.nodeId);
    if (copy === undefined) continue;
    refuseBusy(view, each, FAILOVER);
    copies.set(each, copy);
  }
  // Another volume of the stack may have a copy elsewhere, and these tasks do not wait for it.
  const needed = new Set(
    [...copies.keys()].flatMap((each) => taskGroupOf(view, each)).map((each) => each.id),
  );
  const summary = {
    operationId: '',
    names: [...copies.keys()].map(({ value }) => value.name),
    source,
    dataAt: [...copies.values()].toSorted(byCaptureTime).at(-1)?.at,
    positions: Object.fromEntries(
      [...copies].map(([{ value }, { position }]) => [value.name, position]),
    ),
    uncopiedNames: lost
      .filter((each) => needed.has(each.id) && !copies.has(each))
      .map(({ value }) => value.name),
    unverified: [...copies.values()].some(({ isUnverified }) => isUnverified),
    startProblem: startProblemOf(view, volume, source.nodeId, nodeId),
    lostMigrations: [
      ...new Set(
        [...copies].flatMap(([{ value }, { position }]) => migrationsSince(view, value, position)),
      ),
    ],
  };
  return { copies, summary };
}

export function beginFailover(
  tx: Transaction,
  env: Env,
  request: FailOverVolumeRequest,
): FailOverVolumeResponse {
  const { copies, summary } = planFailover(tx, request);
  if (request.dataAt !== undefined && !deepEqual(summary.dataAt, request.dataAt)) {
    throw failedPrecondition(
      `cannot fail over volume ${summary.names.join(', ')}: the copy that you confirmed is no longer ` +
        'the newest one that is available. Run the command again',
    );
  }
  const volumes = [...copies.keys()];
  makeWay(tx, env, volumes);
  const operationId = startOperation(tx, env, volumes, (volume) => {
    const { directory = '', at: dataAt, bytes = 0 } = copies.get(volume) ?? {};
    const target = targetOf(tx, request.nodeId);
    const { source } = summary;
    return { kind: FAILOVER, source, sourceDirectory: directory, target, dataAt, bytes };
  });
  return { ...summary, operationId };
}
