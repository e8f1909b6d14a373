/**
 * Measures how long a CLI command takes from start to exit: `skein` from source and as the single
 * binary (from `npm run build:binary`), compared with Docker's CLI and an empty Node process. Each
 * round runs every command once. Each CLI queries its own manager, which has one service.
 */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DockerEngine, whyNoEngine } from '../test/support/dockerd.ts';
import { LabNetwork } from '../test/support/lab-network.ts';
import { type Times, timedRun } from '../test/support/timed-run.ts';
import { Undo } from '../test/support/undo.ts';
import type { Bench, Session } from './kit/bench.ts';
import { onDisk } from './raft/disk.ts';
import { DockerManager } from './support/docker-manager.ts';
import { SkeinManager } from './support/skein-manager.ts';

const ROOT = join(import.meta.dirname, '..');
const FILE = join(ROOT, 'out', 'skein');
const SHAPE = { name: 'shown', replicas: 3 } as const;

type Command = {
  readonly name: string;
  readonly words: readonly string[];
  /** A pattern that the command's output must match. */
  readonly description: RegExp;
  readonly goalMs?: number;
};

function timed({ name, words, description }: Command): Times {
  const { stdout, ...times } = timedRun(words);
  assert.match(stdout, description, name);
  return times;
}

/**
 * Starts a Docker swarm manager and returns the Docker commands to time; none if no engine can run.
 */
async function dockerCommands(directory: string, session: Session, undo: Undo) {
  const why = session.size === 'tiny' ? 'not at this size' : whyNoEngine();
  if (why !== undefined) {
    session.note(`without Docker's client: ${why}`);
    return [];
  }
  const { address, prefix } = new LabNetwork(undo).namespace();
  const flags = ['--bip=172.31.255.1/24'];
  const engine = await DockerEngine.start({ directory, undo, prefix, flags });
  const manager = await DockerManager.init(engine, address);
  await manager.create(SHAPE);
  const client = await engine.docker('version', '--format={{.Client.Version}}');
  session.note(`Docker Engine ${await manager.version()}, client ${client}`);
  const docker = ['docker', '-H', `unix://${engine.socketPath}`];
  return [
    { name: 'docker --version', words: ['docker', '--version'], description: /^Docker version/ },
    { name: 'docker service ls', words: [...docker, 'service', 'ls'], description: /shown/ },
  ];
}

function skeinCommands(socket: string, session: Session): readonly Command[] {
  const isBuilt = existsSync(FILE);
  if (!isBuilt) session.note('without the single file: "npm run build:binary" makes it');
  const variants = [
    { variant: 'from the file', skein: FILE, goalMs: 120 },
    { variant: 'from source', skein: join(ROOT, 'bin', 'skein'), goalMs: 300 },
  ];
  return variants.slice(isBuilt ? 0 : 1).flatMap(({ variant, skein, goalMs }) => [
    { name: `skein --version, ${variant}`, words: [skein, '--version'], description: /^skein\/\d/ },
    {
      name: `skein service ls, ${variant}`,
      words: [skein, 'service', 'ls', '--socket', socket],
      description: /shown/,
      goalMs,
    },
  ]);
}

async function run(session: Session): Promise<void> {
  using undo = new Undo();
  const directory = mkdtempSync(join(onDisk(), 'skein-bench-startup-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  const [docker, own] = ['docker', 'skein'].map((name) => join(directory, name));
  assert(docker !== undefined && own !== undefined);
  for (const folder of [docker, own]) mkdirSync(folder);
  const manager = await SkeinManager.start({ directory: own, host: '127.0.0.1', port: 0, undo });
  await manager.create(SHAPE);
  const commands: readonly Command[] = [
    { name: 'node -e 0', words: [process.execPath, '-e', '0'], description: /^$/ },
    ...(await dockerCommands(docker, session, undo)),
    ...skeinCommands(join(own, 'control.sock'), session),
  ];
  const rounds = session.pick({ tiny: 1, short: 15, full: 50 });
  // An untimed first round warms the page cache and Node's compile cache.
  for (const command of commands) timed(command);
  const samples = commands.map((): Times[] => []);
  for (let round = 0; round < rounds; round += 1) {
    for (const [at, command] of commands.entries()) samples[at]?.push(timed(command));
  }
  for (const [at, { name: side, goalMs }] of commands.entries()) {
    const label = { scenario: 'one command', side, unit: 'ms', better: 'less' } as const;
    const goal = goalMs === undefined ? undefined : { atMost: goalMs };
    const of = samples[at] ?? [];
    session.record(
      { ...label, metric: 'wall', goal },
      of.map(({ wallMs }) => wallMs),
    );
    session.record(
      { ...label, metric: 'cpu' },
      of.map(({ cpuMs }) => cpuMs),
    );
  }
  await manager.stop();
}

export const bench: Bench = {
  about:
    "how long a short command takes: skein from source and from one file, Docker's client, an empty Node",
  run,
};
