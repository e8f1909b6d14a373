/** The two places where an application runs: Docker Compose on a laptop, and Skein on three servers. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { removeStack } from '../../../src/shared/client/deploy/remove.ts';
import { ofStack } from '../../../src/shared/stack/labels.ts';
import type { Service, Task } from '../../../src/shared/wire/gen/objects.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../src/shared/wire/gen/types.ts';
import { WAIT_MS } from '../../support/hosts.ts';
import { LabNetwork } from '../../support/lab-network.ts';
import { bootLaptop, type Laptop, SETUP } from '../../support/laptop.ts';
import { type Finished, run, tryRun } from '../../support/run.ts';
import type { SshHost } from '../../support/ssh-hosts.ts';
import { containerOf, Swarm } from '../../support/swarm.ts';
import type { Undo } from '../../support/undo.ts';
import { until } from '../../support/until.ts';
import { COMPOSE_DIRECTORY } from '../docker-compose.ts';
import { Engines } from './engines.ts';
import { LABEL } from './files.ts';

export const VISITOR = '203.0.113.9';

export type Platform = {
  readonly engines: Engines;
  readonly hosts: readonly SshHost[];
  /** The project's directory on the laptop, as this process reaches it. */
  readonly directoryOf: (project: string) => string;
  /** @param confirms whether the deploy's dangerous changes are intended */
  readonly deploy: (project: string, confirms: boolean) => Promise<Finished>;
  readonly stop: (project: string, services: readonly string[]) => Promise<Finished>;
  readonly down: (project: string) => Promise<Finished>;
  /** The IDs of the running containers, or undefined while one is about to start or stop. */
  readonly settled: (project: string) => Promise<readonly string[] | undefined>;
  /** Whether a deploy has created anything. */
  readonly exists: (project: string) => Promise<boolean>;
  readonly describe: (project: string) => Promise<string>;
  readonly remove: (project: string) => Promise<void>;
  /** The body of the response to the visitor; empty if there is none. */
  readonly visit: (url: string) => Promise<string>;
};

const isUpdating = ({ updateStatus }: Service): boolean =>
  updateStatus?.state === UpdateStatusUpdateState.UPDATING;

const isSettled = ({ desiredState, status: { state } }: Task): boolean =>
  state > TaskState.RUNNING
    ? // The leader gives up an ended task in the transaction that creates its replacement.
      desiredState > TaskState.RUNNING
    : state === TaskState.RUNNING && desiredState === TaskState.RUNNING;

export class RunLab {
  readonly #undo: Undo;
  readonly #laptop: Laptop;
  readonly #visitor: ReturnType<LabNetwork['namespace']>;

