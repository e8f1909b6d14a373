/** Starts a run in network, mount and PID namespaces of its own, so that several can run side by side, and judges it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { createInterface } from 'node:readline';
import { codeOf, missingCommands, pause } from '../../support/run.ts';
import { whyNoShop } from '../../support/shop/shop.ts';
import { Undo } from '../../support/undo.ts';
import { alertLinesOf } from './checks/alerts.ts';
import { lossesOf } from './checks/data.ts';
import { poolTimesOf } from './checks/pools.ts';
import { figuresOf, violationsOf } from './checks/verdict.ts';
import type { ClusterOptions } from './cluster.ts';
import { lastRelease } from './lab/cache.ts';
import { cpuSeconds, removeCgroup } from './lab/cgroups.ts';
import { resumeStalledDisks } from './lab/host.ts';
import { HOST_NAMES, type Observations } from './observations.ts';
import { needsFakeClock, startsOnLastRelease } from './plan.ts';
import type { Trait } from './traits.ts';

type Steps = {
  readonly traits: readonly Trait[];
  readonly steps: readonly string[];
  /** No step starts after this time. By default all steps run. */
  readonly minutes?: number | undefined;
};
export type InsideOptions = ClusterOptions & Steps;
export type RunOptions = Steps & {
  /** Such as `seed-7`. */
  readonly name: string;
  readonly binary: string;
  readonly periodMs: number;
  readonly keepsLogs?: boolean;
  readonly onStep: (line: string) => void;
};
export type Outcome = { readonly hasPassed: boolean; readonly report: string };

export function whyNoRealChaos(): string | undefined {
  const missing = missingCommands(
    'mkfs.ext4',
    'fsfreeze',
    'chattr',
    'losetup',
    'nft',
    'tc',
    'restic',
    'rsync',
  );
  if (!existsSync('/dev/loop-control')) missing.push('loop devices');
  return (
    whyNoShop('28') ?? (missing.length > 0 ? `this machine lacks ${missing.join(', ')}` : undefined)
  );
}

/** Blocks, so that it also works after an interrupt. */
function removeCgroupWhenEmpty(name: string): void {
  for (let attempts = 300; ; attempts -= 1) {
    try {
      removeCgroup(name);
      return;
    } catch (error) {
      if (codeOf(error) !== 'EBUSY' || attempts === 0) throw error;
      pause(100);
    }
  }
}

/** Returns the CPU time that the run has used, in seconds. */
async function runIsolated(options: RunOptions, logs: string): Promise<number> {
  const firstBinary = startsOnLastRelease(options.steps) ? await lastRelease() : options.binary;
  using undo = new Undo();
  const work = mkdtempSync(join(tmpdir(), 'skein-hosts-'));
  const cgroup = basename(work);
  undo.add('remove the disks', () => rmSync(work, { recursive: true }));
  undo.add('remove the cgroups', () => removeCgroupWhenEmpty(cgroup));
  undo.add('resume the stalled disks', () => resumeStalledDisks(work));
  const hasFakeClock = needsFakeClock(options.steps);
  const inside: InsideOptions = { ...options, work, logs, cgroup, firstBinary, hasFakeClock };
  const namespaces = ['--net', '--mount', '--pid', '--fork', '--mount-proc', '--kill-child'];
  const init = ['bash', '-c', '"$@" 2>&1; echo ENDED', 'init'];
  const script = [
    process.execPath,
    '--no-warnings',
    join(import.meta.dirname, 'inside.ts'),
    JSON.stringify(inside),
  ];
  const env = { PATH: process.env['PATH'], HOME: work, SKEIN_DEFAULT_ACME: '0' };
  const child = spawn('unshare', [...namespaces, ...init, ...script], {
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  undo.add('end the run', () => child.kill('SIGKILL'));
  await once(child, 'spawn');
  for await (const line of createInterface({ input: child.stdout })) {
    // The namespace itself does not end while it has a paused container.
    if (line === 'ENDED') break;
    appendFileSync(join(logs, 'steps.log'), `${line}\n`);
    if (line.includes(' STEP ')) options.onStep(line.replace(' STEP', ''));
  }
  return cpuSeconds(cgroup);
}

/** Each node's last warnings and errors up to shortly after a violation. */
function logExcerpts(logs: string, atMs: number): string[] {
  return HOST_NAMES.map((host) => join(logs, `${host}-skein.log`))
    .filter(existsSync)
    .flatMap((file) => {
      const lines = readFileSync(file, 'utf8')
        .split('\n')
        .filter((line) => {
          const time = /"level":[4-6]0,"time":(\d+)/.exec(line)?.[1];
          return Number(time) <= atMs + 20_000;
        });
      const distinct = new Map(
        lines.slice(-30).map((line) => [/"msg":.*/.exec(line)?.[0], line.slice(0, 400)]),
      );
      return [`-- ${basename(file)}`, ...[...distinct.values()].slice(-5)];
    });
}

export async function realChaosRun(options: RunOptions): Promise<Outcome> {
  const { name, periodMs, keepsLogs = false } = options;
  const startMs = Date.now();
  const logs = mkdtempSync(join(tmpdir(), `skein-chaos-${name}-`));
  const cpu = await runIsolated(options, logs);
  const file = join(logs, 'observations.json');
  if (!existsSync(file))
    return {
      hasPassed: false,
      report: `${readFileSync(join(logs, 'steps.log'), 'utf8')}${name}: FAILED: the test has crashed. Logs: ${logs}`,
    };
  const seen: Observations = JSON.parse(readFileSync(file, 'utf8'));
  const violations = violationsOf(seen);
  const [first] = violations;
  const lines = [
    figuresOf(seen, periodMs),
    ...seen.measurements,
    ...poolTimesOf(seen),
    ...lossesOf(seen),
    ...alertLinesOf(seen),
    ...violations.map(({ text }) => `WRONG ${text}`),
  ];
  if (first)
    lines.push(
      ...logExcerpts(logs, first.atMs),
      `Replay: npm run chaos -- --real --steps ${[...seen.traits, ...seen.steps.map(({ text }) => text)].join(',')}`,
    );
  if (first || keepsLogs) lines.push(`Logs: ${logs}`);
  const took = `${Math.round((Date.now() - startMs) / 1000)} s, ${Math.round(cpu)} s of CPU time`;
  lines.push(
    `${name}: ${first ? 'FAILED' : 'ok'} (${seen.steps.length} steps, ${seen.orders.length} orders, ${took})`,
  );
  const report = lines.join('\n');
  if (first || keepsLogs) writeFileSync(join(logs, 'report.txt'), `${report}\n`);
  else rmSync(logs, { recursive: true });
  return { hasPassed: first === undefined, report };
}
