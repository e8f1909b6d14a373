import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { HistoryEvent } from '../../../../shared/wire/gen/events.ts';
import { Node, Task } from '../../../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { requestsFrom } from '../../../cluster/rpc/service.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import { eventLine } from '../../../cli/present/events.ts';
import { silentLog } from '../../../log.ts';
import { newDataKey } from '../../../cluster/raft/log/cipher.ts';
import { open } from '../../../cluster/store/testing/store-kit.ts';
import { History } from './history.ts';

const CALLER = {
  nodeId: 'm',
  organization: '',
  roles: [],
  remoteAddress: '',
  local: true,
  forwardedBy: undefined,
};

async function bench() {
  const directory = await mkdtempDisposable(join(tmpdir(), 'skein-history-'));
  const store = open().store;
  const history = new History({
    files: { directory: directory.path, key: newDataKey() },
    store,
    nodeId: 'm',
    isNewCluster: true,
    nowMs: () => Date.now(),
    hasLostAccess: () => false,
    others: () => [],
    connect: () => assert.fail(),
    nameOf: (id) => `host-${id}`,
    log: silentLog,
  });
  await history.open();
  history.start();
  const serviceAnnotations = { name: 'web' };
  await store.update((tx) => {
    for (const slot of [1, 2, 3]) {
      tx.tasks.create(
        Task.create({ id: `t${slot}`, slot, serviceId: 's', nodeId: 'n', serviceAnnotations }),
      );
    }
  });
  return {
    store,
    history,
    async lines(): Promise<readonly string[]> {
      const events: HistoryEvent[] = [];
      const write = (response: { events: HistoryEvent[] }) => void events.push(...response.events);
      const { signal } = new AbortController();
      await history.implementation.methods[0]?.handler(
        { follow: false, service: '', stack: '' },
        CALLER,
        { signal, write },
      );
      return events.map((event) =>
        eventLine(event)
          .replace(/^\S+ +/, '')
          .replaceAll(/ +/g, ' '),
      );
    },
    async [Symbol.asyncDispose]() {
      await history.close();
      await directory.remove();
    },
  };
}

test('[EVT6] task changes are summed, and failures stand alone', async () => {
  await using manager = await bench();
  const { status } = Task.create({
    status: {
      state: TaskState.FAILED,
      err: 'oops\n\u001B[2J',
      runtimeStatus: { case: 'container', value: { exitCode: 3 } },
    },
  });
  await manager.store.update((tx) => tx.tasks.patch('t1', { state: TaskState.PREPARING }));
  await manager.store.update((tx) => {
    for (const id of ['t1', 't2']) tx.tasks.patch(id, { state: TaskState.RUNNING });
    tx.tasks.patch('t3', { status });
  });
  assert.deepEqual(await manager.lines(), [
    'task update web created=3',
    String.raw`task failed web.3 node=host-n exitCode=3 error="oops\n\u001b[2J"`,
    'task update web running=2',
  ]);
});

test('an event from before a node reported its hostname shows that hostname', async () => {
  await using manager = await bench();
  await manager.store.update((tx) => tx.nodes.create(Node.create({ id: 'n' })));
  assert.equal((await manager.lines()).at(-1), 'node create host-n');
});

test('[EVT9] catching up from a snapshot is a gap', async () => {
  await using manager = await bench();
  await manager.store.restore(100, []);
  assert.deepEqual((await manager.lines()).slice(1), [
    'gap earlier events may be missing: this manager caught up from a snapshot',
  ]);
});

const handler = (requests: unknown) => Array.fromAsync(Object(requests));

test('[EVT11] an exec is recorded with its task and command', async () => {
  await using manager = await bench();
  const method = {
    ...SERVICES.Health.Check,
    path: '/skein.v1.TaskAccess/Exec',
    access: 'exec',
  } as const;
  const [watched] = manager.history.requests.watch({
    service: 'Health',
    methods: [{ method, handler }],
  }).methods;
  const start = { taskId: 't2', command: ['sh', '-c', 'echo hi'], env: ['A=private'] };
  const requests = [{ start }, { data: 'x' }];
  const input = requestsFrom(async function* () {
    for (const message of requests) yield { message, bytes: new Uint8Array() };
  });
  const received = await watched?.handler(input, { ...CALLER, token: 'ana' }, {});
  assert.deepEqual(received, requests);
  const lines = await manager.lines();
  assert.deepEqual(
    lines.filter((line) => line.includes('exec')),
    ['task exec web.2 command=[sh -c "echo hi"] by token ana'],
  );
});
