/** A host with Docker 28 and a Skein manager, on which nothing of a project runs. See sandbox.sh and runtime.sh. */
import { spawn } from 'node:child_process';
import { mkdirSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type Docker from 'dockerode';
import { engineClient } from '../../../src/shared/host/docker/client.ts';
import { isAvailable } from '../../../src/shared/model/nodes/node-status.ts';
import { requireDockerd } from '../../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { whyNoEngine } from '../../support/dockerd.ts';
import { type Finished, pause, tryRun } from '../../support/run.ts';
import { skeinCommand, TEST_BINARY } from '../../support/skein-command.ts';
import { cgroupRoot, removeCgroup, whyNoSshHosts } from '../../support/ssh-hosts.ts';
import { Swarm } from '../../support/swarm.ts';
import type { Undo } from '../../support/undo.ts';
import { until } from '../../support/until.ts';
import { COMPOSE_DIRECTORY, hasCompose, NO_COMPOSE } from '../docker-compose.ts';
import { conflict, HOME, type Model } from './model.ts';

const CHECKOUT = join(import.meta.dirname, '../../..');
const ENVIRONMENT = {
  HOME,
  PATH: `/stand-in/bin:${COMPOSE_DIRECTORY}/bin:/usr/sbin:/usr/bin`,
  SKEIN_DEFAULT_ACME: '0',
};
const UNSHARE = 'unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc';

export const whyNoSandbox = (): string | undefined =>
  whyNoSshHosts() ?? whyNoEngine('28') ?? (hasCompose() ? undefined : NO_COMPOSE);

const skeinDirectories = (): readonly string[] =>
  TEST_BINARY === undefined
    ? [CHECKOUT, realpathSync(join(CHECKOUT, 'node_modules')), dirname(process.execPath)]
    : [dirname(TEST_BINARY)];

function outputOf({ code, stdout, stderr }: Finished): string {
  if (code !== 0) throw new Error(`a command in the sandbox exited with ${code}: ${stderr}`);
  return stdout;
}

export class Sandbox {
  readonly docker: Docker;
  readonly swarm: Swarm;
  readonly #prefix: readonly [string, ...string[]];
  readonly #projects = new Map<Model, Promise<void>>();

  private constructor(pid: number) {
    this.docker = engineClient({ socketPath: `/proc/${pid}/root/run/docker.sock` });
    this.swarm = new Swarm(`/proc/${pid}/root/run/skein.sock`);
    const variables = Object.entries(ENVIRONMENT).map((entry) => entry.join('='));
    this.#prefix = ['env', '-i', ...variables, 'nsenter', '--all', `--target=${pid}`];
  }

  static async boot(undo: Undo): Promise<Sandbox> {
    const cgroup = join(cgroupRoot() ?? '', `skein-sandbox-${process.pid}`);
    const engine = dirname(requireDockerd('28').program);
    const boot = [join(import.meta.dirname, 'sandbox.sh'), engine, skeinCommand().join(' ')];
    const directories = [engine, COMPOSE_DIRECTORY, ...skeinDirectories()];
    mkdirSync(cgroup);
    const script = `echo $$ > "$0/cgroup.procs" && exec ${UNSHARE} sh "$@"`;
    const child = spawn('sh', ['-c', script, cgroup, ...boot, ...directories], {
      env: ENVIRONMENT,
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    undo.add('stop the sandbox', () => {
      child.kill('SIGKILL');
      const isEmpty = (): boolean =>
        readFileSync(join(cgroup, 'cgroup.events'), 'utf8').includes('populated 0');
      for (let waits = 0; waits < 600 && !isEmpty(); waits += 1) pause(50);
      removeCgroup(cgroup);
    });
    // Until the root has changed, the same paths lead to this machine's sockets.
    const pid = await until('the sandbox has its own root', 30_000, () => {
      const first = Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'));
      return readFileSync(`/proc/${first}/mounts`, 'utf8').includes(' /stand-in ') && first;
    });
    const sandbox = new Sandbox(pid);
    undo.add('close the client', () => sandbox.swarm[Symbol.dispose]());
    try {
      await until('the node is ready', 240_000, async () =>
        (await sandbox.swarm.control.ListNodes({})).nodes.some(isAvailable),
      );
    } catch (cause) {
      const logs = await sandbox.sh('tail /var/log/*.log');
      throw new Error(`cannot start the sandbox:\n${logs}`, { cause });
    }
    return sandbox;
  }

  /** Waits until no other project has this one's ports or names. */
  async admit(model: Model): Promise<Disposable> {
    const rival = this.#projects.keys().find((other) => conflict(model, other));
    if (rival !== undefined) {
      await this.#projects.get(rival);
      return this.admit(model);
    }
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#projects.set(model, promise);
    return {
      [Symbol.dispose]: () => {
        this.#projects.delete(model);
        resolve();
      },
    };
  }

  try(directory: string, ...command: readonly string[]): Promise<Finished> {
    const inDirectory = ['env', `--chdir=${directory}`, `PWD=${directory}`];
    return tryRun(
      ...this.#prefix,
      ...inDirectory,
      'setsid',
      '--wait',
      'timeout',
      '--signal=KILL',
      '180',
      ...command,
    );
  }

  /** Files are written through this, because from outside a project's links would lead to this machine. */
  async sh(script: string, ...args: readonly string[]): Promise<string> {
    return outputOf(await this.try('/', 'sh', '-ec', script, 'sh', ...args));
  }

  /** Without `.git`, whose settings can name programs, and as a user's own files. */
  async copy(source: string, target: string): Promise<void> {
    await this.sh('mkdir -p "$1"', target);
    const pack =
      'set -o pipefail; tar -C "$0" --exclude=.git --owner=1000 --group=1000 -c . | "$@"';
    outputOf(await tryRun('bash', '-c', pack, source, ...this.#prefix, 'tar', '-C', target, '-x'));
  }
}
