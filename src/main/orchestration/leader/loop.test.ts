import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import {
  type Controller,
  type Job,
  type JobTerm,
  type Reconciliation,
  resultOf,
} from '../../cluster/store/controller.ts';
import { LeaderLab } from './testing/lab.ts';

const service = (id: string): Service =>
  Service.create({ id, spec: { annotations: { name: id } } });

const addService = (lab: LeaderLab, id: string): Promise<void> =>
  lab.write((tx) => tx.services.create(service(id)));

/** Marks services by id, and looks at them as told. */
const ofServices = (reconcile: (key: string) => Reconciliation): Controller => ({
  name: 'test',
  onChanges(changes, enqueue) {
    for (const { kind, object } of changes) if (kind === 'service') enqueue(object.id);
  },
  reconcile,
});

/** Notes each look, which does nothing else. */
const noting = (reconciled: string[]): Controller =>
  ofServices(function* reconcile(key) {
    yield undefined;
    reconciled.push(key);
    return undefined;
  });

test('[LEAD1] a new leader hears all that is stored before it looks, and what commits meanwhile', async () => {
  const lab = new LeaderLab();
  await lab.write((tx) => {
    tx.nodes.create(Node.create({ id: 'node' }));
    for (let i = 0; i < 1000; i += 1) tx.tasks.create(Task.create({ id: `task${i}` }));
  });
  await addService(lab, 'old');
  const observed: string[] = [];
  let seenAtFirstReconcile = 0;
  lab.lead(() => [
    {
      name: 'test',
      onChanges(changes, enqueue) {
        for (const { kind, action, object } of changes) {
          observed.push(`${action} ${kind} ${object.id}`);
          enqueue(kind);
        }
      },
      *reconcile() {
        seenAtFirstReconcile ||= observed.length;
        yield undefined;
        return undefined;
      },
    },
  ]);
  const meanwhile = addService(lab, 'new');
  await lab.pass(100);
  await meanwhile;
  assert.ok(seenAtFirstReconcile >= 1002);
  const tasks = Array.from({ length: 1000 }, (_, i) => `create task task${i}`);
  const objects = ['create node node', 'create service old', 'create service new'];
  assert.deepEqual(new Set(observed), new Set([...objects, ...tasks]));
  assert.deepEqual(
    observed.filter((line) => line.includes('task')),
    tasks,
  );
});

test('[LEAD21] a controller receives tasks only while it asks for them', async () => {
  const lab = new LeaderLab();
  const addTask = (id: string): Promise<void> =>
    lab.write((tx) => tx.tasks.create(Task.create({ id })));
  await addTask('stored');
  const received: string[] = [];
  lab.lead(() => [
    {
      ...noting([]),
      get ignoresTasks() {
        return !received.includes('web');
      },
      onChanges: (changes) => received.push(...changes.map(({ object }) => object.id)),
    },
  ]);
  await lab.pass(100);
  await addTask('before');
  await addService(lab, 'web');
  await addTask('after');
  assert.deepEqual(received, ['web', 'after']);
});

test('[LEAD2] a key is looked at after each mark, and by one look at a time', async () => {
  const lab = new LeaderLab();
  const reconciled: string[] = [];
  let open = 0;
  lab.lead(() => [
    ofServices(function* reconcile(key) {
      const name = lab.store.head((view) => view.services.get(key)?.spec.annotations.name ?? '');
      open += 1;
      assert.equal(open, 1);
      const moment = (): Promise<void> => new Promise((done) => void lab.time.after(0, done));
      for (let i = 0; i < 3; i += 1) yield moment();
      open -= 1;
      reconciled.push(name);
      return undefined;
    }),
  ]);
  await addService(lab, 'web');
  for (let i = 0; i < 50; i += 1) {
    void lab.store.update((tx) => {
      const stored = tx.services.get('web') ?? service('web');
      const annotations = { ...stored.spec.annotations, name: `web${i}` };
      tx.services.update({ ...stored, spec: { ...stored.spec, annotations } });
    });
  }
  await lab.pass(100);
  assert.equal(reconciled.at(-1), 'web49');
  assert.ok(reconciled.length < 50, 'marks merge');
});

