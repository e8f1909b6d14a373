/**
 * What usage and logs cost on a node with quiet containers: the CPU time of a process that runs only the node's
 * telemetry part, while a manager would be asking for the figures every 5 seconds. Each container logs a line a minute.
 *
 * `npm run bench -- usage [CONTAINERS]`
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { silentLog } from '../src/main/log.ts';
import { Telemetry } from '../src/main/workloads/telemetry/thread.ts';
import { LOG_STORE } from '../src/shared/model/monitoring/log-store.ts';
import { USAGE } from '../src/shared/model/monitoring/usage.ts';
import { GetNodeUsageResponse } from '../src/shared/wire/gen/usage.ts';
import { DockerEngine, whyNoEngine } from '../test/support/dockerd.ts';
import { LabNetwork } from '../test/support/lab-network.ts';
import { Undo } from '../test/support/undo.ts';
import { until } from '../test/support/until.ts';
import type { Bench, Session } from './kit/bench.ts';
import { onDisk } from './raft/disk.ts';
import { ProcessStat } from './support/process-stat.ts';

const QUIET = ['sh', '-c', 'trap exit TERM; while :; do echo alive; sleep 60 & wait; done'];
const GOAL = { containers: 100, percent: 2 } as const;

async function startEngine(directory: string, session: Session, undo: Undo) {
  const why = session.size === 'tiny' ? 'not at this size' : whyNoEngine();
  if (why !== undefined) {
    session.note(`without containers: ${why}`);
    return undefined;
  }
  mkdirSync(directory);
  const { prefix } = new LabNetwork(undo).namespace();
  return await DockerEngine.start({ directory, undo, prefix, flags: ['--bip=172.31.255.1/24'] });
}

async function run(session: Session): Promise<void> {
  using undo = new Undo();
  const directory = mkdtempSync(join(onDisk(), 'skein-bench-usage-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  const engine = await startEngine(join(directory, 'engine'), session, undo);
  const count = engine === undefined ? 0 : Number(session.args[0] ?? GOAL.containers);
  const telemetry = new Telemetry({
    directory,
    key: randomBytes(32),
    logStoreBytes: LOG_STORE.bytesDefault,
    engineSocket: engine?.socketPath,
    log: silentLog,
  });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => telemetry.stop());
  await telemetry.start();
  for (let index = 0; index < count; index++) {
    const [name, service] = [`task${index}`, `service${index % 20}`];
    await engine?.docker('run', '-d', `--name=${name}`, '--network=none', 'busybox', ...QUIET);
    const names = { serviceId: service, serviceName: service, slotName: name, stack: '' };
    const place = { kind: 'container', container: name } as const;
    telemetry.put({ taskId: name, ...names, place, storesLogs: true, hasEnded: false });
  }
  const measuresAll = async (): Promise<boolean> => {
    const [message] = await Promise.all([
      telemetry.calls.call('usage', undefined),
      telemetry.disks.read(),
    ]);
    const { host, tasks } = GetNodeUsageResponse.decode(message);
    return host !== undefined && tasks.length === count;
  };
  await until('all containers are measured', 60_000, measuresAll);

  const roundMs = session.pick({ tiny: 100, short: 30_000, full: 60_000 });
  const sides = [{ side: 'usage and logs', pid: process.pid }];
  if (engine !== undefined)
    sides.push({ side: 'dockerd, with its own idle work', pid: engine.pid });
  const measured = sides.map(({ side, pid }) => ({ side, stat: new ProcessStat(pid) }));
  const rounds: number[][] = [];
  while (rounds.length < session.pick({ tiny: 1, short: 2, full: 5 })) {
    const [startMs, before] = [performance.now(), measured.map(({ stat }) => stat.cpuSeconds())];
    while (performance.now() - startMs < roundMs) {
      await sleep(Math.min(roundMs, USAGE.sharedMs));
      assert.ok(await measuresAll());
    }
    const seconds = (performance.now() - startMs) / 1000;
    rounds.push(measured.map(({ stat }, at) => (stat.cpuSeconds() - (before[at] ?? 0)) / seconds));
  }
  for (const [at, { side }] of measured.entries()) {
    const goal = at === 0 && count === GOAL.containers ? { atMost: GOAL.percent } : undefined;
    const scenario = `${count} quiet containers`;
    session.record(
      { scenario, side, metric: 'cpu', unit: '% of a core', better: 'less', goal },
      rounds.map((cores) => 100 * (cores[at] ?? 0)),
    );
  }
}

export const bench: Bench = {
  about: 'CPU time of usage sampling and the log store with 100 quiet containers [CONTAINERS]',
  run,
};