  private constructor(undo: Undo, network: LabNetwork, laptop: Laptop) {
    this.#undo = undo;
    this.#laptop = laptop;
    this.#visitor = network.namespace();
    run('ip', '-n', this.#visitor.name, 'route', 'del', 'default');
    run('ip', '-n', this.#visitor.name, 'addr', 'add', `${VISITOR}/32`, 'dev', 'eth0');
  }

  static async boot(undo: Undo): Promise<RunLab> {
    const network = new LabNetwork(undo);
    return new RunLab(undo, network, await bootLaptop(undo, network, { stack: '', images: [] }));
  }

  /** Gives the host a `/srv` of its own, and a route to the visitor. */
  async #prepare(host: SshHost): Promise<void> {
    const script = 'mount -t tmpfs -o mode=755 tmpfs /srv; ip route add "$1" via "$2"';
    await host.sh(script, VISITOR, this.#visitor.address);
  }

  /** Each platform has its own copy of a project, because containers write to it under Compose. */
  #parts(platform: string, program: readonly string[]) {
    const { laptop } = this.#laptop;
    const root = `/home/${platform}`;
    mkdirSync(laptop.pathOf(root));
    const curl = ['curl', '-sfm10', '--noproxy', '*', '--interface', VISITOR];
    return {
      directoryOf: (project: string) => laptop.pathOf(join(root, project)),
      visit: async (url: string) =>
        (await tryRun('env', ...this.#visitor.prefix, ...curl, url)).stdout,
      command: (project: string, ...args: readonly string[]) =>
        laptop.try('env', `--chdir=${join(root, project)}`, ...program, ...args),
    };
  }

  async compose(): Promise<Platform> {
    const { laptop } = this.#laptop;
    const program = [join(COMPOSE_DIRECTORY, 'bin/docker-compose'), '--progress=quiet'];
    const { command, ...parts } = this.#parts('compose', program);
    await this.#prepare(laptop);
    const engines = new Engines();
    const docker = await engines.add(laptop, this.#undo);
    const list = async (project: string) =>
      (await docker.listContainers({ all: true })).filter(({ Labels }) =>
        Labels[LABEL]?.startsWith(`${project}/`),
      );
    return {
      ...parts,
      engines,
      hosts: [laptop],
      deploy: (project) => command(project, 'up', '--detach'),
      stop: (project, services) => command(project, 'stop', ...services),
      down: (project) => command(project, 'down'),
      async settled(project) {
        // The engine marks a container as restarting in the step that records its exit.
        const left = (await list(project)).filter(({ State }) => State !== 'exited');
        return left.every(({ State }) => State === 'running')
          ? left.map(({ Id }) => Id)
          : undefined;
      },
      exists: async (project) => (await list(project)).length > 0,
      describe: async (project) => (await command(project, 'ps', '--all')).stdout,
      async remove(project) {
        const { code, stderr } = await command(project, 'down', '--volumes', '--timeout=0');
        if (code !== 0) throw new Error(`cannot remove ${project}: ${stderr}`);
        await laptop.sh('rm -rf "/srv/$1"', project);
      },
    };
  }

  async #cluster(engines: Engines): Promise<readonly [SshHost, ...SshHost[]]> {
    const { addServer, skein } = this.#laptop;
    const add = async (name: string): Promise<SshHost> => {
      const host = await addServer(name);
      await this.#prepare(host);
      await engines.add(host, this.#undo);
      return host;
    };
    const hosts = await Promise.all([add('h1'), add('h2'), add('h3')]);
    for (const [index, { address }] of hosts.entries()) {
      const command = index === 0 ? ['cluster', 'init'] : ['node', 'add'];
      await skein(...command, `ssh://root@${address}`, ...SETUP);
    }
    return hosts;
  }

  async skein(): Promise<Platform> {
    const { command, ...parts } = this.#parts('skein', ['/var/lib/home/root/skein']);
    const engines = new Engines();
    const hosts = await this.#cluster(engines);
    const swarm = new Swarm(hosts[0].pathOf('/run/skein.sock'));
    this.#undo.add('close the client', () => swarm[Symbol.dispose]());
    const { control, volumes } = swarm.client;
    const servicesOf = async (project: string) =>
      ofStack(project, (await control.ListServices({})).services);
    const flags = ['--resolve-image=never', `--timeout=${WAIT_MS / 1000}s`];
    return {
      ...parts,
      engines,
      hosts,
      deploy: (project, confirms) =>
        command(project, 'stack', 'deploy', ...flags, ...(confirms ? ['--yes'] : [])),
      stop: (project, services) =>
        command(project, 'service', 'stop', ...services.map((name) => `${project}_${name}`)),
      down: (project) => command(project, 'stack', 'rm', project),
      async settled(project) {
        const services = await servicesOf(project);
        if (services.some(isUpdating)) return undefined;
        const serviceIds = services.map(({ id }) => id);
        const { tasks } = await control.ListTasks({ filters: { serviceIds } });
        if (!tasks.every(isSettled)) return undefined;
        return tasks.filter(({ status }) => status.state === TaskState.RUNNING).map(containerOf);
      },
      exists: async (project) => (await servicesOf(project)).length > 0,
      describe: async (project) =>
        (await command(project, 'stack', 'ps', '--no-trunc', project)).stdout,
      async remove(project) {
        if ((await servicesOf(project)).length > 0) await removeStack(swarm.client, project);
        for (const { id, name } of (await volumes.ListNamedVolumes({})).volumes)
          if (name.startsWith(`${project}_`))
            await until(`${name} is removed`, WAIT_MS, () => volumes.Remove({ id, name }));
      },
    };
  }
}