test('[LEAD3] a busy controller holds up no other, and runs at most 16 reconciliations at a time', async () => {
  const lab = new LeaderLab();
  for (let i = 0; i < 40; i += 1) await addService(lab, `s${i}`);
  let open = 0;
  let openMax = 0;
  const reconciled: string[] = [];
  const busy = ofServices(function* reconcile() {
    open += 1;
    openMax = Math.max(openMax, open);
    for (let i = 0; i < 1000; i += 1) yield undefined;
    open -= 1;
    return undefined;
  });
  lab.lead(() => [busy, noting(reconciled)]);
  for (let i = 0; reconciled.length < 40; i += 1) {
    assert.ok(i < 1000, 'the other controller waits');
    await lab.pass(0.1);
  }
  assert.equal(openMax, 16);
  await lab.pass(10_000);
  assert.equal(open, 0);
});

test('[LEAD4] a write runs on the head that its look has just read', async () => {
  const lab = new LeaderLab(3n);
  for (let i = 0; i < 20; i += 1) await addService(lab, `s${i}`);
  const count = (): number => lab.store.head((view) => view.nodes.size);
  const counting = ofServices(function* reconcile() {
    for (let i = 0; i < 10; i += 1) {
      const before = count();
      yield (tx) => {
        assert.equal(tx.nodes.size, before);
        tx.nodes.create(Node.create({ id: lab.env.newId() }));
      };
      yield undefined;
    }
    return undefined;
  });
  lab.lead(() => [counting, counting]);
  await lab.pass(1000);
  assert.equal(count(), 400);
  assert.deepEqual(lab.warnings, []);
});

test('[LEAD5] no look goes on while too much is uncommitted', async () => {
  const lab = new LeaderLab(1n, true);
  void addService(lab, 'web');
  await lab.pass(1);
  lab.raft.commitAll();
  let written = 0;
  const writing = ofServices(function* reconcile() {
    for (; written < 1000; written += 1) {
      yield (tx) => tx.nodes.create(Node.create({ id: lab.env.newId() }));
    }
    return undefined;
  });
  lab.lead(() => [writing]);
  await lab.pass(1000);
  assert.ok(written >= 99 && written <= 100, `${written} were written`);
  for (let i = 0; i < 20; i += 1) {
    lab.raft.commitAll();
    await lab.pass(1);
  }
  assert.equal(
    lab.store.head((view) => view.nodes.size),
    1000,
  );
});

test('[LEAD6] what fails is tried again after a pause that grows, and holds up nobody', async () => {
  const lab = new LeaderLab();
  const tries: number[] = [];
  const reconciled: string[] = [];
  const failing = ofServices(function* reconcile(key) {
    if (key !== 'bad') {
      reconciled.push(key);
      return undefined;
    }
    tries.push(lab.env.nowMs());
    if (tries.length % 3 === 0) yield Promise.reject(new Error('a promise'));
    if (tries.length % 3 === 1) throw new Error('a look');
    // A node that is there already: the store refuses the write.
    for (;;) yield (tx) => tx.nodes.create(Node.create({ id: 'taken' }));
  });
  await lab.write((tx) => tx.nodes.create(Node.create({ id: 'taken' })));
  await addService(lab, 'bad');
  await addService(lab, 'good');
  lab.lead(() => [failing]);
  await lab.pass(60_000);
  assert.deepEqual(reconciled, ['good']);
  const pauses = tries.slice(1).map((at, i) => at - (tries[i] ?? 0));
  const wanted = [100, 200, 400, 800, 1600, 3200, 6400, 10_000, 10_000, 10_000, 10_000];
  assert.equal(pauses.length, wanted.length);
  for (const [i, pause] of pauses.entries()) {
    assert.ok(Math.abs(pause - (wanted[i] ?? 0)) <= 2, `pause ${i} took ${pause}`);
  }
  assert.equal(lab.warnings.length, tries.length);
});

