import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Code } from '../../../shared/rpc/errors.ts';
import { Encoded } from '../../../shared/rpc/service.ts';
import { Cluster, Extension, Node, Resource, Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { WatchMessage, WatchRequest } from '../../../shared/wire/gen/watch.ts';
import { REAL_TURNS } from '../../base/kit/turns.ts';
import { open, secret, turn } from '../../cluster/store/testing/store-kit.ts';
import { ENTRIES_MAX } from './filter.ts';
import { STREAMS_MAX, WatchService } from './service.ts';

const ALL = 7;
const all = (kind: string, ...selectors: [string, unknown][]) => ({
  kind,
  action: ALL,
  filters: selectors.map(([by, value]) => ({ by: { case: by, value } })),
});
const ACTIONS: Record<number, string> = { 1: '+', 2: '~', 4: '-' };
const summary = ({ events }: WatchMessage): string =>
  events.map(({ action, object }) => `${ACTIONS[action]}${object?.object?.value.id}`).join(' ');

function setUp(t: TestContext, bufferBytes?: number) {
  const { store } = open();
  const state = { subscribers: 0, lostAccess: false, catchUp: async () => {} };
  const timers = new Set<() => void>();
  const service = new WatchService({
    store: {
      get appliedIndex() {
        return store.appliedIndex;
      },
      get restoredIndex() {
        return store.restoredIndex;
      },
      watch(listener) {
        const stop = store.watch(listener);
        state.subscribers += 1;
        return () => ((state.subscribers -= 1), stop());
      },
    },
    turns: { ...REAL_TURNS, after: (_ms, run) => (timers.add(run), () => timers.delete(run)) },
    catchUp: () => state.catchUp(),
    hasLostAccess: () => state.lostAccess,
    bufferBytes,
  });
  t.after(() => service.stop());

  function watch(request: object, { once = false, room = async () => {} } = {}) {
    const messages: WatchMessage[] = [];
    const cancel = new AbortController();
    let isOver = false;
    const ended = service.watch(
      WatchRequest.create(request),
      { nodeId: 'caller' },
      {
        signal: cancel.signal,
        header: () => (once ? ['true'] : []),
        write: (message) => {
          messages.push(message instanceof Encoded ? WatchMessage.decode(message.bytes) : message);
          return room();
        },
      },
    );
    const settled = ended.catch(() => undefined).then(() => (isOver = true));
    /** Waits for the message with this version, and returns all after the first. */
    const through = async (version = store.appliedIndex): Promise<WatchMessage[]> => {
      const has = () => messages.some((message) => message.version?.index === version);
      const isWaiting = () => !has() && !isOver;
      while (isWaiting()) await turn();
      if (!has()) await ended;
      return messages.slice(1);
    };
    return { messages, ended, through, close: () => (cancel.abort(), settled) };
  }
  const create = (id: string, bytes = 0) =>
    store.update((tx) => tx.secrets.create(secret(id, id, bytes)));
  return { store, service, state, timers, watch, create };
}

test('[WAT1] a reader gets each later commit once, in order, with its version', async (t) => {
  const { store, watch, create } = setUp(t);
  await create('before');
  const plain = watch({ entries: [all('secret'), all('task')] });
  const withOld = watch({ entries: [all('task')], includeOldObject: true });
  const start = store.appliedIndex;
  await store.update((tx) => {
    tx.secrets.create(secret('a'));
    tx.tasks.create(Task.create({ id: 't', serviceId: 's', slot: 2 }));
  });
  await store.update((tx) => tx.tasks.patch('t', { state: TaskState.RUNNING }));
  const stored = store.view((view) => view.tasks.get('t')?.toTask());
  await store.update((tx) => tx.tasks.remove('t'));
  const messages = await plain.through();
  assert.deepEqual(plain.messages[0], { events: [], version: { index: start } });
  assert.deepEqual(messages.map(summary), ['+a +t', '~t', '-t']);
  assert.deepEqual(
    messages.map(({ version }) => version?.index),
    [start + 1, start + 2, start + 3],
  );
  assert.deepEqual(messages[1]!.events[0]!.object?.object?.value, stored);
  assert.equal(messages[1]!.events[0]!.oldObject, undefined);
  const update = (await withOld.through())[1]!.events[0]!;
  assert.partialDeepStrictEqual(update.oldObject?.object?.value, {
    status: { state: TaskState.NEW },
  });
});

test('[WAT2] selectors choose objects', async (t) => {
  const { store, watch, create } = setUp(t);
  const cases = [
    [all('task', ['serviceId', 'web']), '+t1 +t2'],
    [all('task', ['serviceId', 'web'], ['nodeId', 'n1']), '+t1'],
    [all('task', ['slot', { serviceId: 'db', slot: 1 }]), '+u3'],
    [all('task', ['desiredState', TaskState.RUNNING]), '+t2'],
    [all('task', ['idPrefix', 't']), '+t1 +t2'],
    [all('task', ['namePrefix', 'na']), '+u3'],
    [all('task', ['name', 'Named']), ''],
    [all('task', ['custom', { index: 'zone', value: 'east' }]), '+u3'],
    [all('task', ['customPrefix', { index: 'zone', value: 'w' }]), ''],
    [{ ...all('task'), action: 6 }, ''],
    [all('node', ['role', 1]), '+n1'],
    [all('node', ['name', 'host2'], ['serviceId', 'ignored']), '+n2'],
    [all('widget'), '+r1'],
    [all('resource'), ''],
  ];
  const readers = cases.map(([entry]) => watch({ entries: [entry, all('secret')] }));
  await store.update((tx) => {
    const annotations = { name: 'named', indices: [{ key: 'zone', val: 'east' }] };
    tx.tasks.create(Task.create({ id: 't1', serviceId: 'web', slot: 1, nodeId: 'n1' }));
    tx.tasks.create(
      Task.create({ id: 't2', serviceId: 'web', slot: 2, desiredState: TaskState.RUNNING }),
    );
    tx.tasks.create(Task.create({ id: 'u3', serviceId: 'db', slot: 1, annotations }));
    tx.nodes.create(Node.create({ id: 'n1', role: 1 }));
    tx.nodes.create(Node.create({ id: 'n2', description: { hostname: 'host2' } }));
    tx.extensions.create(Extension.create({ id: 'e', annotations: { name: 'widget' } }));
    tx.resources.create(Resource.create({ id: 'r1', kind: 'widget', annotations: { name: 'r' } }));
  });
  await create('end');
  for (const [at, reader] of readers.entries()) {
    const seen = (await reader.through()).slice(0, -1).map(summary).join(' ');
    assert.equal(seen, cases[at]![1], JSON.stringify(cases[at]![0]));
  }
});

test('[WAT2] invalid and oversized requests are refused', async (t) => {
  const { watch, state } = setUp(t);
  for (const [entries, message] of [
    [[all('')], 'no kind of object specified'],
    [[{ kind: 'task', action: 8 }], 'unrecognized action'],
    [[all('task', ['id', 'a'], ['idPrefix', 'a'])], 'conflicting filters specified'],
    [Array(ENTRIES_MAX + 1).fill(all('task')), /the limit is 1000/],
  ]) {
    await assert.rejects(watch({ entries }).ended, { code: Code.INVALID_ARGUMENT, message });
  }
  assert.equal(state.subscribers, 0);
  const streams = Array.from({ length: STREAMS_MAX }, () => watch({}));
  await assert.rejects(watch({}).ended, { code: Code.RESOURCE_EXHAUSTED, message: /256/ });
  await streams[0]!.close();
  assert.deepEqual(await watch({}).through(), []);
});

test('[WAT3] [WAT6] a reader resumes within the window, and lists again after it', async (t) => {
  const { store, watch, create, state, timers } = setUp(t);
  const entries = [all('secret')];
  assert.equal(state.subscribers, 0);
  const first = watch({ entries });
  await create('a');
  const resumeFrom = (await first.through())[0]!.version;
  await first.close();
  await create('b');
  await create('c');
  const second = watch({ entries, resumeFrom });
  assert.deepEqual((await second.through()).map(summary), ['+b', '+c']);
  await second.close();
  assert.equal(timers.size, 1);
  for (const run of timers) run();
  assert.equal(state.subscribers, 0);
  await assert.rejects(watch({ entries, resumeFrom }).ended, {
    code: Code.OUT_OF_RANGE,
    message: /cannot resume from version 1.*list the objects again/,
  });
  assert.deepEqual(await watch({ resumeFrom: { index: store.appliedIndex } }).through(), []);
});

test('[WAT3] a manager that is behind catches up; a version of the future is refused', async (t) => {
  const { watch, create, state } = setUp(t);
  const entries = [all('secret')];
  await assert.rejects(watch({ entries, resumeFrom: { index: 9 } }).ended, {
    code: Code.OUT_OF_RANGE,
  });
  state.catchUp = async () => {
    await create('seen-elsewhere');
    await create('new');
  };
  const reader = watch({ entries, resumeFrom: { index: 1 } });
  assert.deepEqual((await reader.through(2)).map(summary), ['+new']);
});

test('[WAT3] a snapshot hides the commits before it, so readers list again', async (t) => {
  const { store, watch } = setUp(t);
  const ahead = open().store;
  await ahead.update((tx) => tx.secrets.create(secret('a')));
  const reader = watch({ entries: [all('secret')] });
  await store.restore(10, await Array.fromAsync(ahead.snapshot()));
  await assert.rejects(reader.ended, { code: Code.OUT_OF_RANGE });
  await assert.rejects(watch({ resumeFrom: { index: 5 } }).ended, { code: Code.OUT_OF_RANGE });
  assert.deepEqual(await watch({ resumeFrom: { index: 10 } }).through(), []);
});

test('[WAT4] a slow reader is told to list again, while a fast one gets everything', async (t) => {
  const { watch, create } = setUp(t, 4000);
  const room = Promise.withResolvers<void>();
  const slow = watch({ entries: [all('secret')] }, { room: () => room.promise });
  const fast = watch({ entries: [all('secret')] });
  for (let n = 0; n < 50; n += 1) {
    await create(`s${n}`);
    assert.equal((await fast.through()).length, n + 1);
  }
  room.resolve();
  await assert.rejects(slow.ended, { code: Code.OUT_OF_RANGE, message: /fell behind.*list/ });
  assert.equal(slow.messages.length, 1);
});

test('[WAT5] no key and no secret data leaves the manager', async (t) => {
  const { store, watch } = setUp(t);
  const reader = watch({ entries: [all('secret'), all('cluster')], includeOldObject: true });
  const key = Buffer.from('private-material');
  await store.update((tx) => {
    tx.secrets.create({ ...secret('a'), spec: { ...secret('a').spec, data: key } });
    tx.secrets.create({ ...secret('hidden'), internal: true });
    tx.clusters.create(
      Cluster.create({
        id: 'c',
        spec: { caConfig: { signingCaKey: key } },
        rootCa: { caKey: key, rootRotation: { caKey: key } },
        unlockKeys: [{ key }],
        networkBootstrapKeys: [{ key }],
      }),
    );
  });
  await store.update((tx) => {
    tx.secrets.update(tx.secrets.get('a')!);
    tx.clusters.update(tx.clusters.get('c')!);
  });
  const messages = await reader.through();
  assert.deepEqual(messages.map(summary), ['+a +c', '~a ~c']);
  assert.ok(messages[1]!.events.every(({ oldObject }) => oldObject !== undefined));
  for (const message of messages)
    assert.ok(!Buffer.from(WatchMessage.encode(message)).includes(key));
});

test('[WAT5] the stream of a former manager ends before its next event', async (t) => {
  const { watch, create, state } = setUp(t);
  const reader = watch({ entries: [all('secret')] });
  state.lostAccess = true;
  await create('a');
  await assert.rejects(reader.ended, { code: Code.PERMISSION_DENIED });
  assert.equal(reader.messages.length, 1);
});

test('[WAT6] a watch for one change ends after it and leaves nothing recording', async (t) => {
  const { watch, create, state, timers } = setUp(t);
  const reader = watch({ entries: [all('secret', ['id', 'b'])] }, { once: true });
  for (const id of ['a', 'b', 'c']) await create(id);
  await reader.ended;
  assert.deepEqual(reader.messages.map(summary), ['', '+b']);
  assert.deepEqual([state.subscribers, timers.size], [0, 0]);
});

test('[WAT7] a large commit is split, and only its last message has the version', async (t) => {
  const { store, watch } = setUp(t);
  const reader = watch({ entries: [all('task')], includeOldObject: true });
  const ids = Array.from({ length: 10 }, (_, n) => `t${n}`);
  const annotations = { labels: { big: 'x'.repeat(90_000) } };
  await store.update((tx) =>
    ids.forEach((id) => tx.tasks.create(Task.create({ id, annotations }))),
  );
  await store.update((tx) => ids.forEach((id) => tx.tasks.patch(id, { nodeId: 'n' })));
  const [, ...parts] = await reader.through();
  assert.deepEqual(
    parts.map(({ version }) => version?.index),
    [undefined, store.appliedIndex],
  );
  assert.equal(parts.map(summary).join(' '), ids.map((id) => `~${id}`).join(' '));
});

test('a manager that stops ends its streams and accepts no more', async (t) => {
  const { service, watch, state } = setUp(t);
  const reader = watch({});
  await reader.through();
  service.stop();
  await assert.rejects(reader.ended, { code: Code.UNAVAILABLE });
  await assert.rejects(watch({}).ended, { code: Code.UNAVAILABLE });
  assert.equal(state.subscribers, 0);
});
