/** The parts of a companion that need no engine. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { MockEngine } from '../../../../../test/support/mock-engine.ts';
import { engineClient } from '../../../../shared/host/docker/client.ts';
import { CompanionUpdate } from '../../../../shared/wire/gen/companions.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import { silentLog } from '../../../log.ts';
import { EngineTasks } from './engine-tasks.ts';
import { engineInfo, readCredentials } from './engine.ts';
import { openState } from './state.ts';

const { RUNNING, SHUTDOWN, STARTING } = TaskState;

const task = (id: string, state: TaskState, desiredState: TaskState = RUNNING) => ({
  id,
  status: { state },
  desiredState,
  endpoint: { ports: [{ targetPort: 80 }] },
});

test('[CMP3] only healthy tasks are open, and a complete list removes the others', async () => {
  const [open, removed] = [new Set<string>(), new Set<string>()];
  const tasks = new EngineTasks({
    assigned: { update: () => undefined },
    telemetry: { drain: () => Promise.resolve(), remove: (id) => removed.add(id) },
    mesh: {
      open: ({ taskId }) => open.add(taskId),
      close: (id) => open.delete(id),
      revoke: () => undefined,
    },
  });
  const first = [task('a', RUNNING), task('b', RUNNING), task('c', STARTING)];
  tasks.apply(CompanionUpdate.create({ complete: true, tasks: first }));
  assert.deepEqual([...open], ['a', 'b']);
  tasks.apply(CompanionUpdate.create({ tasks: [task('a', RUNNING, SHUTDOWN)] }));
  assert.deepEqual([...open], ['b']);
  tasks.apply(CompanionUpdate.create({ complete: true, tasks: [task('c', RUNNING)] }));
  await nextTurn();
  assert.deepEqual([...open], ['c']);
  assert.deepEqual([...removed], ['a', 'b']);
});

test('[CMP9] the state is kept in one cluster, and deleted in another', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-companion-'));
  const first = await openState(directory.path, 'one', silentLog);
  const logs = join(first.recordsDirectory, 'logs');
  mkdirSync(logs);
  assert.deepEqual(await openState(directory.path, 'one', silentLog), first);
  assert.ok(existsSync(logs));
  assert.notDeepEqual((await openState(directory.path, 'two', silentLog)).key, first.key);
  assert.ok(!existsSync(logs));
});

test('[CMP2] an engine without a swarm has no identity, and an encrypted key is explained', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-companion-'));
  assert.equal(await readCredentials(directory.path), undefined);
  const folder = join(directory.path, 'certificates');
  mkdirSync(folder);
  const key =
    '-----BEGIN EC PRIVATE KEY-----\nDEK-Info: AES-256-CBC,00\n\nAAAA\n-----END EC PRIVATE KEY-----\n';
  for (const name of ['root-ca.crt', 'node.crt']) writeFileSync(join(folder, `swarm-${name}`), '');
  writeFileSync(join(folder, 'swarm-node.key'), key);
  await assert.rejects(readCredentials(directory.path), /autolock/);
});

test("a signal ends the wait for an engine's information", async () => {
  const stop = new AbortController();
  await using engine = await MockEngine.start((_, response) => {
    stop.abort();
    response.end('{}');
  });
  const docker = engineClient({ socketPath: engine.socketPath });
  await assert.rejects(engineInfo(docker, stop.signal), { name: 'AbortError' });
});