test('[LEAD12] keys that go together are one look; one that fails is looked at alone', async () => {
  const lab = new LeaderLab();
  for (const id of ['a1', 'a2', 'b1', 'c1', 'c2', 'c3']) await addService(lab, id);
  const reconciled: string[] = [];
  let failures = 0;
  lab.lead(() => [
    {
      ...ofServices(function* reconcile() {
        yield undefined;
        return undefined;
      }),
      canBatch: (key, other) => key[0] === other[0],
      *reconcile(key, enqueue, more) {
        const keys = [key, ...more];
        reconciled.push(keys.join(' '));
        yield undefined;
        if (keys.includes('c2') && failures < 2) {
          failures += 1;
          throw new Error('c2 is bad');
        }
        for (const each of keys) if (each === 'c3') enqueue(each, lab.env.nowMs() + 60_000);
        return undefined;
      },
    },
  ]);
  await lab.pass(10);
  assert.deepEqual(reconciled.splice(0), ['a1 a2', 'b1', 'c1 c2 c3']);
  await lab.pass(1000);
  assert.deepEqual(reconciled.splice(0), ['c1', 'c2', 'c3', 'c2']);
  await lab.pass(60_000);
  assert.deepEqual(reconciled, ['c3']);
});

test('[LEAD7] a look says when to look again, however long that is; a mark comes before it', async () => {
  const lab = new LeaderLab();
  const dayMs = 24 * 3600 * 1000;
  const startMs = lab.env.nowMs();
  const days: number[] = [];
  await addService(lab, 'web');
  lab.lead(() => [
    ofServices(function* reconcile() {
      days.push(Math.round((lab.env.nowMs() - startMs) / dayMs));
      yield undefined;
      return lab.env.nowMs() + 3 * dayMs;
    }),
  ]);
  await lab.pass(4 * dayMs);
  assert.deepEqual(days, [0, 3]);
  await lab.write((tx) => tx.services.remove('web'));
  await lab.pass(4 * dayMs);
  assert.deepEqual(days, [0, 3, 4, 7]);
});

test('[LEAD8] with its leadership all that a leader does is over', async () => {
  const lab = new LeaderLab(1n, true);
  void addService(lab, 'web');
  await lab.pass(1);
  lab.raft.commitAll();
  const answer = Promise.withResolvers<void>();
  let ended = 0;
  const writing = ofServices(function* reconcile(key) {
    try {
      yield (tx) => tx.nodes.create(Node.create({ id: lab.env.newId() }));
      if (key === 'web') yield answer.promise;
      assert.fail('the term is over');
    } finally {
      ended += 1;
    }
  });
  lab.lead(() => [writing]);
  await lab.pass(10);
  lab.depose();
  assert.equal(ended, 1);
  answer.resolve();
  await lab.pass(100_000);
  assert.equal(lab.raft.pending.length, 0);
  assert.deepEqual(lab.warnings, []);
  const reconciled: string[] = [];
  lab.lead(() => [noting(reconciled)]);
  await lab.pass(100);
  assert.deepEqual(reconciled, ['web']);
});

test('[LEAD9] a leader whose clock is behind looks at nothing before the newest time stored', async () => {
  const lab = new LeaderLab();
  const writtenMs = lab.env.nowMs();
  await addService(lab, 'web');
  lab.clockErrorMs = -3_600_000;
  let reconciledMs = 0;
  lab.lead(() => [
    ofServices(function* reconcile() {
      reconciledMs = lab.env.nowMs();
      yield undefined;
      return undefined;
    }),
  ]);
  await lab.pass(100);
  assert.ok(reconciledMs >= writtenMs);
  assert.equal(lab.warnings.length, 1);
});

