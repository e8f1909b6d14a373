import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import type { LoggedKill } from '../../../shared/host/oom-kills.ts';
import { OOM_KILLS } from '../../../shared/model/nodes/oom-kills.ts';
import { HOST_SERIES } from '../../../shared/model/monitoring/usage.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState, TaskStatus } from '../../../shared/wire/gen/types.ts';
import { silentLog } from '../../log.ts';
import { OomKills } from './oom-kills.ts';

const TASK = Task.encode(
  Task.create({ serviceId: 'web', spec: { resources: { limits: { memoryBytes: 64 } } } }),
);

const exited = (exitCode: number, reason = ': out of memory'): TaskStatus =>
  TaskStatus.create({
    err: `task: non-zero exit (${exitCode})${reason}`,
    runtimeStatus: { case: 'container', value: { exitCode } },
  });

class Host {
  nowMs = 1;
  bootId = 'first';
  counter = 0;
  hasHostPids = true;
  logged: LoggedKill[] | undefined = [];
  readonly #directory = mkdtempSync(join(tmpdir(), 'skein-oom-'));
  readonly #file = join(this.#directory, 'oom.bin');
  readonly #key = randomBytes(32);
  #kills: OomKills | undefined;

  constructor(t: TestContext) {
    t.after(async () => {
      await this.#kills?.stop();
      rmSync(this.#directory, { recursive: true });
    });
  }

  /** After a clean stop, if the node runs. */
  async start(): Promise<OomKills> {
    await this.#kills?.stop();
    const kills = (this.#kills = new OomKills({
      directory: this.#directory,
      key: this.#key,
      log: silentLog,
      bootId: this.bootId,
      taskOf: () => TASK,
      host: {
        hasHostPids: () => this.hasHostPids,
        loggedKills: () => this.logged,
        oomKillsIn: () => this.counter,
        counterFileOf: () => 'counter',
        nowMs: () => this.nowMs,
      },
    }));
    await this.saved(() => kills.start());
    return kills;
  }

  async saved(change: () => unknown): Promise<void> {
    const read = (): string => (existsSync(this.#file) ? readFileSync(this.#file, 'hex') : '');
    const before = read();
    await change();
    await until('the file is written', 60_000, () => read() !== before);
  }

  /** Leaves the file as it was while the node ran. */
  async crash(): Promise<void> {
    const bytes = readFileSync(this.#file);
    await this.#kills?.stop();
    this.#kills = undefined;
    writeFileSync(this.#file, bytes);
  }
}

test('[OOM3] a kill is noted once, and reported for a day across restarts', async (t) => {
  const host = new Host(t);
  let kills = await host.start();
  const times = () => kills.report().flatMap(({ sinceMs, lastMs }) => [sinceMs, lastMs]);
  kills.onStatus('other', exited(137, ''));
  assert.deepEqual(kills.report(), []);
  kills.onCount('a', 2);
  assert.deepEqual(kills.report(), [{ serviceId: 'web', limitBytes: 64, sinceMs: 1, lastMs: 1 }]);

  host.nowMs = 2;
  kills = await host.start();
  kills.onCount('a', 2);
  kills.onStatus('a', exited(1));
  assert.deepEqual(times(), [1, 1], 'neither the old count nor a later failure is a new kill');

  host.bootId = 'second';
  kills = await host.start();
  kills.onCount('a', 1);
  assert.deepEqual(times(), [1, 2], 'a reboot resets the counter');

  for (host.nowMs of [3, 4]) kills.onStatus('a', exited(137));
  assert.deepEqual(times(), [1, 3]);
  host.nowMs = 2 + OOM_KILLS.listedMs;
  assert.deepEqual(times(), [1, 3]);
  host.nowMs += 1;
  assert.deepEqual(times(), []);
});

const KILL: LoggedKill = { pid: process.pid, atUs: Infinity, cgroup: '' };

const CRASHES: readonly (readonly [title: string, after: Partial<Host>, isReported: boolean])[] = [
  ['the log names the process', { logged: [KILL] }, true],
  ['the log names only a child', { logged: [{ ...KILL, pid: 0 }], counter: 1 }, false],
  ['the log names an earlier process with the same ID', { logged: [{ ...KILL, atUs: 0 }] }, false],
  ['the log is unreadable, and the counter has risen', { logged: undefined, counter: 1 }, true],
  ['the log has other IDs, and the counter has risen', { hasHostPids: false, counter: 1 }, true],
  ['another signal ended it', { logged: undefined }, false],
  ['the power was cut', { bootId: 'second', logged: [KILL], counter: 1 }, false],
];

for (const [title, after, isReported] of CRASHES) {
  test(`[OOM4] a crash is ${isReported ? 'a' : 'no'} kill if ${title}`, async (t) => {
    const host = new Host(t);
    await host.start();
    await host.crash();
    const kills = await Object.assign(host, after).start();
    assert.deepEqual(
      kills.report().map(({ serviceId }) => serviceId),
      isReported ? [''] : [],
    );
  });
}

test('[OOM4] a kill of a child explains neither a clean stop nor a later crash', async (t) => {
  const host = new Host(t);
  host.logged = undefined;
  await host.start();
  host.counter = 1;
  const kills = await host.start();
  await host.saved(() => kills.onCount(HOST_SERIES, (host.counter = 2)));
  await host.crash();
  assert.deepEqual((await host.start()).report(), []);
});

test("[OOM3] a kill in a job that exits with 0 is found in the kernel's log", async (t) => {
  const host = new Host(t);
  const kills = await host.start();
  host.logged = [{ atUs: 1, pid: 7, cgroup: '/system.slice/docker-c12.scope' }];
  const counts = ['c1', '', 'c12'].map((containerId) => {
    const runtimeStatus = { case: 'container', value: { containerId } } as const;
    kills.onStatus('t', TaskStatus.create({ state: TaskState.COMPLETE, runtimeStatus }));
    return kills.report().length;
  });
  assert.deepEqual(counts, [0, 0, 1]);
});
