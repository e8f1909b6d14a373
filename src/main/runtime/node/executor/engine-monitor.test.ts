import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../../../test/support/until.ts';
import { errorWithCode } from '../../../../shared/kit/why.ts';
import { engineOutageOf } from '../../../../shared/model/nodes/engine-outage.ts';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import {
  NodeDescription,
  NodeStatusState,
  TaskState,
  TaskStatus,
} from '../../../../shared/wire/gen/types.ts';
import { FakeControllers } from '../../../orchestration/agent/testing/fake-controllers.ts';
import { silentLog } from '../../../log.ts';
import { PROBE_TIMING } from './disk-probe.ts';
import { EngineMonitor, type EngineMonitorOptions } from './engine-monitor.ts';

const DESCRIPTION = NodeDescription.create({
  engine: { engineVersion: '28', labels: { disk: 'ssd' } },
});
const TIMING = { periodMs: 10, timeoutMs: 60_000, graceMs: 600_000 };

/** A monitor, and a stand-in for an engine that is not started yet. */
function bench(
  t: TestContext,
  timing: Partial<EngineMonitorOptions['timing']> = {},
  probe: EngineMonitorOptions['probe'] = {},
) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-monitor-'));
  const socketPath = join(directory, 'docker.sock');
  const state = { hangs: false, infoFails: false, changes: 0 };
  const server = createServer((_, response) => state.hangs || response.end('OK'));
  const controllers = Object.assign(new FakeControllers(), {
    describe: async () => (state.infoFails ? assert.fail('containerd is gone') : DESCRIPTION),
  });
  const monitor = new EngineMonitor({
    socketPath,
    controllers,
    log: silentLog,
    onChange: () => void (state.changes += 1),
    timing: { ...TIMING, ...timing },
    probe,
  });
  t.after(() => {
    monitor.stop();
    server.close();
    rmSync(directory, { recursive: true });
  });
  const { describe } = monitor.controllers;
  const outage = async () => engineOutageOf(await describe());
  return {
    monitor,
    state,
    describe,
    outage,
    start: () => new Promise<void>((resolve) => void server.listen(socketPath, resolve)),
    stop: () => void server.close(),
    up: () => until('the engine is up', 60_000, async () => (await outage()) === undefined),
    lost: () => until('the grace is over', 60_000, async () => (await outage())?.isLost === true),
  };
}

test('[EXC4] a node describes itself without its engine, and keeps what it knew of it', async (t) => {
  const { describe, outage, start, stop, up, state } = bench(t);
  assert.match((await outage())?.reason ?? '', /^no socket at .*docker\.sock$/);
  assert.ok(((await describe()).resources?.nanoCpus ?? 0) > 0);
  await start();
  await up();
  assert.deepEqual(await describe(), DESCRIPTION);
  stop();
  assert.equal((await until('the engine is down', 60_000, outage)).isLost, false);
  const { engine } = await describe();
  assert.deepEqual(engine?.labels, { disk: 'ssd' });
  assert.deepEqual(engine.plugins[0], { type: 'Runtime', name: 'none' }, 'for older leaders');
  assert.equal(state.changes, 3);
});

test('[EXC4] an engine that hangs is down, and lost after the grace period', async (t) => {
  const { outage, start, up, lost, state } = bench(t, { timeoutMs: 500, graceMs: 50 });
  await start();
  await up();
  state.hangs = true;
  await lost();
  assert.match((await outage())?.reason ?? '', /^no response at /);
  state.hangs = false;
  await up();
});

test('[EXC4] an engine that responds to pings but cannot describe itself stays down', async (t) => {
  const { outage, start, up, lost, state } = bench(t, { graceMs: 200 });
  await start();
  await up();
  state.infoFails = true;
  await lost();
  assert.equal((await outage())?.reason, 'containerd is gone');
  state.infoFails = false;
  await up();
});

test('[EXC5] the recovery is announced before the end of a task', async (t) => {
  const { monitor, outage, start, state } = bench(t, { periodMs: 600_000 });
  assert.ok(await outage());
  await start();
  const status = TaskStatus.create({ state: TaskState.FAILED });
  await monitor.beforeReport([{ taskId: 't', status }]);
  assert.equal(state.changes, 2);
  assert.equal(await outage(), undefined);
});

test('[EXC6] a node stays away from a leader that ignores the outage, until the engine is back', async (t) => {
  const { monitor, describe, start, lost, state } = bench(t, { graceMs: 10 });
  await lost();
  const description = await describe();
  const { changes } = state;
  monitor.onNode(Node.create({ description, status: { state: NodeStatusState.DOWN } }));
  monitor.onNode(Node.create({ status: { state: NodeStatusState.READY } }));
  assert.equal(state.changes, changes, 'a leader that understands, and one not yet informed');
  monitor.onNode(Node.create({ description, status: { state: NodeStatusState.READY } }));
  assert.equal(state.changes, changes + 1);
  const next = describe();
  assert.equal(await Promise.race([next, sleep(100, 'waits')]), 'waits');
  await start();
  assert.deepEqual(await next, DESCRIPTION);
});

test('[EXC9] a failed disk is a lost engine from the first description, also for older leaders', async (t) => {
  let error: Error | undefined = errorWithCode('EIO', 'i/o error');
  const write = async () => error && Promise.reject(error);
  const { monitor, describe, outage, start, up } = bench(t, undefined, {
    findRoot: async () => '/docker',
    disk: { write, writeApart: write, progress: () => undefined },
    timing: { ...PROBE_TIMING, periodMs: 10 },
  });
  const reason = 'cannot write to /docker/volumes: i/o error';
  assert.deepEqual(await outage(), { reason, isLost: true, isDisk: true });
  await start();
  assert.ok((await describe()).engine?.plugins.some(({ type }) => type === 'EngineLost'));
  assert.ok(monitor.hasDiskFailed);
  error = undefined;
  await up();
  assert.deepEqual(await describe(), DESCRIPTION);
});
