/**
 * A long run: the single file as a manager and a worker, each with a Docker Engine in a network namespace, under
 * a light and steady load. It shows whether memory, file descriptors and the state directory level off.
 *
 * `npm run bench -- soak [--minutes N] [--binary FILE]`
 */
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import Docker from 'dockerode';
import { whyNoEngine } from '../test/support/dockerd.ts';
import { type Host, Hosts } from '../test/support/hosts.ts';
import { run as runProgram } from '../test/support/run.ts';
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { Load, type Operation } from './soak/load.ts';
import { readDirectory, readProcess } from './soak/sample.ts';
import { Series } from './soak/series.ts';
import { type Certificate, CONSOLE_PORT, newCertificate, Workload } from './soak/workload.ts';
import { ProcessStat } from './support/process-stat.ts';

const BUILD = join(import.meta.dirname, '../tools/binary/build.ts');
/**
 * The sampling interval. It shares no factor with the load's periods, so that samples fall into all
 * of their phases.
 */
const SAMPLE_MS = 7000;
const ROWS = 30;

function temporaryDirectory(undo: Undo): string {
  const directory = mkdtempSync(join(tmpdir(), 'skein-soak-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  return directory;
}

function startHosts(undo: Undo, built: string, { chain, key }: Certificate): Promise<Hosts> {
  const directory = temporaryDirectory(undo);
  // A copy, so that no other process shares its pages, and a new build does not replace it.
  const binary = join(directory, 'skein');
  copyFileSync(built, binary);
  writeFileSync(join(directory, 'chain.pem'), chain);
  writeFileSync(join(directory, 'key.pem'), key);
  const managerFlags = [
    `--listen-console=0.0.0.0:${CONSOLE_PORT}`,
    `--console-cert=${join(directory, 'chain.pem')}`,
    `--console-key=${join(directory, 'key.pem')}`,
  ];
  return Hosts.start({ undo, names: ['manager', 'worker'], binary, images: false, managerFlags });
}

type Watched = { readonly hosts: Hosts; readonly series: Series; readonly load: Load };

/** Returns the operation that samples a host, and prints `ROWS` of its samples over the run. */
function sampling({ hosts, series, load }: Watched, host: Host, minutes: number): Operation {
  const node = hosts.node(host);
  const stat = new ProcessStat(node?.pid);
  const startMs = performance.now();
  let row: { readonly minute: number; readonly cpuSeconds: number } | undefined;
  const sample = async (): Promise<void> => {
    if (node?.isRunning !== true) throw new Error(node?.tail());
    const minute = (performance.now() - startMs) / 60_000;
    series.add(minute, host.name, readProcess(node.pid));
    series.add(minute, host.name, readDirectory(hosts.stateDir(host)));
    const containers = await new Docker({ socketPath: host.engine.socketPath }).listContainers({
      all: true,
    });
    const value = containers.length;
    series.add(minute, host.name, [{ name: 'containers', unit: '', value, tolerance: 3 }]);
    if (row !== undefined && minute - row.minute < minutes / ROWS) return;
    const cpuSeconds = stat.cpuSeconds();
    const cores = row && (cpuSeconds - row.cpuSeconds) / (60 * (minute - row.minute));
    const remark = cores === undefined ? '' : `${cores.toFixed(3)} cores, ${load.failed} failed`;
    series.printRow(minute, host.name, remark);
    row = { minute, cpuSeconds };
  };
  return { name: `sample of the ${host.name}`, everyMs: SAMPLE_MS, run: sample };
}

/**
 * The tiny size runs with the tests, so it starts no node: it only checks that this process can be
 * sampled.
 */
function runTiny(session: Session): void {
  const series = new Series(session);
  series.add(0, 'itself', readProcess(process.pid));
  series.printRow(0, 'itself', '');
  series.printVerdicts();
  series.record();
}

async function run(session: Session): Promise<void> {
  const { values } = parseArgs({
    args: [...session.args],
    options: { minutes: { type: 'string', default: '60' }, binary: { type: 'string' } },
  });
  const minutes = Number(values.minutes);
  if (!(minutes > 0))
    throw new Error(`cannot run for ${values.minutes} minutes: give a number above 0`);
  if (session.size === 'tiny') return runTiny(session);
  const why = whyNoEngine();
  if (why !== undefined) throw new Error(`cannot start the nodes: ${why}`);
  const built = values.binary ?? runProgram(process.execPath, BUILD).trim();

  using undo = new Undo();
  const certificate = await newCertificate();
  const hosts = await startHosts(undo, built, certificate);
  const workload = new Workload(hosts, certificate);
  await workload.start().catch(async (cause: unknown) => {
    throw new Error(`cannot deploy the site\n${await hosts.describe()}`, { cause });
  });

  const [series, load] = [new Series(session), new Load(session.note)];
  let growing: readonly string[] | undefined;
  const report = (): readonly string[] => {
    load.print();
    return series.printVerdicts();
  };
  undo.add('report an interrupted run', () => void (growing ?? report()));
  const endMs = performance.now() + minutes * 60_000;
  const samplers = hosts.all.map((host) => sampling({ hosts, series, load }, host, minutes));
  await Promise.all([...workload.operations, ...samplers].map((each) => load.repeat(each, endMs)));
  growing = report();
  series.record();
  if (load.failed > 0) session.note(await hosts.describe());
  if (!hosts.all.every((host) => hosts.node(host)?.isRunning)) throw new Error('a node has exited');
  session.note(
    growing.length === 0 ? 'No series grows without a bound.' : `Growing: ${growing.join(', ')}.`,
  );
}

export const bench: Bench = {
  about:
    'memory, file descriptors and disk of two nodes over an hour [--minutes N] [--binary FILE]',
  onRequest: true,
  run,
};