/** Two controllers with ten keys each; gives the order of their steps. */
async function play(seed: bigint): Promise<string> {
  const lab = new LeaderLab(seed);
  const steps: string[] = [];
  for (let i = 0; i < 10; i += 1) await addService(lab, `s${i}`);
  const stepping = (name: string): Controller =>
    ofServices(function* reconcile(key) {
      for (let i = 0; i < 5; i += 1) {
        steps.push(`${name} ${key}`);
        yield undefined;
      }
      return undefined;
    });
  lab.lead(() => [stepping('a'), stepping('b')]);
  await lab.pass(100);
  assert.equal(steps.length, 100);
  return steps.join('\n');
}

test('the same seed gives the same run', async () => {
  assert.equal(await play(1n), await play(1n));
});

test('[LEAD8] a look that ends the term itself ends at its yield', async () => {
  const lab = new LeaderLab();
  await addService(lab, 'a');
  const seen: string[] = [];
  lab.lead(() => [
    ofServices(function* reconcile() {
      try {
        lab.depose();
        yield Promise.reject(new Error('leads no more'));
        seen.push('went on');
      } finally {
        seen.push('ended');
      }
      return undefined;
    }),
  ]);
  await lab.pass(1000);
  assert.deepEqual(seen, ['ended']);
  assert.deepEqual(lab.warnings, []);
});

test('[LEAD11] threads start side by side; one that does not start ends the others', async () => {
  const lab = new LeaderLab();
  const log: string[] = [];
  const { promise, resolve } = Promise.withResolvers<void>();
  const threaded = (name: string, start: () => void | Promise<void>): Controller => ({
    name,
    onChanges: () => undefined,
    reconcile: () => assert.fail('nothing is marked'),
    async open() {
      await start();
      log.push(`+${name}`);
      return { [Symbol.asyncDispose]: async () => void log.push(`-${name}`) };
    },
  });
  // The first is up only once the second is.
  lab.lead(() => [threaded('slow', () => promise), threaded('quick', resolve)]);
  await lab.open();
  assert.deepEqual(log.splice(0).toSorted(), ['+quick', '+slow']);
  await lab.close();
  assert.deepEqual(log.splice(0).toSorted(), ['-quick', '-slow']);
  const broken = threaded('broken', () => assert.fail('it does not start'));
  lab.lead(() => [broken, threaded('other', () => undefined)]);
  await assert.rejects(lab.open(), /does not start/);
  assert.deepEqual(log, ['+other', '-other']);
});

test('[LEAD13] a job that fails or hangs affects no controller, and is aborted and drained', async () => {
  const lab = new LeaderLab();
  const reconciled: string[] = [];
  const seen: unknown[] = [];
  const work = Promise.withResolvers<void>();
  const job = ({ signal }: JobTerm): Job => ({
    name: 'job',
    start: (enqueue) => enqueue('key'),
    onChanges: () => assert.fail('broken'),
    *reconcile() {
      seen.push(yield* resultOf(Promise.resolve('value')));
      try {
        yield* resultOf(Promise.reject(new Error('refused')));
      } catch (error) {
        seen.push(String(error));
      }
      yield work.promise;
      return undefined;
    },
    drain: () => work.promise.then(() => void seen.push(`aborted: ${signal.aborted}`)),
  });
  lab.lead(
    () => [noting(reconciled)],
    (term) => [job(term)],
  );
  await lab.open();
  await addService(lab, 'a');
  await lab.pass(100);
  assert.deepEqual(reconciled, ['a']);
  assert.equal(lab.warnings[0]?.['controller'], 'job');
  const closed = lab.close().then(() => seen.push('closed'));
  await lab.pass(100);
  work.resolve();
  await closed;
  assert.deepEqual(seen, ['value', 'Error: refused', 'aborted: true', 'closed']);
});
