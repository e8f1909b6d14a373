/** Which socket the containers of a manager and of a worker get, and what a restart of the manager does to it. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { SOCKET_LABEL } from '../../src/shared/model/tasks/docker-socket.ts';
import type { Service } from '../../src/shared/wire/gen/objects.ts';
import { MountType } from '../../src/shared/wire/gen/types.ts';
import {
  mountsBelow,
  socketsDirectory,
  unmountBelow,
  withOwnRun,
} from '../support/container-sockets.ts';
import { Daemon } from '../support/daemon.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { RUNS_LONG } from '../support/long.ts';
import { containerOf, Swarm } from '../support/swarm.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const SOCKET = '/var/run/docker.sock';
const TIMEOUT_MS = 120_000;

/** One engine, which a manager and a worker share. */
class Host {
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-socket-host-'));
  readonly swarm = new Swarm(join(this.directory, 'manager.sock'));
  readonly sockets: string;
  readonly #undo: Undo;
  readonly #namespace;
  #engine: DockerEngine | undefined;

  constructor(undo: Undo) {
    this.#undo = undo;
    undo.add('remove the files', () => rmSync(this.directory, { recursive: true }));
    undo.add('close the client', () => this.swarm[Symbol.dispose]());
    this.sockets = socketsDirectory(undo, 'shared');
    this.#namespace = new LabNetwork(undo).namespace();
  }

  get engine(): DockerEngine {
    return this.#engine ?? assert.fail('the engine has not started');
  }

  get address(): string {
    return `${this.#namespace.address}:2377`;
  }

  async startEngine(): Promise<void> {
    const directory = join(this.directory, 'engine');
    mkdirSync(directory);
    const prefix = [...this.#namespace.prefix, ...withOwnRun(directory)];
    this.#engine = await DockerEngine.start({ directory, undo: this.#undo, prefix });
  }

  node(role: 'manager' | 'worker', sockets: string, ...flags: readonly string[]): Daemon {
    return new Daemon({
      name: role,
      args: [
        role,
        `--hostname=${role}`,
        `--state-dir=${join(this.directory, role)}`,
        `--listen-control-api=${join(this.directory, `${role}.sock`)}`,
        `--engine-addr=unix://${this.engine.socketPath}`,
        '--publish-addr=none',
        ...flags,
      ],
      env: { SKEIN_CONTAINER_SOCKETS: sockets },
      prefix: this.#namespace.prefix,
      logFile: join(this.directory, `${role}.log`),
      undo: this.#undo,
    });
  }

  async start(manager: Daemon): Promise<void> {
    manager.start();
    await until('the manager leads', TIMEOUT_MS, () => this.swarm.leads());
  }

  create(name: string, role: 'manager' | 'worker', mode?: string): Promise<Service> {
    const mounts = [{ type: MountType.BIND, source: SOCKET, target: SOCKET, readonly: true }];
    const value = { image: 'busybox', args: ['sleep', '9999'], mounts, stopGracePeriod: {} };
    return this.swarm.createService({
      annotations: { name, labels: mode === undefined ? {} : { [SOCKET_LABEL]: mode } },
      mode: { case: 'replicated', value: { replicas: 1n } },
      task: {
        runtime: { case: 'container', value },
        placement: { constraints: [`node.role==${role}`] },
      },
    });
  }

  /** The root directory of a container, with its mounts. */
  async rootOf(container: string): Promise<string> {
    return `/proc/${await this.engine.docker('inspect', '--format={{.State.Pid}}', container)}/root`;
  }

  async containerOf(service: Service): Promise<string> {
    const [task = assert.fail()] = await this.swarm.running(service, 1, TIMEOUT_MS);
    return containerOf(task);
  }

  /** The socket that the container of a new service has. */
  async socketOf(...service: Parameters<Host['create']>): Promise<string> {
    return (await this.rootOf(await this.containerOf(await this.create(...service)))) + SOCKET;
  }
}

async function statusOf(socketPath: string, method: string, path: string): Promise<number> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ socketPath, method, path, agent: false }, resolve).on('error', reject).end();
  });
  await text(response);
  return response.statusCode ?? 0;
}

/** Which socket this is. The engine is in no swarm. */
async function modeAt(socket: string): Promise<string> {
  const read = await statusOf(socket, 'GET', '/services');
  const write = await statusOf(socket, 'DELETE', '/services/none');
  const modes: Readonly<Record<string, string>> = {
    '200 404': 'cluster',
    '200 403': 'read-only',
    '503 503': 'engine',
  };
  return modes[`${read} ${write}`] ?? `unknown: ${read} ${write}`;
}

const becomes = (socket: string, mode: string): Promise<unknown> =>
  until(`${socket} is in mode ${mode}`, TIMEOUT_MS, async () => (await modeAt(socket)) === mode);

