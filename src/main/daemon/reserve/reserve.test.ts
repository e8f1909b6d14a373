import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { growConnectionTable, readConnectionTable } from '../../../shared/host/connection-table.ts';
import { silentLog } from '../../log.ts';
import { MemoryGuard } from './memory-guard.ts';
import { protectUnits } from './protect-units.ts';
import { serverUnit } from './reserve.ts';

function fakeProc(t: TestContext) {
  const proc = mkdtempSync(join(tmpdir(), 'skein-proc-'));
  t.after(() => rmSync(proc, { recursive: true }));
  const write = (file: string, ...lines: readonly string[]): void => {
    mkdirSync(dirname(join(proc, file)), { recursive: true });
    writeFileSync(join(proc, file), `${lines.join('\n')}\n`);
  };
  return { proc, write };
}

/** One second of a host with 1 GiB. */
const THRASHING = {
  availableMib: 50,
  cacheMib: 50,
  kills: 0,
  swapMib: 0,
  arcMib: 32,
  stalledMs: 900,
  scans: 9000,
  faults: 500,
};
type Second = Partial<typeof THRASHING>;

/** The seconds, of the first 35, in which the guard starts the OOM killer. */
function killsOn(
  t: TestContext,
  hostAt: (second: number) => Second,
  counter = 'pgscan_kswapd',
): number[] {
  const { proc, write } = fakeProc(t);
  const guard = new MemoryGuard(silentLog, proc);
  const trigger = join(proc, 'sysrq-trigger');
  const total = { stalledMs: 0, scans: 0, faults: 0 };
  const kills: number[] = [];
  for (let second = 0; second < 35; second += 1) {
    const host = { ...THRASHING, ...hostAt(second) };
    for (const name of ['stalledMs', 'scans', 'faults'] as const) total[name] += host[name];
    write(
      'meminfo',
      `Active(file):  ${host.cacheMib << 10} kB`,
      'MemTotal:  1048576 kB',
      `MemAvailable:  ${host.availableMib << 10} kB`,
      `SwapFree:  ${host.swapMib << 10} kB`,
    );
    write('spl/kstat/zfs/arcstats', `c_min  4  ${32 << 20}`, `size  4  ${host.arcMib << 20}`);
    write(
      'vmstat',
      `oom_kill ${host.kills}`,
      `pgmajfault ${total.faults}`,
      `${counter} ${total.scans}`,
    );
    write('pressure/memory', `full avg10=0.00 avg60=0.00 total=${total.stalledMs * 1000}`);
    guard.check(second * 1000);
    if (!existsSync(trigger)) continue;
    assert.equal(readFileSync(trigger, 'utf8'), 'f');
    rmSync(trigger);
    kills.push(second);
  }
  return kills;
}

test('[OOM7] a host that thrashes gets one kill, and time to recover before the next', (t) => {
  assert.deepEqual(
    killsOn(t, () => ({})),
    [10, 30],
  );
});

test('[OOM7] short breaks in the thrashing do not prevent the kill', (t) => {
  const kills = killsOn(t, (second) => (second % 3 === 0 ? { stalledMs: 0 } : {}));
  assert.deepEqual(kills, [23]);
});

test('[OOM9] a leak is killed when it reaches the reserve, before anything waits', (t) => {
  const kills = killsOn(t, (second) => ({ availableMib: 56 - second, stalledMs: 0, faults: 0 }));
  assert.deepEqual(kills, [27]);
});

test("[OOM10] direct reclaim counts only if it is the host's, not that of a task at its limit", (t) => {
  const killsBy = (counter: string): number[] => killsOn(t, () => ({}), counter);
  assert.deepEqual(killsBy('allocstall_movable'), [10, 30]);
  assert.deepEqual(killsBy('pgscan_direct'), []);
});

const HEALTHY: Readonly<Record<string, (second: number) => Second>> = {
  'is nearly full': () => ({ stalledMs: 100 }),
  'is nearly full, and starts a program now and then': (second) =>
    second % 10 < 2 ? {} : { stalledMs: 0 },
  'is nearly full, and reads a large mapped file': (second) =>
    second < 6 ? {} : { stalledMs: 300 },
  'lends its reserve to a starting program': (second) => ({
    availableMib: second % 10 < 2 ? 20 : 60,
    stalledMs: 0,
  }),
  'is nearly full, and copies a large file': () => ({ faults: 0 }),
  'is nearly full, and has a task at its own limit': () => ({ scans: 0 }),
  'reads more than fits into its large page cache': () => ({ availableMib: 400 }),
  'is full, but needs no more': () => ({ availableMib: 10, scans: 0 }),
  'has page cache that does not count as available': () => ({
    availableMib: 10,
    cacheMib: 200,
    stalledMs: 0,
  }),
  'has just had a kill by the kernel': (second) =>
    second < 2 ? { availableMib: 0, kills: second } : { availableMib: 500 },
  'has free swap': () => ({ availableMib: 10, swapMib: 500 }),
  "has its memory in ZFS's cache": () => ({ availableMib: 10, arcMib: 500 }),
};

for (const [title, hostAt] of Object.entries(HEALTHY)) {
  test(`[OOM10] nothing is killed on a host that ${title}`, (t) => {
    assert.deepEqual(killsOn(t, hostAt), []);
  });
}

test("[OOM5] only a service of the host itself changes the host's settings", () => {
  const own = String(process.pid);
  const cases = [
    ['skein-worker.service', '', true, true],
    ['custom.service', own, true, true],
    ['ci-runner.service', '0', true, false],
    ['skein-manager.service', own, false, false],
  ] as const;
  for (const [unit, mainPid, isHost, isServer] of cases)
    assert.equal(serverUnit(unit, mainPid, () => isHost) === unit, isServer, unit);
  assert.equal(serverUnit(), undefined);
});

test('[OOM6] a systemd unit keeps the MemoryLow that its administrator has set, and a missing unit is skipped', async () => {
  const states: Readonly<Record<string, string>> = {
    'docker.service': 'MemoryLow=1073741824\nLoadState=loaded\n',
    'containerd.service': 'MemoryLow=0\nLoadState=not-found\n',
  };
  const changes: string[] = [];
  await protectUnits('skein-worker.service', async (command, _flag, unit = '', value) => {
    if (command !== 'show') changes.push(`${unit} ${value}`);
    return states[unit] ?? 'MemoryLow=0\nLoadState=loaded\n';
  });
  assert.deepEqual(changes, ['system.slice MemoryLow=288M', 'skein-worker.service MemoryLow=128M']);
});

test('[OOM8] the connection table grows with the memory, and never shrinks', (t) => {
  const { proc, write } = fakeProc(t);
  assert.equal(growConnectionTable(2 ** 30, proc), false);
  const sizeAfter = (max: number, gib: number): number | undefined => {
    for (const [name, value] of Object.entries({ max, buckets: 8192, count: 1 }))
      write(`sys/net/netfilter/nf_conntrack_${name}`, String(value));
    assert.ok(growConnectionTable(gib * 2 ** 30, proc));
    return readConnectionTable(proc)?.entriesMax;
  };
  assert.equal(sizeAfter(8192, 1), 131_072);
  assert.equal(sizeAfter(262_144, 256), 1_048_576);
  assert.equal(sizeAfter(500_000, 1), 500_000);
  assert.equal(sizeAfter(0, 1), 0);
});
