/** Starts a traffic process from this daemon's own build, so that it survives the daemon (TRF5). */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, globSync, readlinkSync, statSync } from 'node:fs';
import { mkdir, open, readFile, realpath } from 'node:fs/promises';
import { totalmem } from 'node:os';
import { extname, join } from 'node:path';
import { isSea } from 'node:sea';
import { descriptorLimit } from '../../../shared/host/descriptor-limit.ts';
import { memoryLimitBytes } from '../../../shared/host/memory-budget.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { PROTECTED_MIB } from '../../../shared/model/nodes/oom-kills.ts';
import { BUILD_VERSION } from '../../version.ts';
import { readProcessFile, TRAFFIC_ARGUMENT, trafficDirectory } from './locate.ts';

const EXTENSION = extname(import.meta.filename);
/** Ten times that of a container. */
const CPU_WEIGHT = 1000;
const OUTPUT_TAIL = 2000;

const outputFile = (stateDir: string): string => join(trafficDirectory(stateDir), 'stderr.log');

/** Also tells apart builds of the same version, edits of a checkout, and updates of the system's libraries. */
export function buildIdentity(): string {
  const libraries = readProcessFile(process.pid, 'maps').match(/(?<= )\/\S+\.so[.\d]*$/gm) ?? [];
  const files = ['/proc/self/exe', ...libraries, ...(isSea() ? [] : sourceFiles())];
  const times = files.map((file) => statSync(file, { throwIfNoEntry: false })?.ctimeMs ?? 0);
  return `${BUILD_VERSION} ${statSync('/proc/self/exe').size} ${Math.max(...times)}`;
}

/** What a process inherits from the daemon, and cannot change later. */
export const inheritedSettings = (): unknown[] => [
  descriptorLimit(),
  memoryLimitBytes(),
  Object.entries(process.env)
    .filter(([name]) => /^(?:PATH$|NODE_|SSL_)/.test(name))
    .map((entry) => entry.join('='))
    .toSorted(),
];

function sourceFiles(): string[] {
  const cwd = join(import.meta.dirname, '../../..');
  return globSync(`**/*${EXTENSION}`, { cwd }).map((file) => join(cwd, file));
}

/** The system service in which this daemon runs as root, if it does. */
export function ownUnit(): string | undefined {
  if (process.getuid?.() !== 0 || !existsSync('/run/systemd/system')) return undefined;
  return /\/system\.slice\/(?:.*\/)?([^/\n]+\.service)\b/.exec(
    readProcessFile(process.pid, 'cgroup'),
  )?.[1];
}

/** Unlike a service, a scope keeps the daemon's limits, OOM score, namespaces and environment. */
function inScope(unit: string): string[] {
  const properties = [
    `CPUWeight=${CPU_WEIGHT}`,
    `MemoryLow=${PROTECTED_MIB.traffic}M`,
    // At a shutdown, it stops after the daemon and before the network.
    `Before=${unit}`,
    'After=network.target docker.service',
    ...(memoryLimitBytes() < totalmem() ? [`MemoryMax=${memoryLimitBytes()}`] : []),
  ];
  return [
    'systemd-run',
    '--scope',
    '--quiet',
    '--collect',
    `--unit=skein-traffic-${randomBytes(4).toString('hex')}`,
    '--description=Skein traffic process',
    ...properties.map((property) => `--property=${property}`),
    '--',
  ];
}

function ownProgram(): string[] {
  const running = `/proc/${process.pid}/exe`;
  // The file may have been replaced by another build.
  const program = readlinkSync(running) === process.execPath ? process.execPath : running;
  if (isSea()) return [program];
  const entry = join(import.meta.dirname, `../../daemon/traffic-entry${EXTENSION}`);
  return [program, '--disable-warning=ExperimentalWarning', entry];
}

/** @param unit the daemon's systemd unit, if the process is to leave it */
export async function launch(stateDir: string, unit: string | undefined): Promise<ChildProcess> {
  const cwd = trafficDirectory(stateDir);
  await mkdir(cwd, { recursive: true, mode: 0o700 });
  await using output = await open(outputFile(stateDir), 'a', 0o600);
  await output.truncate();
  const [program = '', ...args] = [...(unit === undefined ? [] : inScope(unit)), ...ownProgram()];
  const child = spawn(program, [...args, TRAFFIC_ARGUMENT, await realpath(stateDir)], {
    cwd,
    env: { ...process.env, SKEIN_JOIN_TOKEN: undefined },
    stdio: ['ignore', 'ignore', output.fd],
    detached: true,
  });
  child.unref();
  await once(child, 'spawn');
  return child;
}

/** What the last process has printed, which it does only when it crashes. */
export const lastOutput = (stateDir: string): Promise<string> =>
  readFile(outputFile(stateDir), 'utf8').then((text) => text.slice(-OUTPUT_TAIL).trim(), whyOf);
