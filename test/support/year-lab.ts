/** A manager with Docker and a memory limit, a laptop that builds and deploys to it, and a clock that the test advances. */
import assert from 'node:assert/strict';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { SENT_LABEL } from '../../src/shared/client/deploy/versions.ts';
import { shellQuote } from '../../src/shared/kit/shell-quote.ts';
import { millisOf } from '../../src/shared/model/time.ts';
import { socketsDirectory } from './container-sockets.ts';
import { Daemon } from './daemon.ts';
import { DockerEngine } from './dockerd.ts';
import { FAKE_CLOCK } from './fake-clock.ts';
import { WAIT_MS } from './hosts.ts';
import { LabNetwork, type Namespace } from './lab-network.ts';
import { MemoryCgroup } from './memory-cgroup.ts';
import { run, tryRun, tryRunIn } from './run.ts';
import { skeinCommand } from './skein-command.ts';
import { Swarm } from './swarm.ts';
import type { Undo } from './undo.ts';
import { until } from './until.ts';

const DAY_SECONDS = 86_400;

/** Runs the remote command here. A deploy sends its files only to an `ssh://` address. */
const SSH =
  'case $1 in -G|-O) exit;; esac; for last; do :; done; unset SKEIN_SOCKET; exec sh -c "$last"';

export type Figures = Readonly<Record<string, number>>;

type Host = { readonly namespace: Namespace; readonly engine: DockerEngine };

async function startHost(undo: Undo, network: LabNetwork, directory: string): Promise<Host> {
  const namespace = network.namespace();
  // Without a default route, nothing can leave the test's network.
  run('ip', '-n', namespace.name, 'route', 'del', 'default');
  mkdirSync(directory);
  const options = { directory, undo, prefix: namespace.prefix, flags: ['--bip=172.31.255.1/24'] };
  return { namespace, engine: await DockerEngine.start(options) };
}

async function bytesIn(path: string): Promise<number> {
  // Files come and go meanwhile, so the exit code says nothing.
  const { stdout, stderr } = await tryRun('du', '-sx', '--block-size=1', path);
  return stdout === '' && existsSync(path) ? assert.fail(stderr) : Number(stdout.split('\t')[0]);
}

type Parts = {
  readonly top: string;
  readonly sockets: string;
  readonly server: Host;
  readonly laptop: Host;
  readonly cgroup: MemoryCgroup;
};

export class YearLab {
  readonly cgroup: MemoryCgroup;
  readonly daemon: Daemon;
  readonly #top: string;
  readonly #server: Host;
  readonly #swarm: Swarm;
  /** The words that run `skein` on the laptop. */
  readonly #client: readonly string[];

  static async start(undo: Undo, memoryBytes: number): Promise<YearLab> {
    const top = mkdtempSync(join(tmpdir(), 'skein-year-'));
    undo.add('remove the files', () => rmSync(top, { recursive: true }));
    const sockets = socketsDirectory(undo, 'private');
    const network = new LabNetwork(undo);
    const [server, laptop] = await Promise.all([
      startHost(undo, network, join(top, 'server')),
      startHost(undo, network, join(top, 'laptop')),
    ]);
    const cgroup = new MemoryCgroup('year', memoryBytes, undo);
    const lab = new YearLab(undo, { top, sockets, server, laptop, cgroup });
    lab.write('bin', {
      ssh: `#!/bin/sh\n${SSH}\n`,
      skein: `#!/bin/sh\nexec ${skeinCommand().map(shellQuote).join(' ')} "$@"\n`,
    });
    writeFileSync(join(top, 'clock'), '+0');
    lab.daemon.start();
    await lab.#swarm.readyNode('server', WAIT_MS);
    return lab;
  }

  private constructor(undo: Undo, { top, sockets, server, laptop, cgroup }: Parts) {
    const socket = join(top, 'control.sock');
    const withClock = [
      'env',
      ...FAKE_CLOCK,
      `FAKETIME_TIMESTAMP_FILE=${join(top, 'clock')}`,
      'FAKETIME_CACHE_DURATION=1',
      'NO_FAKE_STAT=1',
      'FAKE_UTIME=0',
    ];
    this.cgroup = cgroup;
    this.#top = top;
    this.#server = server;
    this.daemon = new Daemon({
      name: 'the manager',
      args: [
        'manager',
        '--hostname=server',
        `--state-dir=${join(top, 'state')}`,
        `--engine-addr=unix://${server.engine.socketPath}`,
        `--listen-remote-api=${server.namespace.address}:2377`,
        `--listen-control-api=${socket}`,
      ],
      env: { SKEIN_CONTAINER_SOCKETS: sockets },
      prefix: [...cgroup.prefix, ...server.namespace.prefix, ...withClock],
      logFile: join(top, 'skein.log'),
      undo,
    });
    this.#swarm = new Swarm(socket);
    undo.add('close the client', () => this.#swarm[Symbol.dispose]());
    this.#client = [
      ...laptop.namespace.prefix,
      ...withClock,
      `HOME=${join(top, 'laptop')}`,
      `XDG_RUNTIME_DIR=${top}`,
      `PATH=${join(top, 'bin')}:${process.env['PATH']}`,
      `SKEIN_SOCKET=ssh://root@server.invalid${socket}`,
      `DOCKER_HOST=unix://${laptop.engine.socketPath}`,
      'skein',
    ];
  }