async function checkWorker(host: Host): Promise<void> {
  const { worker: token } = (await host.swarm.cluster()).rootCa.joinTokens;
  const flags = [`--join-addr=${host.address}`, `--join-token=${token}`];
  const worker = host.node('worker', host.sockets, ...flags);
  worker.start();
  assert.equal(await modeAt(await host.socketOf('asks', 'worker', 'cluster')), 'engine');
  const refused = await host.create('refused', 'worker', 'read-only');
  await until('the worker rejects the read-only task', TIMEOUT_MS, async () =>
    (await host.swarm.tasks(refused)).some(({ status }) =>
      status.err.startsWith('cannot mount the read-only Docker socket: this node is not a manager'),
    ),
  );
  await host.swarm.remove(refused);
  await worker.stop();
}

test(
  'containers get the Docker API of their manager',
  { skip: whyNoEngine() ?? false },
  async (t) => {
    using undo = new Undo();
    const host = new Host(undo);
    await host.startEngine();
    const listen = `--listen-remote-api=${host.address}`;
    const manager = host.node('manager', host.sockets, listen);
    await host.start(manager);
    const { id } = await host.swarm.readyNode('manager', TIMEOUT_MS);
    assert.deepEqual(readdirSync(host.sockets), [], 'nothing is created before its first use');
    const full = await host.socketOf('full', 'manager');
    const readOnly = await host.socketOf('read-only', 'manager', 'read-only');
    const files = (): number => readdirSync(join(host.sockets, id, 'cluster')).length;

    await t.test(
      '[SOCK1] the label selects the socket, with the access rights of the engine',
      async () => {
        const engine = await host.socketOf('engine', 'manager', 'engine');
        const modes = await Promise.all([full, readOnly, engine].map(modeAt));
        assert.deepEqual(modes, ['cluster', 'read-only', 'engine']);
        const [ours, theirs] = [full, engine].map((path) => statSync(path));
        assert.deepEqual([ours?.gid, ours?.mode], [theirs?.gid, theirs?.mode]);
      },
    );

    if (!RUNS_LONG) return;

    await t.test('[SOCK1] [SOCK4] a worker never gives out the API', () => checkWorker(host));

    await t.test(
      '[SOCK2] [SOCK3] the sockets survive stops and kills, and nothing piles up',
      async () => {
        const counts = new Set<string>();
        for (const end of ['stop', 'kill', 'kill'] as const) {
          await manager[end]();
          await assert.rejects(modeAt(full), { code: 'ECONNREFUSED' });
          await host.start(manager);
          await becomes(full, 'cluster');
          await becomes(readOnly, 'read-only');
          const inContainer = await host.engine.docker('ps', '--quiet', '--filter=name=full');
          const table = await host.engine.inside(inContainer, 'grep', '-c', SOCKET, '/proc/mounts');
          counts.add(
            `${mountsBelow(host.sockets).length} mounts, ${files()} files, ${table} inside`,
          );
        }
        assert.deepEqual([...counts], ['4 mounts, 4 files, 2 inside']);
        assert.deepEqual(mountsBelow(join(host.directory, 'manager')), []);
      },
    );

    await t.test(
      '[SOCK2] [SOCK3] after a reboot, a container may start before the manager',
      async () => {
        const { services } = await host.swarm.control.ListServices({});
        for (const service of services)
          await host.swarm.control.RemoveService({ serviceId: service.id });
        await until('the containers are gone', TIMEOUT_MS, async () => {
          return (await host.engine.docker('ps', '--quiet', '--filter=name=full')) === '';
        });
        await manager.kill();
        unmountBelow(host.sockets);
        // The mount that the dispatcher sends to an engine.
        const source = join(host.sockets, id, 'cluster/docker.sock');
        const mount = `--mount=type=bind,src=${source},dst=${SOCKET},bind-propagation=rslave`;
        const early = await host.engine.docker(
          'run',
          '--detach',
          mount,
          'busybox',
          'sleep',
          '9999',
        );
        await host.start(manager);
        await becomes((await host.rootOf(early)) + SOCKET, 'cluster');
        await host.engine.docker('rm', '--force', early);
        await manager.stop();
        assert.deepEqual([mountsBelow(host.sockets), files()], [[], 1]);
      },
    );

    await t.test('[SOCK2] a manager that cannot mount links to its socket', async () => {
      const unusable = host.node('manager', join(host.directory, 'manager.log'), listen);
      await host.start(unusable);
      const container = await host.containerOf(await host.create('linked', 'manager', 'read-only'));
      const socket =
        (await host.rootOf(container)) + (await host.engine.inside(container, 'readlink', SOCKET));
      assert.equal(await modeAt(socket), 'read-only');
      await unusable.kill();
      await host.start(unusable);
      await becomes(socket, 'read-only');
      await unusable.stop();
    });

    await t.test('[SOCK3] a node that leaves removes its sockets', async () => {
      await host.start(manager);
      await until('the node accepts the request', TIMEOUT_MS, () =>
        host.swarm.client.operations.Leave({ force: true }),
      );
      await manager.ended;
      assert.deepEqual(readdirSync(host.sockets), []);
      assert.ok(!existsSync(join(host.directory, 'manager/sockets')));
    });
  },
);
