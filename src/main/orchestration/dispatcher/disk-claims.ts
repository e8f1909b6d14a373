/** Decides, for one term, which of the hosts with a node's certificate is that node. */
import { nodeNames } from '../../../shared/client/diagnosis/diagnosis.ts';
import { completeCopiesOf } from '../../../shared/model/data/volume-moves.ts';
import { isAlive } from '../../../shared/model/states.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
import {
  type ClaimDiskRequest,
  ClaimDiskResponse,
  ClaimDiskResponseVerdict as Verdict,
  type DiskCopy,
  type DiskMark,
  DiskRecord,
} from '../../../shared/wire/gen/disks.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { DISK_RECORDS, diskRecordId } from '../../cluster/store/disk-records.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { stateIdOf } from '../../workloads/volumes/backup-state.ts';
import { settingsOf, volumeRecords } from '../../workloads/volumes/stored.ts';
import {
  afterAcceptance,
  afterClaim,
  compareMark,
  mustStore,
  nextCount,
  NO_MARK,
} from './core/disk-marks.ts';

/** The period grows with the cluster, so that the leader's load does not. */
const PERIOD = { minMs: 5000, perNodeMs: 100 } as const;
/** A refused host that has not called for this long is off. */
const FORGET_MS = 20_000;

type Options = {
  readonly store: Store;
  /** This manager's node. */
  readonly nodeId: string;
  readonly isOnlyManager: () => boolean;
  readonly hasSession: (nodeId: string) => boolean;
  /** Monotonic. */
  readonly nowMs: () => number;
};

type Host = { readonly nodeId: string; readonly address: string };
type Claim = Host & { readonly instance: string; readonly mark: DiskMark };
/** The last admitted claim of a node. Its record may be ahead of the stored one. */
type Holder = { readonly record: DiskRecord; readonly instance: string; readonly seenMs: number };
type Rival = Claim & {
  readonly verdict: Verdict;
  readonly sinceMs: number;
  readonly seenMs: number;
};

const keyOf = ({ nodeId, address }: Host): string => `${nodeId} ${address}`;

/** Empty unless an older disk of this node would overwrite standby copies (DSK5). */
function standbyWarning(view: View, nodeId: string): string {
  const standbysOf = (record: VolumeRecord): Node[] =>
    completeCopiesOf(record).flatMap(({ place }) => view.nodes.get(place?.nodeId ?? '') ?? []);
  const records = volumeRecords
    .all(view)
    .map(({ value }) => value)
    .filter((record) => record.home?.nodeId === nodeId && settingsOf(view, record)?.copies?.count)
    .filter((record) => standbysOf(record).length > 0);
  if (records.length === 0) return '';
  const names = records.map(({ name }) => name);
  // A failover is refused while all its standbys are down.
  const down = new Set(
    records.map(standbysOf).flatMap((nodes) => (nodes.some(isAlive) ? [] : nodes)),
  );
  const first =
    down.size === 0
      ? 'First'
      : `The copies are on ${nodeNames([...down])}: first start that host, and accept its disk if it is refused too. Then`;
  return (
    `would overwrite the standby copies of ${names.toSorted().join(', ')}, which may be newer. ` +
    `${first} run "skein volume failover NAME", which sets this disk's data aside for "skein volume revert", ` +
    'or delete the copies with "skein volume update --copies 0 NAME"'
  );
}

/** Whether a volume of the node may have been copied or backed up since the node's mark was stored (DSK8). */
function hasVolumeNews(view: View, nodeId: string): boolean {
  const indexOf = (id: string): number => view.resources.get(id)?.meta.version.index ?? 0;
  const storedAt = indexOf(diskRecordId(nodeId));
  return volumeRecords
    .all(view)
    .filter(({ value }) => value.home?.nodeId === nodeId)
    .some(({ id }) => Math.max(indexOf(id), indexOf(stateIdOf(id))) > storedAt);
}

export class DiskClaims {
  readonly #options: Options;
  readonly #holders = new Map<string, Holder>();
  readonly #rivals = new Map<string, Rival>();