  /** Writes files into the laptop's project of that name. */
  write(project: string, files: Readonly<Record<string, string | Uint8Array>>): void {
    for (const [name, data] of Object.entries(files)) {
      const path = join(this.#top, project, name);
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, data, { mode: 0o755 });
    }
  }

  /** Runs `skein` on the laptop, in the project's directory. It must exit with 0, and the kernel must kill nothing. */
  async skein(project: string, ...words: readonly string[]): Promise<void> {
    const directory = join(this.#top, project);
    const { code, stdout, stderr } = await tryRunIn(directory, 'env', ...this.#client, ...words);
    const report = `skein ${words.join(' ')}\n${stderr}${stdout}${this.daemon.tail()}`;
    assert.equal(this.cgroup.kills, 0, `the kernel has killed a process during ${report}`);
    assert.equal(code, 0, report);
  }

  /** The body that the route of this host name serves, or else curl's error. */
  async get(host: string, path: string): Promise<string> {
    const url = `http://${this.#server.namespace.address}${path}`;
    const options = ['-sS', '--noproxy', '*', '-m', '60', '-H', `Host: ${host}`];
    const { stdout, stderr } = await tryRun('curl', ...options, url);
    return stdout + stderr;
  }

  /** Resolves when the manager's clock is that many days ahead. */
  async setDay(day: number): Promise<void> {
    const aheadSeconds = Math.round(day * DAY_SECONDS);
    const dueMs = Date.now() + 1000 * aheadSeconds;
    const file = join(this.#top, 'clock');
    const { id } = await this.#swarm.readyNode('server', WAIT_MS);
    writeFileSync(`${file}.new`, `+${aheadSeconds}`);
    renameSync(`${file}.new`, file);
    await until(`the manager's clock shows day ${day}`, WAIT_MS, async () => {
      await this.#swarm.updateNode(id, (spec) => ({
        ...spec,
        annotations: { ...spec.annotations, labels: { written: `${Date.now()}` } },
      }));
      return millisOf((await this.#swarm.node(id)).meta.updatedAt) >= dueMs;
    });
  }

  /** Of Docker's directory, and of each store in the state directory. */
  async diskBytes(): Promise<Figures> {
    const state = join(this.#top, 'state');
    const paths = readdirSync(state).flatMap((name) =>
      ['raft', 'worker'].includes(name)
        ? readdirSync(join(state, name)).map((each) => `${name}/${each}`)
        : name,
    );
    const sizes: Record<string, number> = {
      "Docker's directory": await bytesIn(join(this.#top, 'server', 'data')),
    };
    for (const path of paths) sizes[path] = await bytesIn(join(state, path));
    return sizes;
  }

  /** The secrets that hold sent files. */
  async sentParts(): Promise<number> {
    const { secrets } = await this.#swarm.client.control.ListSecrets({});
    return secrets.filter(({ spec }) => SENT_LABEL in spec.annotations.labels).length;
  }

  /** Of the cluster's objects by kind, with internal ones and without sent files, and of Docker's. */
  async counts(): Promise<Figures> {
    const { families } = await this.#swarm.client.metrics.GetMetrics({ of: 'manager' });
    const stored = families.find(({ name }) => name === 'skein_store_objects') ?? assert.fail();
    const counts: Record<string, number> = {};
    for (const { labelValues, value } of stored.samples) counts[`${labelValues[0]}s`] = value;
    counts['secrets'] = (counts['secrets'] ?? assert.fail()) - (await this.sentParts());
    for (const kind of ['container', 'image', 'network', 'volume']) {
      const all = ['container', 'image'].includes(kind) ? ['--all'] : [];
      const ids = await this.#server.engine.docker(kind, 'ls', '--quiet', ...all);
      counts[`Docker's ${kind}s`] = new Set(ids.split('\n').filter(Boolean)).size;
    }
    return counts;
  }
}
