/**
 * The private memory and PSS of idle nodes: a manager, a worker and a companion, each beside a Docker Engine of its own.
 * Then the manager runs a service with an HTTPS route, and its console and stored logs are read. Each process runs its
 * own copy of the single file, as on separate hosts, because PSS divides a file's pages among the processes that map it.
 * Last, one node runs the shop in 256 MB (memory/limited.ts).
 *
 *     npm run bench -- memory [FILE]                          without FILE, it builds out/skein
 *     npm run bench -- memory FILE OTHER --subjects manager   beside another single file, in a cluster of its own
 */
import assert from 'node:assert/strict';
import { copyFileSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { createConsoleLogin } from '../src/shared/client/console.ts';
import { callPath, CODE_PARAMETER } from '../src/shared/console/protocol.ts';
import { Daemon } from '../test/support/daemon.ts';
import { whyNoEngine } from '../test/support/dockerd.ts';
import { Lab } from '../test/support/lab.ts';
import { run as runProgram, tryRun } from '../test/support/run.ts';
import { Swarm } from '../test/support/swarm.ts';
import { Undo } from '../test/support/undo.ts';
import { until } from '../test/support/until.ts';
import type { Bench, Session } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { select } from './kit/flags.ts';
import { GOALS, type MEMORY_GOALS_MIB } from './kit/goals.ts';
import { measureLimited } from './memory/limited.ts';
import { onDisk } from './raft/disk.ts';
import { ProcessStat } from './support/process-stat.ts';

const ROOT = join(import.meta.dirname, '..');
const WAIT_MS = 180_000;
const HOST = 'web.test';
const SERVE = 'echo hello >/index.html; echo serving; exec httpd -f -h /';

/** The values of `--subjects`. The manager runs even if it is not named. */
const SUBJECTS = ['manager', 'worker', 'companion', 'shop'] as const;
/**
 * How long to wait before reading memory: V8 returns unused heap only some seconds after a thread's
 * last work.
 */
const SETTLE_MS = { tiny: 0, short: 40_000, full: 120_000 } as const;
/**
 * How long to wait for the HTTP thread to exit, which it does a minute after its last connection.
 */
const HTTP_EXIT_MS = 80_000;
const CONSOLE_MS = 40_000;

type Side = keyof typeof MEMORY_GOALS_MIB | 'manager with its HTTP thread';
type Host = Awaited<ReturnType<Lab['startEngine']>>;
type Run = { readonly session: Session; readonly undo: Undo; readonly directory: string };
/**
 * The cluster of one measured binary. `id` keeps its names distinct from those of the other
 * binary's cluster.
 */
type Setup = {
  readonly lab: Lab;
  readonly file: string;
  readonly id: number;
  readonly subjects: readonly string[];
};
/** One memory reading, in MiB. */
type Reading = { readonly side: Side; readonly metric: 'pss' | 'private'; readonly value: number };

function read(side: Side, daemon: Daemon): Reading[] {
  assert.ok(daemon.isRunning, daemon.tail());
  const { anonymous, total } = new ProcessStat(daemon.pid).proportionalBytes();
  return [
    { side, metric: 'private', value: anonymous / 2 ** 20 },
    { side, metric: 'pss', value: total / 2 ** 20 },
  ];
}

/**
 * Records memory readings with their goals. @param others the same readings of another binary, for
 * comparison
 */
function record(
  session: Session,
  readings: readonly Reading[],
  others: readonly Reading[] = [],
): void {
  for (const [i, { side, metric, value }] of readings.entries()) {
    const label = { scenario: 'one node', side, metric, unit: 'MiB', better: 'less' } as const;
    const row = GOALS.find(
      (each) => each.bench === 'memory' && each.side === side && each.metric === metric,
    );
    session.record({ ...label, goal: session.size === 'tiny' ? undefined : row?.goal }, [value]);
    const other = others[i]?.value;
    if (other === undefined) continue;
    session.record({ ...label, side: `${side}, other file` }, [other]);
    session.record({ ...label, side: `${side} / other file`, unit: 'x' }, [value / other]);
  }
}

/** Checks that the benchmark runs, without root, an engine or the single file. */
async function measureFromSource({ session, undo, directory }: Run): Promise<void> {
  const socket = join(directory, 'control.sock');
  const args = [
    'manager',
    `--state-dir=${join(directory, 'manager')}`,
    `--listen-control-api=${socket}`,
    '--listen-remote-api=127.0.0.1:0',
    '--executor=none',
    '--publish-addr=none',
  ];
  const manager = new Daemon({ name: 'manager', args, logFile: join(directory, 'log'), undo });
  manager.start();
  using swarm = new Swarm(socket);
  await until('the manager leads', WAIT_MS, () => swarm.leads());
  record(session, read('idle manager', manager));
  await manager.stop();
}

function optionsOf({ args }: Session) {
  const options = { subjects: { type: 'string', default: SUBJECTS.join(',') } } as const;
  const { values, positionals } = parseArgs({ args: [...args], options, allowPositionals: true });
  const files = positionals.map((file) => resolve(file));
  if (files.length > 2) throw new CannotRun('name at most two single files');
  const missing = files.find((file) => !existsSync(file));
  if (missing !== undefined) throw new CannotRun(`${missing} does not exist`);
  return { files, subjects: select('subjects', values.subjects, SUBJECTS) };
}

const buildSingleFile = (): string =>
  runProgram(process.execPath, join(ROOT, 'tools/binary/build.ts')).trim();

/** Runs a routed service on the manager, requests its page, and reads the console and the stored logs. */
async function useFeatures(
  swarm: Swarm,
  socket: string,
  file: string,
  { namespace }: Host,
): Promise<void> {
  const skein = async (...words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await tryRun('env', `SKEIN_SOCKET=${socket}`, file, ...words);
    assert.equal(code, 0, `skein ${words.join(' ')}: ${stderr}`);
    return stdout;
  };
  const flags = ['--name=web', '--constraint=node.role==manager', `--route=${HOST}:80,tls=local`];
  const quickly = ['-q', '--resolve-image=never', '--update-monitor=1s'];
  await skein('service', 'create', ...flags, ...quickly, 'busybox', 'sh', '-c', SERVE);
  // Run curl in the node's network namespace, because the console listens on its loopback
  // interface.
  const curl = async (...words: readonly string[]): Promise<string> => {
    const command = [...namespace.prefix.slice(1), 'curl', '-sk', '--noproxy', '*', ...words];
    return (await tryRun('nsenter', ...command)).stdout;
  };
  await until('the route answers', WAIT_MS, async () => {
    return (await curl('--resolve', `${HOST}:443:127.0.0.1`, `https://${HOST}/`)) === 'hello\n';
  });
  await until('the log is stored', WAIT_MS, async () => /serving/.test(await skein('logs', 'web')));
  const { origin, hash } = new URL((await createConsoleLogin(swarm.client, 'bench')).url);
  assert.match(await curl(origin), /<script/);
  const code = new URLSearchParams(hash.slice(1)).get(CODE_PARAMETER);
  const post = (name: 'login' | 'live', body: object, ...words: string[]): Promise<string> =>
    curl('--json', JSON.stringify(body), ...words, origin + callPath(name));
  const { token }: { token: string } = JSON.parse(await post('login', { code }));
  await until('the console lists the service', WAIT_MS, async () => {
    const stream = ['--max-time', '2', '--oauth2-bearer', token];
    return (await post('live', { view: 'services' }, ...stream)).includes('"web"');
  });
}

async function measureSingleFile(
  { session, directory }: Run,
  { lab, file, id, subjects }: Setup,
): Promise<Reading[]> {
  const socket = join(lab.folder(`control${id}`), 'control.sock');
  using swarm = new Swarm(socket);
  using processes = new Undo();
  const start = (name: string, { engine, namespace }: Host, ...flags: string[]): Daemon => {
    const binary = join(directory, `${name}${id}`);
    copyFileSync(file, binary);
    const own = [
      `--state-dir=${lab.folder(`${name}${id}`)}`,
      `--engine-addr=unix://${engine.socketPath}`,
    ];
    const args = [name, ...own, ...flags];
    const options = { name, args, binary, prefix: namespace.prefix, logFile: `${binary}.log` };
    const daemon = new Daemon({ ...options, undo: processes });
    daemon.start();
    return daemon;
  };
  const first = await lab.startEngine(`first${id}`);
  const address = `${first.namespace.address}:2377`;
  const listen = [`--listen-control-api=${socket}`, `--listen-remote-api=${address}`];
  const manager = start('manager', first, '--hostname=manager', ...listen);
  const idle = new Map<Side, Daemon>([['idle manager', manager]]);
  await swarm.readyNode('manager', WAIT_MS);
  const { worker: token } = (await swarm.cluster()).rootCa.joinTokens;
  if (subjects.includes('worker')) {
    const joining = [`--join-addr=${address}`, `--join-token=${token}`];
    idle.set(
      'idle worker',
      start('worker', await lab.startEngine(`second${id}`), '--hostname=worker', ...joining),
    );
    await swarm.readyNode('worker', WAIT_MS);
  }
  if (subjects.includes('companion')) {
    const third = await lab.startEngine(`third${id}`);
    await third.engine.docker('swarm', 'join', `--token=${token}`, address);
    idle.set('idle companion', start('companion', third));
    await until('the companion is connected', WAIT_MS, async () => {
      const list = ['node', 'ls', '--format=json', `--socket=${socket}`];
      return /"companion":"\d/.test((await tryRun(file, ...list)).stdout);
    });
  }
  const settleMs = session.pick(SETTLE_MS);
  await sleep(settleMs);
  const readings = [...idle].flatMap(([side, daemon]) => read(side, daemon));
  await useFeatures(swarm, socket, file, first);
  await sleep(CONSOLE_MS);
  readings.push(...read('manager with its HTTP thread', manager));
  await sleep(Math.max(settleMs, HTTP_EXIT_MS) - CONSOLE_MS);
  return [...readings, ...read('manager in use', manager)];
}

/** Measures the binaries concurrently, since memory use does not depend on the host's load. */
async function measureSingleFiles(
  context: Run,
  files: readonly string[],
  subjects: readonly string[],
): Promise<void> {
  using lab = new Lab();
  const runs = files.map((file, id) => measureSingleFile(context, { lab, file, id, subjects }));
  // Wait until every run has stopped its processes before reporting a failure.
  await Promise.allSettled(runs);
  const [readings = [], others] = await Promise.all(runs);
  record(context.session, readings, others);
}

async function run(session: Session): Promise<void> {
  using undo = new Undo();
  const directory = mkdtempSync(join(onDisk(), 'skein-bench-memory-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  if (session.size === 'tiny') return await measureFromSource({ session, undo, directory });
  const why = whyNoEngine();
  if (why !== undefined) return session.note(`not measured: ${why}`);
  const { files, subjects } = optionsOf(session);
  const [file = buildSingleFile(), ...other] = files;
  await measureSingleFiles({ session, undo, directory }, [file, ...other], subjects);
  if (subjects.includes('shop')) await measureLimited(session, file, directory);
}

export const bench: Bench = {
  about: 'private memory and PSS of nodes, idle and in use, from the single file [FILE [OTHER]]',
  run,
};
