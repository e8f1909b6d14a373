import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { timestampOf } from '../../../shared/model/time.ts';
import { Code } from '../../../shared/rpc/errors.ts';
import { ListEventsRequest, type ListEventsResponse } from '../../../shared/wire/gen/events.ts';
import { Node, Secret, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import type { Change, Commit } from '../../cluster/store/transaction.ts';
import { turn } from '../../cluster/store/testing/store-kit.ts';
import { EVENT_LIMITS, EventsService } from './service.ts';

const NOW_MS = 9_000_000;
const EVERYTHING = { since: timestampOf(0) };

const secret = (name: string, atMs = 1000, internal = false): Change => ({
  kind: 'secret',
  action: 'create',
  object: Secret.create({
    id: `id-${name}`,
    meta: { updatedAt: timestampOf(atMs) },
    spec: { annotations: { name }, data: Buffer.from('hunter2') },
    internal,
  }),
});

function setUp(t: TestContext) {
  const state = { lostAccess: false, listener: undefined as ((c: Commit) => void) | undefined };
  const service = new EventsService({
    store: {
      watch: (listener) => ((state.listener = listener), () => (state.listener = undefined)),
    },
    nowMs: () => NOW_MS,
    hasLostAccess: () => state.lostAccess,
  });
  service.start();
  t.after(() => service.stop());
  function list(request: object, room = async () => {}) {
    const messages: ListEventsResponse[] = [];
    const sink = {
      signal: new AbortController().signal,
      write: (message: ListEventsResponse) => (messages.push(message), room()),
    };
    const ended = service.list(ListEventsRequest.create(request), { nodeId: 'n' }, sink);
    ended.catch(() => undefined);
    const events = () => messages.flatMap((message) => message.events);
    return { ended, messages, events, names: () => events().map((e) => e.attributes['name']) };
  }
  // oxlint-disable-next-line typescript/no-explicit-any -- a task's change is never read, so it needs no row
  const commit = (changes: readonly any[]) => state.listener?.({ index: 1, changes });
  return { service, state, list, commit };
}

test('[EVT1] a change is one event with a name; tasks and internal secrets have none', async (t) => {
  const { list, commit } = setUp(t);
  commit([
    secret('db'),
    secret('hidden', 1000, true),
    { kind: 'task', action: 'create', object: Task.create() },
    { ...secret('db'), action: 'remove' },
  ]);
  const reader = list(EVERYTHING);
  await reader.ended;
  const common = { kind: 'secret', objectId: 'id-db', attributes: { name: 'db' } };
  assert.deepEqual(reader.events(), [
    { ...common, action: 'create', time: timestampOf(1000) },
    { ...common, action: 'remove', time: timestampOf(NOW_MS) },
  ]);
});

const web = (image: string, replicas: number, state?: UpdateStatusUpdateState) =>
  Service.create({
    spec: {
      annotations: { name: 'web' },
      task: { runtime: { case: 'container', value: { image } } },
      mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
    },
    ...(state === undefined ? {} : { updateStatus: { state } }),
  });
const node = (availability: NodeSpecAvailability) =>
  Node.create({ description: { hostname: 'n1' }, spec: { availability } });
const update = (kind: string, old: object, object: object) => ({
  kind,
  action: 'update',
  old,
  object,
});

test('[EVT2] an update reports the values that changed', async (t) => {
  const { list, commit } = setUp(t);
  commit([
    update('service', web('a', 1), web('b', 1)),
    update('service', web('b', 1), web('b', 3, UpdateStatusUpdateState.ROLLBACK_STARTED)),
    update('node', node(NodeSpecAvailability.ACTIVE), node(NodeSpecAvailability.DRAIN)),
  ]);
  const reader = list(EVERYTHING);
  await reader.ended;
  assert.deepEqual(
    reader.events().map(({ attributes }) => attributes),
    [
      { name: 'web', 'image.old': 'a', 'image.new': 'b' },
      {
        name: 'web',
        'replicas.old': '1',
        'replicas.new': '3',
        'updatestate.new': 'rollback_started',
      },
      { name: 'n1', 'availability.old': 'active', 'availability.new': 'drain' },
    ],
  );
});

test('[EVT3] the past since a time comes first, then each new event once', async (t) => {
  const { list, commit } = setUp(t);
  commit([secret('old', 999), secret('recent', 1000)]);
  const room = Promise.withResolvers<void>();
  const slow = list({ since: timestampOf(1000), follow: true }, () => room.promise);
  const onlyNew = list({ follow: true });
  commit([secret('a')]);
  room.resolve();
  await turn();
  commit([secret('b')]);
  await turn();
  assert.deepEqual(slow.names(), ['recent', 'a', 'b']);
  assert.deepEqual(
    slow.messages.map(({ endOfPast }) => endOfPast),
    [true, false, false],
  );
  assert.deepEqual(onlyNew.names(), ['a', 'b']);
});

test('[EVT4] the newest events are kept, and a reader that falls behind them gets an error', async (t) => {
  const { list, commit } = setUp(t);
  const room = Promise.withResolvers<void>();
  const stalled = list({ follow: true }, () => room.promise);
  const names = Array.from({ length: EVENT_LIMITS.kept + 2 }, (_, i) => `s${i}`);
  commit(names.map((name) => secret(name)));
  room.resolve();
  await assert.rejects(stalled.ended, { code: Code.OUT_OF_RANGE });
  assert.deepEqual(stalled.names(), []);
  const reader = list(EVERYTHING);
  await reader.ended;
  assert.deepEqual(reader.names(), names.slice(2));
  assert.equal(
    reader.messages.findIndex(({ endOfPast }) => endOfPast),
    reader.messages.length - 1,
  );
});

test('[EVT5] streams are limited, and end with the manager or the access to it', async (t) => {
  const { service, state, list, commit } = setUp(t);
  const demoted = list({ follow: true });
  state.lostAccess = true;
  commit([secret('a')]);
  await assert.rejects(demoted.ended, { code: Code.PERMISSION_DENIED });
  assert.deepEqual(demoted.names(), []);

  const readers = Array.from({ length: EVENT_LIMITS.streams }, () => list({ follow: true }));
  await assert.rejects(list({}).ended, { code: Code.RESOURCE_EXHAUSTED });
  service.stop();
  for (const { ended } of [...readers, list({})])
    await assert.rejects(ended, { code: Code.UNAVAILABLE });
  assert.equal(state.listener, undefined);
});
