/** The leader's backups against a model of the target, while managers crash, clocks step and the store goes back to snapshots. */
import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { RUNS_LONG } from '../../../../../test/support/long.ts';
import { TEST_SEED } from '../../../../../test/support/seed.ts';
import { Random } from '../../../../shared/kit/random.ts';
import { volumeRepository } from '../../../../shared/model/backups/backups.ts';
import { dataTimeOf, restorePoints } from '../../../../shared/model/backups/restore-points.ts';
import { rewindsAfter } from '../../../../shared/model/backups/volume-rewinds.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import type { Snapshot } from '../../../../shared/restic/repository.ts';
import { Encoded, type ServiceClient } from '../../../../shared/rpc/service.ts';
import {
  BackupSelector,
  BackupStep,
  NodeBackupRequest,
  NodeBackupResponse,
  StoredBackupTarget,
  type VolumeBackup,
} from '../../../../shared/wire/gen/backups.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import {
  VolumeOperation,
  VolumeOperationKind,
  VolumeRecord,
  VolumeRecordState,
  VolumeSettings,
} from '../../../../shared/wire/gen/volume_records.ts';
import { TermStore } from '../../../cluster/store/term-store.ts';
import { type MemoryEntry, openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import { reconcileOnce } from '../../../cluster/store/testing/reconcile.ts';
import { realEnv } from '../../../env.ts';
import { unknownBackupProblems } from '../../../status/problems/data/unknown-backups.ts';
import { backupStateOf, backupStates, changeBackupState } from '../backup-state.ts';
import { updatePolicy, volumeRecords } from '../stored.ts';
import { listBackups } from './catalog.ts';
import { backupsController } from './controller.ts';
import { createBackups } from './create.ts';
import { holdBackups } from './hold.ts';
import { Scheduler } from './scheduler.ts';
import { backupStarts, lacksStart, recordStart, START_TAG } from './starts.ts';
import { putTarget } from './stored.ts';
import { surveyTargets } from './survey.ts';
import type { Term } from './term.ts';
import { benchTerm } from './testing/term.ts';
import { resume } from './writer.ts';

const HOUR_MS = 3_600_000;
const NO_STATE = { save: async () => undefined };
const idOf = (name: string): string => name.replaceAll('_', '').padEnd(25, '0');
const pauseOf = ({ tags }: Snapshot): string => tags[0]?.slice('pause='.length) ?? '';

/** What a provider's snapshot of the manager has, and what the model knew at that time. */
type Image = {
  readonly entries: readonly MemoryEntry[];
  readonly termId: string;
  readonly started: ReadonlySet<string>;
  readonly decided: ReadonlySet<string>;
};

class World {
  nowMs = Date.UTC(2030, 0, 1);
  /** By path. */
  readonly repositories = new Map<string, Snapshot[]>();
  readonly opened: string[] = [];
  readonly removed: Snapshot[] = [];
  /** The pause IDs of the backups that this history of the cluster has started, and those on which a user has decided. */
  started = new Set<string>();
  decided = new Set<string>();
  /** Runs on the node, before it stores its snapshots and afterwards. */
  meanwhile: () => void = () => undefined;
  isLeaderOld = false;
  readonly #location: string;
  readonly #env = { ...realEnv, nowMs: () => (this.nowMs += 1) };
  #memory = openMemoryStore(this.#env);
  #store = new TermStore(this.#memory.store);
  #count = 0;
  term: Term;

  constructor(location: string) {
    this.#location = location;
    this.term = this.elect();
  }

  async open(volumes: Readonly<Record<string, string>>): Promise<this> {
    const target = { name: 'vault', location: this.#location, id: 't' };
    await this.term.store.update((tx) => {
      tx.nodes.create(Node.create({ id: 'a' }));
      putTarget(tx, { ...StoredBackupTarget.create({ target, passphrase: 'p' }), secretId: 's' });
    });
    for (const [name, stack] of Object.entries(volumes)) await this.addVolume(name, stack);
    return this;
  }

  addVolume(name: string, stack: string): Promise<void> {
    const place = { state: VolumeRecordState.BOUND, home: { nodeId: 'a' } };
    const settings = VolumeSettings.create({ backup: { to: 'vault', keep: { last: 2 } } });
    return this.term.store.update((tx) => {
      volumeRecords.create(tx, idOf(name), VolumeRecord.create({ name, stack, ...place }));
      updatePolicy(tx, name, { settings }, realEnv.newId);
    });
  }

  changeVolume(name: string, change: (record: VolumeRecord) => Partial<VolumeRecord>) {
    return this.term.store.update((tx) => {
      const { id, value } = volumeRecords.get(tx, idOf(name)) ?? assert.fail();
      volumeRecords.update(tx, id, { ...value, ...change(value) });
    });
  }

  /** With every record of it. */
  removeVolume(name: string): Promise<void> {
    return this.term.store.update((tx) => {
      volumeRecords.remove(tx, idOf(name));
      for (const { id } of backupStates.find(tx, name)) backupStates.remove(tx, id);
    });
  }

  get signal(): AbortSignal {
    return this.#store.signal;
  }

  elect(termId = realEnv.newId()): Term {
    this.#store.end();
    this.#store = new TermStore(this.#memory.store);
    const client = this.#node();
    const claims: string[] = [];
    return (this.term = {
      ...benchTerm(),
      termId,
      env: this.#env,
      store: this.#store,
      claimFiles: { list: async () => claims, add: async (_, name) => void claims.push(name) },
      client: () => client,
      open: async ({ path }) => ({
        snapshots: async () => {
          this.opened.push(path);
          return (this.repositories.get(path) ?? []).toSorted((a, b) => a.timeMs - b.timeMs);
        },
        remove: async (...ids) => {
          const all = this.repositories.get(path) ?? [];
          this.removed.push(...all.filter(({ id }) => ids.includes(id)));
          this.repositories.set(
            path,
            all.filter(({ id }) => !ids.includes(id)),
          );
        },
      }),
    });
  }

  #node(): ServiceClient<'NodeBackups'> {
    let tagged = Promise.withResolvers<readonly string[]>();
    return {
      Backup: async (sent) => {
        const { volumes, pauseId } = NodeBackupRequest.create(sent instanceof Encoded ? {} : sent);
        this.started.add(pauseId);
        tagged = Promise.withResolvers();
        const given = await tagged.promise;
        const tags = given.filter((tag) => !this.isLeaderOld || !tag.startsWith(START_TAG));
        const results = volumes.map(({ repository: { path } }) => {
          this.meanwhile();
          const id = (this.#count += 1).toString(16).padStart(8, '0');
          const snapshot = { id, timeMs: this.nowMs, host: '', isIncomplete: false };
          mkdirSync(join(this.#location, path), { recursive: true });
          this.repositories
            .getOrInsert(path, [])
            .push({ ...snapshot, tags: [`pause=${pauseId}`, ...tags] });
          return { id, bytes: 1 };
        });
        this.meanwhile();
        return NodeBackupResponse.create({ results });
      },
      Advance: async (sent) => {
        if (!(sent instanceof Encoded) && sent.step === BackupStep.STORING)
          tagged.resolve(sent.tags ?? []);
        return { isReached: true, isAlone: false };
      },
      Maintain: () => assert.fail(),
      CheckHookService: () => assert.fail(),
      RunHook: () => assert.fail(),
    };
  }

  image(): Image {
    const [started, decided] = [new Set(this.started), new Set(this.decided)];
    return { entries: [...this.#memory.log.committed], termId: this.term.termId, started, decided };
  }

  /** An image with the server's memory continues the leader's term. */
  boot(image: Image, hasMemory = false): void {
    this.#memory = openMemoryStore(this.#env);
    for (const { bytes } of image.entries) this.#memory.log.receive(bytes);
    [this.started, this.decided] = [new Set(image.started), new Set(image.decided)];
    this.elect(hasMemory ? image.termId : undefined);
  }

  /** Resolves with the errors and warnings, or with undefined if the term has ended meanwhile. */
  async backUp(...names: readonly string[]): Promise<readonly string[] | undefined> {
    const { term, signal } = this;
    const request = { recordIds: names.map(idOf), target: '' };
    try {
      const { errors, warnings } = await createBackups(term, NO_STATE, request, signal);
      return [...errors, ...warnings];
    } catch (error) {
      if (signal.aborted) return undefined;
      throw error;
    }
  }

  async list(stack = ''): Promise<readonly VolumeBackup[]> {
    const listed = await listBackups(this.term, BackupSelector.create({ stack }), this.signal);
    assert.deepEqual(listed.errors, []);
    return listed.backups;
  }

  /** What the commit of a restore does to the volume, and what the leader does next. */
  async restore(backup: VolumeBackup, name = backup.name): Promise<void> {
    const kind = VolumeOperationKind.RESTORE;
    const operation = VolumeOperation.create({ kind, dataAt: dataTimeOf(backup) });
    await this.changeVolume(name, (old) => ({
      rewinds: rewindsAfter({ ...old, operation }, this.nowMs),
    }));
    const { term, signal } = this;
    const load = async () => new Scheduler(term, NO_STATE, signal);
    await reconcileOnce(term.store, backupsController({ ...term, signal }, load), idOf(name));
  }

  get problems() {
    return this.term.store.view(unknownBackupProblems);
  }

  /** By the model. */
  isForeign(snapshot: Snapshot): boolean {
    const hasStart = snapshot.tags.some((tag) => tag.startsWith(START_TAG));
    return hasStart && !this.started.has(pauseOf(snapshot));
  }

  get foreign(): Snapshot[] {
    return [...this.repositories.values()].flat().filter((each) => this.isForeign(each));
  }
}

const SHOP = { shop_db: 'shop', shop_files: 'shop' };
const idsOf = (some: readonly { readonly id: string }[]) => some.map(({ id }) => id).toSorted();

async function play(seed: bigint, location: string, seen: Set<string>): Promise<void> {
  const random = new Random(seed);
  const pick = <T>(all: readonly T[]): T => all[random.below(all.length)] ?? assert.fail();
  const world = await new World(location).open({ ...SHOP, blog_db: 'blog' });
  const images = [world.image()];
  const stepClock = (): void => void (world.nowMs += pick([-48, -1, 1, 48]) * HOUR_MS);
  const accidents = [
    () => assert.fail('the node has crashed'),
    () => void world.elect(),
    () => void images.push(world.image()),
    stepClock,
  ];
  const backUp = async (): Promise<void> => {
    world.meanwhile = () => (random.below(8) === 0 ? pick(accidents)() : undefined);
    world.isLeaderOld = random.below(6) === 0;
    await world.backUp(...pick([Object.keys(SHOP), ['blog_db']]));
  };
  const undecided = () => world.foreign.filter(({ id }) => !world.decided.has(id));
  const carryOn = async (): Promise<void> => {
    await surveyTargets(world.term, world.signal);
    for (const { id } of undecided()) world.decided.add(id);
    await resume(world.term, world.signal);
  };
  const take = async (): Promise<void> => {
    const unknown = (await world.list()).filter(({ isUnknown }) => isUnknown);
    if (unknown.length === 0) return;
    const backup = pick(unknown);
    await world.restore(backup);
    for (const { id, name } of unknown) if (name === backup.name) world.decided.add(id);
    seen.add('taken');
  };
  const check = async (): Promise<void> => {
    await surveyTargets(world.term, world.signal);
    assert.equal(world.problems.length, Math.min(1, undecided().length), 'the problem');
    const listed = await world.list();
    assert.deepEqual(idsOf(listed.filter((each) => each.isUnknown)), idsOf(undecided()));
    assert.deepEqual(idsOf(listed.filter((each) => each.isOfOtherCluster)), idsOf(world.foreign));
    seen.add(world.problems.length > 0 ? 'problem' : 'no problem');
  };
  const rewind = (): void => world.boot(pick(images), random.below(3) === 0);
  // Half of the runs have no rewind, so nothing may be unknown in them.
  const steps: readonly (() => Promise<void> | void)[] = [
    ...Array.from({ length: 8 }, () => backUp),
    ...accidents.slice(1),
    ...(seed % 2n === 0n ? [rewind, rewind, take, carryOn] : []),
    check,
  ];
  for (let step = 0; step < 60; step += 1) {
    await pick(steps)();
    const removed = world.removed.splice(0);
    assert.deepEqual(
      removed.filter((each) => world.isForeign(each)),
      [],
      'it has expired',
    );
    for (const { tags } of removed)
      seen.add(tags.some((tag) => tag.startsWith(START_TAG)) ? 'expired' : 'older one expired');
  }
  await check();
}

test('[BAK77] [BAK78] [BAK79] [BAK80] exactly the backups that a rewind has cut off are unknown, and none of them expires', async () => {
  const seen = new Set<string>();
  const expected = ['expired', 'no problem', 'older one expired', 'problem', 'taken'];
  for (let run = 0n; run < 14n; run += 1n) {
    if (!RUNS_LONG && run >= 4n && seen.size === expected.length) break;
    await using target = await mkdtempDisposable(join(tmpdir(), 'skein-unknown-'));
    const seed = TEST_SEED * 100n + run;
    await play(seed, target.path, seen).catch((cause: unknown) => {
      throw new Error(`run ${run} of seed ${TEST_SEED} has failed`, { cause });
    });
  }
  assert.deepEqual([...seen].toSorted(), expected);
});

test('[BAK77] the record of starts is bounded, and still tells the two histories apart', async () => {
  const world = await new World('').open({});
  const start = (): Promise<string> => recordStart(world.term);
  const own = [await start()];
  const image = world.image();
  const lost = [await start(), await start()];
  world.boot(image);
  const lacks = (tag: string): boolean => world.term.store.view((view) => lacksStart(view, [tag]));
  for (let count = 0; count < 1000; count += 1) own.push(await start());
  assert.deepEqual([own.some(lacks), lost.every(lacks)], [false, true]);
  for (let count = 0; count < 1000; count += 1) own.push(await recordStart(world.elect()));
  assert.equal(own.some(lacks), false);
  const [stored] = world.term.store.view((view) => backupStarts.all(view));
  assert.deepEqual([stored?.value.terms.length, stored?.value.recentIds.length], [500, 100]);
});

const takeCommand = (stack: string, { pauseId }: VolumeBackup): string =>
  `skein backup restore ${stack} --id ${pauseId.slice(0, 8)}`;

test('[BAK79] [BAK80] the unknown-backup problem has the restore and resume commands, also for a stack that is newer than the snapshot, and restoring the point ends it', async () => {
  await using target = await mkdtempDisposable(join(tmpdir(), 'skein-unknown-'));
  const world = await new World(target.path).open({ ...SHOP, copy: '' });
  const image = world.image();
  await world.backUp('shop_db', 'shop_files');
  await world.backUp('shop_db');
  await world.addVolume('blog_db', 'blog');
  await world.backUp('blog_db');
  world.boot(image);
  await surveyTargets(world.term, world.signal);
  const [db, files, later, blog] = await world.list();
  assert(db && files && later && blog);
  const commands = () =>
    world.problems.flatMap(({ reason }) => reason.match(/skein backup restore [^"]+/g) ?? []);
  assert.deepEqual(commands(), [takeCommand('blog', blog)]);
  assert.match(world.problems[0]?.reason ?? '', /Next to decide: shop.*"skein backup resume"$/);

  await world.addVolume('blog_db', 'blog');
  await world.restore(blog);
  await world.restore(db, 'copy');
  assert.deepEqual(commands(), [
    takeCommand('shop', db),
    takeCommand('shop_db --separately', later),
  ]);
  assert.match(world.problems[0]?.reason ?? '', /\(only shop_db\), the newest of these/);
  const tomorrowMs = world.nowMs + 24 * HOUR_MS;
  await world.term.store.update((tx) => {
    const settings = VolumeSettings.create({ backup: { to: 'vault', schedule: '@daily' } });
    updatePolicy(tx, db.name, { settings }, realEnv.newId);
    const due = { schedule: '@daily', dueAt: timestampOf(tomorrowMs) };
    changeBackupState(tx, volumeRecords.get(tx, db.recordId) ?? assert.fail(), () => due);
  });
  for (const backup of [db, files]) await world.restore(backup);
  assert.deepEqual(commands(), []);
  const dueAt = world.term.store.view((view) => backupStateOf(view, db.recordId)?.dueAt);
  assert.ok(dueAt && millisOf(dueAt) < world.nowMs + HOUR_MS);
});

test('[BAK71] a rebuilt cluster owns the backups that are newer than its restored state', async () => {
  await using target = await mkdtempDisposable(join(tmpdir(), 'skein-unknown-'));
  const world = await new World(target.path).open(SHOP);
  const state = world.image();
  await world.backUp('shop_db');
  world.boot(state);
  await world.term.store.update((tx) => holdBackups(tx, 'hold'));
  const marks = (await world.list()).map(({ isOfOtherCluster }) => isOfOtherCluster);
  assert.deepEqual([marks, world.problems], [[false], []]);
  await resume(world.term, world.signal);
  for (let count = 0; count < 2; count += 1) assert.deepEqual(await world.backUp('shop_db'), []);
  assert.deepEqual([idsOf(world.removed), world.problems], [['00000001'], []]);
});

test('[BAK79] a cluster that may not write to the target is not told to resume, but keeps the marks', async () => {
  await using target = await mkdtempDisposable(join(tmpdir(), 'skein-unknown-'));
  const world = await new World(target.path).open(SHOP);
  const image = world.image();
  await world.backUp('shop_db');
  world.boot(image);
  await surveyTargets(world.term, world.signal);
  await world.term.store.update((tx) => holdBackups(tx, 'hold'));
  const marks = (await world.list()).map(({ isUnknown }) => isUnknown);
  assert.deepEqual([marks, world.problems], [[true], []]);
  await resume(world.term, world.signal);
  assert.equal(world.problems.length, 1);
});

const listingOf = (...names: string[]) => ({
  names,
  opened: names.map((name) => volumeRepository(name, idOf(name))).toSorted(),
});

test("[BAK82] a stack's listing opens no repository of another stack's removed volume, and misses none of its own", async () => {
  await using target = await mkdtempDisposable(join(tmpdir(), 'skein-unknown-'));
  const volumes = { shop_old_db: 'shop_old', shop_old_x: 'shop', named: 'shop', lent: 'shop_old' };
  const world = await new World(target.path).open(volumes);
  for (const name of Object.keys(volumes)) await world.backUp(name);
  // The node stores this backup, but does not report it, so no retention reads the repository.
  await world.changeVolume('lent', () => ({ stack: 'shop' }));
  let calls = 0;
  world.meanwhile = () => assert.ok((calls += 1) === 1);
  await world.backUp('lent');
  for (const name of Object.keys(volumes)) await world.removeVolume(name);
  const listing = async (stack: string) => {
    world.opened.length = 0;
    return {
      names: (await world.list(stack)).map(({ name }) => name),
      opened: world.opened.toSorted(),
    };
  };
  assert.deepEqual(await listing('shop'), listingOf('shop_old_x', 'named', 'lent'));
  await surveyTargets(world.elect(), world.signal);
  world.elect();
  assert.deepEqual(await listing('shop'), listingOf('shop_old_x', 'named', 'lent'));
  assert.deepEqual(await listing('shop_old'), listingOf('shop_old_db', 'lent'));
  world.opened.length = 0;
  await surveyTargets(world.term, world.signal);
  assert.deepEqual(world.opened, ['cluster']);
});

test('[BAK83] the point of a removed stack keeps the part of a volume that has stayed', async () => {
  await using target = await mkdtempDisposable(join(tmpdir(), 'skein-unknown-'));
  const world = await new World(target.path).open({ shop_db: 'shop', certs: 'shop' });
  await world.backUp('shop_db', 'certs');
  await world.removeVolume('shop_db');
  await world.changeVolume('certs', () => ({ stack: '' }));
  await world.backUp('certs');
  const points = restorePoints(await world.list('shop'));
  assert.deepEqual(
    points.map(({ backups, isComplete }) => [backups.map(({ name }) => name), isComplete]),
    [[['shop_db', 'certs'], true]],
  );
});
