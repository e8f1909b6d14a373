/** Keeps the cluster's own state in each target that gets backups of volumes. */
import { createHash } from 'node:crypto';
import { access, mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { PassThrough } from 'node:stream';
import { whyOf } from '../../../../shared/kit/why.ts';
import { CLUSTER_FILE, DEFAULT_RETENTION } from '../../../../shared/model/backups/backups.ts';
import { hasFailure } from '../../../../shared/restic/output.ts';
import type { Snapshot } from '../../../../shared/restic/repository.ts';
import { BackupPart } from '../../../../shared/wire/gen/operations.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { blobFilesInUse } from '../../images/backup.ts';
import type { View } from '../../../cluster/store/view.ts';
import { backupStateOf, backupStates } from '../backup-state.ts';
import { volumeRecords } from '../stored.ts';
import { contentOf, writeBackup } from '../../../cluster/backup/backup-file.ts';
import { failedAgain, MAINTENANCE_INTERVAL_MS } from './core/due.ts';
import { UNKNOWN_TAG } from './core/claims.ts';
import { recordStart, START_TAG } from './starts.ts';
import { compareWithStarts, stateIn, unknownIn } from './unknown.ts';
import { writerTags } from './hold.ts';
import { requireWriter } from './writer.ts';
import { listSnapshotIds } from './listing.ts';
import { openRepository } from './local-restic.ts';
import { clusterAccess, type Target } from './stored.ts';
import type { Term } from './term.ts';
import { changeState, isRegular, type Member } from './volume-backup.ts';

const RETENTION = { ...DEFAULT_RETENTION, last: 10 };
/** Only pruning frees space, so the retention need not cost every save a run of restic. */
const SAVES_PER_RETENTION = 10;
const IMAGE_LIST = 'images';

/** Records that change by themselves. */
const STATUS_KINDS = new Set(
  [
    'volume',
    'volume-backup',
    'backup-starts',
    'removed-repositories',
    'alert-state',
    'node-disk',
  ].map((name) => `com.skein.${name}`),
);

/** Changes when anything does that a restored cluster would miss. Tasks and statuses do not count. */
function fingerprintOf(view: View): string {
  const { secrets, configs, networks, clusters, resources, services, nodes } = view;
  const settings = [...resources.all()].filter(({ kind }) => !STATUS_KINDS.has(kind));
  const objects = [...secrets.all(), ...configs.all(), ...networks.all(), ...clusters.all()];
  const lines = [
    ...[...objects, ...settings].map(({ id, meta }) => `${id} ${meta.version.index}`),
    ...[...services.all()].map(({ id, specVersion }) => `${id} ${specVersion?.index}`),
    ...[...nodes.all()].map(({ id, spec }) => `${id} ${JSON.stringify(spec)}`),
    ...volumeRecords
      .all(view)
      .map(({ id, value }) => `${id} ${value.epoch} ${value.state} ${value.hasOnlySentFiles}`),
    ...backupStates.all(view).map(({ id, value }) => `${id} ${value.targetIds.join(' ')}`),
  ];
  return createHash('sha256').update(lines.toSorted().join('\n')).digest('hex');
}

/** The responses of this manager's `Operations.Backup`. */
async function* stateParts({ call }: Term, signal: AbortSignal): AsyncGenerator<BackupPart> {
  const parts = new PassThrough({ objectMode: true, highWaterMark: 1 });
  const write = (bytes: Uint8Array): Promise<void> =>
    new Promise((written, reject) => {
      parts.write(BackupPart.decode(bytes), (error) => (error ? reject(error) : written()));
    });
  const { path } = SERVICES.Operations.Backup;
  void call({ path, request: new Uint8Array(), metadata: [], signal, write }).then(
    () => parts.end(),
    (error: unknown) => parts.destroy(error instanceof Error ? error : new Error(String(error))),
  );
  yield* parts;
}

type When = 'always' | 'if changed' | 'if absent';

/** `snapshotId` is empty if the last attempt has failed. */
type Saved = {
  readonly fingerprint: string;
  readonly snapshotId: string;
  readonly prunedMs: number;
  /** The number of saves that may skip the retention. */
  readonly skips: number;
};

type SaveOptions = {
  /** The retention of the volumes, if that is still running. */
  readonly retention?: Promise<unknown>;
  readonly onWarning?: (text: string) => void;
};

/** A volume's repository is created again if it is gone. This one is the target's identity, so it cannot be. */
function causeOf(error: unknown, name: string): string {
  if (!hasFailure(error, 'no-repository')) return whyOf(error);
  return `its repository was deleted; run "skein backup target rm --force ${name}", and create the target again`;
}

const existing = async (paths: readonly string[]): Promise<string[]> =>
  (
    await Promise.all(
      paths.map((path) =>
        access(path).then(
          () => [path],
          () => [],
        ),
      ),
    )
  ).flat();

export class ClusterState {
  readonly #term: Term;
  /** By target ID. A new leader saves the state again, and prunes with its second backup. */
  readonly #saved = new Map<string, Saved>();
  /** By target ID: the last listing, and the states that this leader has saved since. */
  readonly #known = new Map<string, readonly Snapshot[]>();

  constructor(term: Term) {
    this.#term = term;
  }

  /**
   * Follows the backups of these volumes, which have one target, and records the outcome with them.
   * Resolves with the error, if there is one. A failed removal of older backups is only a warning.
   */
  async save(
    members: readonly [Member, ...Member[]],
    when: When,
    signal: AbortSignal,
    { retention, onWarning }: SaveOptions = {},
  ): Promise<string | undefined> {
    const { store, queue, env, log } = this.#term;
    const name = members[0].backup.to;
    let error: string | undefined;
    let warning: string | undefined;
    try {
      const target = await requireWriter(this.#term, name, signal);
      // An earlier state does not end the failure to save a newer one.
      if (when === 'if absent' && (await this.#hasState(target, signal))) return undefined;
      const { id } = target.target;
      let cause = await queue.run([id], () => this.#save(target, when, signal));
      // The volumes' retention may find unknown backups, which the state must name. It also resets their warning.
      await retention;
      if (retention && this.#saved.get(id)?.fingerprint !== store.view(fingerprintOf)) {
        await requireWriter(this.#term, name, signal);
        cause = await queue.run([id], () => this.#save(target, 'if changed', signal));
      }
      warning = cause && `cannot remove old backups of the cluster's state from ${name}: ${cause}`;
    } catch (cause) {
      signal.throwIfAborted();
      const manager = this.#term.hostname();
      error = `cannot back up the cluster's state to ${name} on manager ${manager}: ${causeOf(cause, name)}`;
      log.warn({ error }, 'a backup has failed');
    }
    await store.update((tx) => {
      for (const member of members.filter((each) => isRegular(tx, each))) {
        const before = backupStateOf(tx, member.id)?.clusterFailure;
        const after = error === undefined ? undefined : failedAgain(before, error, env.nowMs());
        if (after !== before) changeState(tx, member, () => ({ clusterFailure: after }));
        const text = warning;
        if (text === undefined) continue;
        changeState(tx, member, ({ retentionFailure }) => ({
          retentionFailure: retentionFailure ?? failedAgain(undefined, text, env.nowMs()),
        }));
      }
    });
    if (warning !== undefined) onWarning?.(warning);
    return error;
  }

  async #hasState(target: Target, signal: AbortSignal): Promise<boolean> {
    const repository = await openRepository(clusterAccess(target), signal);
    const snapshots = await repository.snapshots(() => undefined);
    this.#known.set(target.target.id, snapshots);
    return snapshots.some(({ host }) => host === this.#term.clusterId);
  }

  /** The target's snapshots, unless it has one that this leader has neither read nor made. */
  async #knownSnapshots(target: Target, signal: AbortSignal): Promise<Snapshot[] | undefined> {
    const known = this.#known.get(target.target.id);
    if (known === undefined) return undefined;
    const ids = await listSnapshotIds(clusterAccess(target), signal);
    const present = known.filter(({ id }) => ids.has(id));
    // A repository that is gone looks empty too, which restic reports.
    return ids.size > 0 && present.length === ids.size ? present : undefined;
  }

  /** Resolves with the cause if older backups could not be removed. */
  async #save(target: Target, when: When, signal: AbortSignal): Promise<string | undefined> {
    const { store, clusterId: host, env } = this.#term;
    const { id } = target.target;
    const saved = this.#saved.get(id);
    const repository = await openRepository(clusterAccess(target), signal);
    // Only restic can tell whether the last state is still readable, which matters if no new one follows.
    const isDue = when !== 'if changed' || saved?.fingerprint !== store.view(fingerprintOf);
    const known = isDue ? await this.#knownSnapshots(target, signal) : undefined;
    // A damaged snapshot must not prevent a new one. The weekly check reports it.
    const snapshots = known ?? (await repository.snapshots(() => undefined));
    this.#known.set(id, snapshots);
    const { newTags, keptTags } = await this.#unknownStates(target, snapshots);
    const fingerprint = store.view(fingerprintOf);
    // A lifecycle rule of the bucket, or a person, may have deleted it.
    const isSaved = snapshots.some((each) => each.id === saved?.snapshotId);
    if (!isDue && saved?.fingerprint === fingerprint && isSaved) return undefined;
    let { prunedMs = 0, skips = 0 } = saved ?? {};
    this.#saved.set(id, { fingerprint: '', snapshotId: '', prunedMs, skips: 0 });
    await using scratch = await mkdtempDisposable(join(tmpdir(), 'skein-backup-'));
    await this.#write(join(scratch.path, CLUSTER_FILE), target, signal);
    const { present, absent } = await this.#imageFiles();
    await writeFile(join(scratch.path, IMAGE_LIST), present.map((path) => `${path}\0`).join(''));
    const files = { directory: scratch.path, paths: [CLUSTER_FILE], pathsFile: IMAGE_LIST };
    const writer = store.view((view) => writerTags(view, host));
    const tags = [...writer, ...newTags, await recordStart(this.#term)];
    const { id: snapshotId } = await repository.backup({ ...files, host, tags });
    const made = { id: snapshotId, timeMs: env.nowMs(), host, tags, isIncomplete: false };
    this.#known.set(id, [...snapshots, made]);
    // No older backup is removed for one that is incomplete. Restic skips a path that is gone when it starts.
    if (absent > 0 || (await existing(present)).length < present.length)
      throw new Error('the manager lacks layers of stored images; see "skein image ls"');
    await requireWriter(this.#term, target.target.name, signal);
    const prunes = saved !== undefined && env.nowMs() >= prunedMs + MAINTENANCE_INTERVAL_MS;
    let cause: string | undefined;
    if (skips === 0 || prunes) {
      cause = await repository.forget(host, RETENTION, keptTags).then(() => undefined, whyOf);
      skips = SAVES_PER_RETENTION;
    }
    if (prunes) {
      await repository.check(saved.snapshotId === '' ? 'all' : 'sample');
      cause ??= await repository.prune().then(() => undefined, whyOf);
      prunedMs = env.nowMs();
    }
    signal.throwIfAborted();
    this.#saved.set(id, {
      fingerprint,
      snapshotId,
      prunedMs,
      skips: cause === undefined ? skips - 1 : 0,
    });
    return cause;
  }

  /** The tags that keep unknown states, and the tag that stops `cluster restore` from choosing the next state over them (BAK81). */
  async #unknownStates({ target }: Target, snapshots: readonly Snapshot[]) {
    const place = stateIn(target.name);
    await compareWithStarts(this.#term, place, snapshots);
    const unknown = this.#term.store.view((view) => unknownIn(view, place));
    const newest = [...unknown.values()].findLast(({ isDecided }) => !isDecided);
    return {
      newTags: newest === undefined ? [] : [UNKNOWN_TAG + newest.id],
      keptTags: snapshots
        .flatMap(({ id, tags }) => (unknown.has(id) ? tags : []))
        .filter((tag) => tag.startsWith(START_TAG)),
    };
  }

  async #imageFiles(): Promise<{ present: string[]; absent: number }> {
    const { store, imagesDirectory } = this.#term;
    const files = store.view((view) => blobFilesInUse(view, resolve(imagesDirectory)));
    const present = await existing(files);
    return { present, absent: files.length - present.length };
  }

  /** Encrypted, because the temporary file has every secret. */
  async #write(path: string, { passphrase }: Target, signal: AbortSignal): Promise<void> {
    const ended = new AbortController();
    try {
      const parts = stateParts(this.#term, AbortSignal.any([signal, ended.signal]));
      const options = { passphrase: Buffer.from(passphrase), isLowMemory: true };
      await writeBackup(path, await contentOf(parts), options);
    } finally {
      ended.abort();
    }
  }
}
