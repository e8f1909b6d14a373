/** Skein, Swarm and `docker run` as subjects. The first two take the same `service` commands. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Daemon } from '../../test/support/daemon.ts';
import type { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';
import { type Host, IMAGE, TIMEOUT_MS } from './host.ts';
import { COMMAND, type Service, type Subject } from './subject.ts';
import { UPDATE } from './targets.ts';

const SETTINGS = [
  `--update-parallelism=${UPDATE.parallelism}`,
  '--update-delay=0s',
  '--update-order=stop-first',
  '--env=REVISION=1',
];

type Cli = (...words: readonly string[]) => Promise<string>;

function serviceCommands(
  cli: Cli,
  noLookup: string,
): Pick<Subject, 'create' | 'update' | 'remove'> {
  const flags = ['--detach', noLookup];
  return {
    create: ({ name, replicas, restartDelayMs = 0 }) => {
      const delay = `--restart-delay=${restartDelayMs}ms`;
      const service = [`--name=${name}`, `--replicas=${replicas}`, delay, ...SETTINGS];
      return cli('service', 'create', ...flags, ...service, IMAGE, ...COMMAND);
    },
    update: ({ name }) => cli('service', 'update', ...flags, '--env-add=REVISION=2', name),
    remove: ({ name }) => cli('service', 'rm', name),
  };
}

function stackCommands(cli: Cli, file: string): Pick<Subject, 'create' | 'remove'> {
  return {
    create: ({ name, replicas }) => {
      const app = { image: IMAGE, command: COMMAND, restart: 'always', network_mode: 'bridge' };
      writeFileSync(file, JSON.stringify({ services: { app: { ...app, deploy: { replicas } } } }));
      return cli('stack', 'deploy', '--detach', '--resolve-image=never', '-c', file, name);
    },
    remove: ({ name }) => cli('service', 'rm', `${name}_app`),
  };
}

/** A manager with its default settings, from the single file or else from source. */
export async function startSkein(
  host: Host,
  binary: string | undefined,
  undo: Undo,
): Promise<Subject> {
  const socket = join(host.directory, 'skein.sock');
  const daemon = new Daemon({
    name: 'skein',
    args: [
      'manager',
      `--state-dir=${join(host.directory, 'skein')}`,
      `--listen-control-api=${socket}`,
      `--advertise-remote-api=${host.namespace.address}:2377`,
      '--executor=docker',
      `--engine-addr=unix://${host.engine.socketPath}`,
    ],
    prefix: host.namespace.prefix,
    logFile: join(host.directory, 'skein.log'),
    ...(binary === undefined ? {} : { binary }),
    undo,
  });
  daemon.start();
  const program = binary ?? join(import.meta.dirname, '../../bin/skein');
  const cli: Cli = (topic = '', verb = '', ...rest) =>
    host.run(program, topic, verb, `--socket=${socket}`, ...rest);
  await until('skein is ready', TIMEOUT_MS, async () => {
    if (!daemon.isRunning) return true;
    return existsSync(socket) && /\bready\b/i.test(await cli('node', 'ls'));
  });
  if (!daemon.isRunning) throw new Error(`cannot start skein\n${daemon.tail()}`);
  const [version = ''] = (await host.run(program, '--version')).split(' ');
  const commands = serviceCommands(cli, '--resolve-image=never');
  const compose = stackCommands(cli, join(host.directory, 'compose.yaml'));
  return { name: 'skein', version, host, pid: daemon.pid, compose, ...commands };
}

const dockerCli =
  (host: Host): Cli =>
  (...words) =>
    host.run('docker', `--host=unix://${host.engine.socketPath}`, ...words);

async function dockerVersion(cli: Cli): Promise<string> {
  const format = '--format=Docker {{.Server.Version}}, CLI {{.Client.Version}}';
  return (await cli('version', format)).trim();
}

export async function startSwarm(host: Host): Promise<Subject> {
  const cli = dockerCli(host);
  await cli('swarm', 'init', `--advertise-addr=${host.namespace.address}`);
  const commands = serviceCommands(cli, '--no-resolve-image');
  return { name: 'swarm', version: await dockerVersion(cli), host, ...commands };
}

const containerNames = ({ name, replicas }: Service): string[] =>
  Array.from({ length: replicas }, (_, index) => `${name}-${index}`);

/** One `docker run` for each container, all at the same time. */
export async function startDockerRun(host: Host): Promise<Subject> {
  const cli = dockerCli(host);
  const start = (name: string): Promise<string> =>
    cli('run', '--detach', `--name=${name}`, '--env=REVISION=1', IMAGE, ...COMMAND);
  return {
    name: 'docker run',
    version: await dockerVersion(cli),
    host,
    create: (service) => Promise.all(containerNames(service).map(start)),
    remove: (service) => cli('rm', '--force', ...containerNames(service)),
  };
}