  constructor(options: Options) {
    this.#options = options;
  }

  async claim(
    host: Host,
    request: ClaimDiskRequest,
    forwardedBy?: string,
  ): Promise<ClaimDiskResponse> {
    const { store, nodeId: ownId, isOnlyManager } = this.#options;
    const { nodeId } = host;
    if (store.head((view) => view.nodes.get(nodeId)) === undefined)
      throw new RpcError(Code.UNKNOWN, 'node not found');
    const claim = { ...host, instance: request.instance, mark: request.mark ?? NO_MARK };
    if (request.isProbe) {
      return nodeId === (forwardedBy ?? ownId)
        ? this.#refuse(claim, Verdict.DUPLICATE)
        : ClaimDiskResponse.create({});
    }
    const known = this.#record(nodeId);
    const age = compareMark(claim.mark, known);
    if (nodeId === ownId && isOnlyManager()) {
      // The store is on the same disk, so marks would prove nothing. It is older only after --force-new-cluster.
      const accepted = age === 'older' && afterAcceptance(known, claim.mark);
      return { ...(await this.#admit(claim, { ...known, ...accepted })), nextCount: 0 };
    }
    if (age === 'older') {
      // The next leader must refuse it too.
      if (compareMark(claim.mark, this.#stored(nodeId) ?? known) !== 'older')
        await this.#store(known);
      return this.#refuse(claim, Verdict.OLDER);
    }
    const isProven = this.#rival(claim)?.verdict === Verdict.DUPLICATE;
    if (age === 'same' && (isProven || this.#isHeldElsewhere(claim)))
      return this.#refuse(claim, Verdict.UNDECIDED);
    return await this.#admit(claim, { ...known, ...afterClaim(known, claim.mark) });
  }

  /** Keeps a copy with a version that claims nothing from taking the session. @throws RpcError */
  checkSession(host: Host): void {
    const claim = { ...host, instance: '', mark: NO_MARK };
    if (this.#isHeldElsewhere(claim))
      throw failedPrecondition(this.#refuse(claim, Verdict.UNDECIDED).reason);
  }

  /** A single refused claim may be one that was delayed, so it is not listed. */
  copies(): DiskCopy[] {
    return [...this.#currentRivals().values()]
      .filter(({ verdict, sinceMs, seenMs }) => verdict !== Verdict.UNDECIDED && seenMs > sinceMs)
      .map((rival) => ({
        nodeId: rival.nodeId,
        address: rival.address,
        isDuplicate: this.#hasOriginal(rival),
        reason: this.#reason(rival),
      }));
  }

  async accept(host: Host): Promise<void> {
    const { nodeId, address } = host;
    const rival = this.#currentRivals().get(keyOf(host));
    const known = this.#record(nodeId);
    const cannot = `cannot accept the disk at ${address}`;
    if (rival === undefined) {
      throw failedPrecondition(
        `${cannot}: no refused copy of this node is running there; "skein problems" lists the copies`,
      );
    }
    if (this.#isRunning(nodeId)) {
      throw failedPrecondition(
        `${cannot}: the node is running at ${known.address}; turn that host off first`,
      );
    }
    const warning = this.#options.store.head((view) => standbyWarning(view, nodeId));
    if (warning !== '') throw failedPrecondition(`${cannot}: it ${warning}`);
    await this.#admit(rival, { ...known, ...afterAcceptance(known, rival.mark) });
  }

  async #admit(
    { nodeId, address, instance }: Claim,
    known: DiskRecord,
  ): Promise<ClaimDiskResponse> {
    const { nowMs, store } = this.#options;
    const record = { ...known, address };
    this.#holders.set(nodeId, { record, instance, seenMs: nowMs() });
    for (const [key, rival] of this.#rivals)
      if (rival.nodeId === nodeId && rival.instance === instance) this.#rivals.delete(key);
    const stored = this.#stored(nodeId)?.mark;
    const hasAdvanced = record.mark?.count !== stored?.count;
    if (
      mustStore(record, stored) ||
      (hasAdvanced && store.view((view) => hasVolumeNews(view, nodeId)))
    )
      await this.#store(record);
    return ClaimDiskResponse.create({ nextCount: nextCount(record), periodMs: this.#periodMs });
  }

  #store(record: DiskRecord): Promise<void> {
    const id = diskRecordId(record.nodeId);
    return this.#options.store.update((tx) => {
      if (DISK_RECORDS.get(tx, id) !== undefined) DISK_RECORDS.update(tx, id, record);
      else if (tx.nodes.get(record.nodeId) !== undefined) DISK_RECORDS.create(tx, id, record);
    });
  }

  /** Two hosts are proven to run when the holder has claimed again well after the rival's arrival. */
  #refuse(claim: Claim, otherwise: Verdict): ClaimDiskResponse {
    const seenMs = this.#options.nowMs();
    const sinceMs = this.#rival(claim)?.sinceMs ?? seenMs;
    const heldMs = this.#holders.get(claim.nodeId)?.seenMs ?? -Infinity;
    const verdict = heldMs > sinceMs + PERIOD.minMs ? Verdict.DUPLICATE : otherwise;
    const rival = { ...claim, verdict, sinceMs, seenMs };
    this.#rivals.set(keyOf(claim), rival);
    return ClaimDiskResponse.create({ verdict, reason: this.#reason(rival) });
  }

  /** At the copy's own address, the node's session may be a leftover of the disk that the copy has replaced. */
  #hasOriginal({ nodeId, address, verdict }: Rival): boolean {
    const isOther = address !== this.#record(nodeId).address || verdict === Verdict.DUPLICATE;
    return isOther && this.#isRunning(nodeId);
  }

  #reason(rival: Rival): string {
    const { nodeId, address } = rival;
    const { address: original } = this.#record(nodeId);
    const warning = this.#options.store.head((view) => standbyWarning(view, nodeId));
    return this.#hasOriginal(rival)
      ? `the host at ${address} has a copy of the disk of this node, which runs at ${original}. The copy gets no tasks; turn it off, or run "skein leave --force" on it and add it as a new node`
      : `the host at ${address} has an older copy of the disk that this node last used at ${original}, and gets no tasks. Start the host with the newer disk, or accept the copy and lose what was written after it was made${warning && `. Accepting it ${warning}`}`;
  }

  #isRunning(nodeId: string): boolean {
    const { hasSession, nowMs } = this.#options;
    const seenMs = this.#holders.get(nodeId)?.seenMs ?? -Infinity;
    return hasSession(nodeId) && nowMs() - seenMs < 2 * this.#periodMs;
  }

  /** A host that reboots, or changes its address while it runs, need not wait for its old session to end. */
  #isHeldElsewhere({ nodeId, address, instance }: Claim): boolean {
    const holder = this.#holders.get(nodeId);
    const isHolder = holder?.instance === instance || holder?.record.address === address;
    return !isHolder && this.#isRunning(nodeId);
  }

  #rival(claim: Claim): Rival | undefined {
    const rival = this.#currentRivals().get(keyOf(claim));
    return rival?.instance === claim.instance ? rival : undefined;
  }

  #currentRivals(): ReadonlyMap<string, Rival> {
    for (const [key, { seenMs }] of this.#rivals)
      if (this.#options.nowMs() - seenMs > FORGET_MS) this.#rivals.delete(key);
    return this.#rivals;
  }

  #record(nodeId: string): DiskRecord {
    return (
      this.#holders.get(nodeId)?.record ?? this.#stored(nodeId) ?? DiskRecord.create({ nodeId })
    );
  }

  #stored(nodeId: string): DiskRecord | undefined {
    return this.#options.store.head((view) => DISK_RECORDS.get(view, diskRecordId(nodeId))?.value);
  }

  get #periodMs(): number {
    const count = this.#options.store.view((view) => view.nodes.size);
    return Math.max(PERIOD.minMs, count * PERIOD.perNodeMs);
  }
}
