/** Three hosts with the shop, and what the test can read from them. */
import assert from 'node:assert/strict';
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from 'esbuild';
import { millisOf } from '../../../src/shared/model/time.ts';
import type { Node } from '../../../src/shared/wire/gen/objects.ts';
import type { ManagerReport } from '../../../src/shared/wire/gen/operations.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { VolumeRecord } from '../../../src/shared/wire/gen/volume_records.ts';
import { imagesDirectory } from '../../support/images.ts';
import { type Knot, startKnot } from '../../support/knot.ts';
import { TestRegistry } from '../../support/registry.ts';
import { SHOP_DIRECTORY } from '../../support/shop/shop.ts';
import { containerOf } from '../../support/swarm.ts';
import { until } from '../../support/until.ts';
import type { JsonMessage, Webhook } from '../../support/webhook.ts';
import { type Container, differences, isUpdating } from './checks/convergence.ts';
import { Clients, ZONE } from './clients.ts';
import { hostTemplate } from './lab/cache.ts';
import { GATEWAY, Host, type RunPaths } from './lab/host.ts';
import { shell } from './lab/shell.ts';
import {
  clockTime,
  type DatabaseStart,
  type AlertMessage,
  HOST_NAMES,
  noObservations,
  type Observations,
  PASSWORD,
  type ProblemList,
  type Span,
  VOLUME,
} from './observations.ts';
import { CONVERGE_MS, remaining } from './remaining.ts';
import { COPY_EVERY_MS, hasVolumePool, healthCheckOf, recoveryMsOf, type Trait } from './traits.ts';

export type ClusterOptions = RunPaths & {
  /** The run's name, which seeds the checked bodies. */
  readonly name: string;
  readonly traits: readonly Trait[];
  readonly binary: string;
  /** The version that the cluster starts with. */
  readonly firstBinary: string;
  /** Whether Skein runs under libfaketime on each host. */
  readonly hasFakeClock: boolean;
  /** The time between two requests on one path at one host. */
  readonly periodMs: number;
};

/** How many exchanges of the byte check each path must complete after each step. */
const INTACT_EXCHANGES = 2;

/** The results of the calls that succeed. During a fault, some hosts do not respond. */
async function responses<T>(calls: readonly Promise<T>[]): Promise<T[]> {
  return (await Promise.allSettled(calls)).flatMap((call) =>
    call.status === 'fulfilled' ? [call.value] : [],
  );
}

/** How many containers a service has when the cluster has converged. */
function containersOf({ annotations, mode }: ServiceSpec): number | 'global' {
  if (annotations.name.endsWith('_migrate') || mode?.case === 'replicatedJob') return 0;
  return mode?.case === 'replicated' ? Number(mode.value.replicas) : 'global';
}

export class Cluster {
  readonly options: ClusterOptions;
  readonly hosts: readonly Host[];
  readonly managers: readonly Host[];
  readonly seen: Observations;
  readonly clients: Clients;
  /** Whether the volume has automatic failover. */
  isLeased = false;
  /** While this is set, the registry drops every connection. */
  isRegistryDown = false;
  /** What must still hold after the last step. Each throws if it does not. */
  readonly lastChecks: (() => Promise<void>)[] = [];
  readonly #webhook: Webhook;
  #names = 0;

  constructor(options: ClusterOptions, webhook: Webhook) {
    this.#webhook = webhook;
    this.options = options;
    this.seen = noObservations(options.traits);
    this.hosts = HOST_NAMES.map((name) => new Host(name, options, options.firstBinary));
    if (options.hasFakeClock) for (const host of this.hosts) host.clock.install();
    if (options.traits.includes('one-manager'))
      for (const host of this.hosts.slice(1)) host.role = 'worker';
    this.managers = this.hosts.filter(({ role }) => role === 'manager');
    for (const name of ['probe', 'web', 'vault']) mkdirSync(join(options.work, name));
    this.clients = new Clients(this.hosts, this.seen, join(options.work, 'probe/samples.sock'));
  }

  log(text: string): void {
    process.stdout.write(`${clockTime(Date.now())} ${text}\n`);
  }

  host(name: string | undefined): Host {
    return this.hosts.find((host) => host.name === name) ?? assert.fail(`there is no host ${name}`);
  }

  /** The other two hosts, beginning with the next one. */
  others(host: Host): [Host, Host] {
    const after = (count: number): Host =>
      this.host(HOST_NAMES[(this.hosts.indexOf(host) + count) % 3]);
    return [after(1), after(2)];
  }

  /** Where the operator runs a command that is meant for `host`. */
  managerFor(host: Host): Host {
    return host.role === 'manager' ? host : this.host('h1');
  }

  uniqueName(prefix: string): string {
    return `${prefix}-${(this.#names += 1)}`;
  }

  /** Writes a file that every host can read, and returns its path. */
  write(name: string, content: string): string {
    const path = join(this.options.work, name);
    writeFileSync(path, content);
    return path;
  }

  /** Prepares a release, and returns the command that deploys it. */
  release(name: string): string[] {
    this.write('web/release', name);
    return [
      'stack',
      'deploy',
      '--resolve-image=never',
      '-c',
      join(this.options.work, 'compose.yaml'),
      'shop',
    ];
  }

  async start(): Promise<void> {
    const webhookUrl = this.#webhook.url('/alerts');
    const teamFile = this.write('webhook', webhookUrl);
    const first = this.host('h1');
    const skein = async (...args: readonly string[]): Promise<string> => {
      const { code, stdout, stderr } = await first.command(...args);
      assert.equal(code, 0, `skein ${args.join(' ')}: ${stdout}${stderr}`);
      return stdout;
    };
    const template = await hostTemplate(first);
    await this.#writeProject(template, webhookUrl);
    first.flags = ['--default-addr-pool=10.64.128.0/17'];
    first.skein.start();
    await Promise.all(
      this.hosts.map(async (host) => {
        await shell(`cp ${template}/*.ext4 '${host.directory}'`);
        await host.powerOn();
      }),
    );
    await Promise.all(this.others(first).map((host) => this.join(host, first)));
    this.log('the nodes have joined');
    if (first.binary === this.options.binary) await this.createPools();
    const passphrase = this.write('passphrase', 'the passphrase of a test');
    await Promise.all([
      skein(
        'backup',
        'target',
        'create',
        'vault',
        join(this.options.work, 'vault'),
        `--passphrase-file=${passphrase}`,
      ),
      skein('alert', 'add', 'team', '--after=5s', `--url-file=${teamFile}`),
      skein(
        'alert',
        'add',
        'pager',
        '--type=json',
        '--heartbeat=10s',
        `--url-file=${this.write('pager', this.#webhook.url('/pager'))}`,
      ),
    ]);
    await skein(...this.release('first'));
    if (this.managers.length === 1) {
      const isOnWorker = (await this.hostOf('shop_db')) !== first;
      if (isOnWorker !== this.options.traits.includes('db-on-worker'))
        await skein('volume', 'move', VOLUME, isOnWorker ? 'h1' : 'h2');
    }
    await until('the tables exist', CONVERGE_MS, () =>
      this.clients.request(first, 'port', 'POST /migrate'),
    );
    // The stand-in for the Postgres image does not sync a new database.
    const database = await this.hostOf('shop_db');
    await database.shell('sync -f /var/lib/docker');
    const { traits } = this.options;
    const notStandby = traits.includes('standby-on-manager')
      ? this.others(first).find((host) => host !== database)
      : first;
    const paused = traits.includes('db-on-worker') ? notStandby?.name : undefined;
    if (paused) await skein('node', 'update', '--availability=pause', paused);
    // Not earlier, because a failover to a copy without the tables would end the run.
    await skein('volume', 'update', '--copies=1', `--copy-every=${COPY_EVERY_MS / 1000}s`, VOLUME);
    if (paused) {
      await this.awaitStandbyCopy();
      await skein('node', 'update', '--availability=active', paused);
    }
    this.clients.start(await skein('cert', 'root'), this.options.periodMs, this.options.name);
  }

  /** A run that starts on the last release gets its pools after the upgrade. */
  async createPools(): Promise<void> {
    const hosts = this.hosts.filter(({ name }) => hasVolumePool(this.options.traits, name));
    await Promise.all(
      hosts.map(async (host) => {
        const { code, stderr } = await this.managerFor(host).command(
          'node',
          'pool',
          'create',
          host.name,
          '--size=1G',
        );
        assert.equal(code, 0, `the pool of ${host.name}: ${stderr}`);
        host.hasPool = true;
      }),
    );
  }

  async #writeProject(template: string, webhookUrl: string): Promise<void> {
    const { work, periodMs, traits } = this.options;
    const app = join(import.meta.dirname, 'app');
    await build({
      entryPoints: {
        'web/web': `${app}/web.ts`,
        'web/migrate': `${app}/migrate.ts`,
        'probe/api': `${app}/api.ts`,
        'probe/probe': `${app}/probe.ts`,
        'probe/single': `${app}/single.ts`,
      },
      outdir: work,
      outExtension: { '.js': '.mjs' },
      bundle: true,
      platform: 'node',
      format: 'esm',
    });
    for (const name of ['compose.yaml', 'files.yaml'])
      copyFileSync(join(app, name), join(work, name));
    copyFileSync(join(SHOP_DIRECTORY, 'compose.yaml'), join(work, 'shop.yaml'));
    this.write('db-password.txt', PASSWORD);
    this.write('web/Dockerfile', 'FROM local/base\nCOPY web.mjs migrate.mjs release /app/\n');
    this.write('probe/password', PASSWORD);
    const { intervalMs, retries } = healthCheckOf(traits);
    const variables = Object.entries({
      RUNTIME: `${template}/node`,
      PROBE: `${work}/probe`,
      PERIOD_MS: periodMs,
      OUTSIDE: webhookUrl,
      POOLED: traits.includes('pooled'),
      DB_IMAGE: traits.includes('registry') ? await this.#startRegistry() : 'postgres:18-alpine',
      RECOVERY_SECONDS: recoveryMsOf(traits) / 1000,
      CHECK_INTERVAL: `${intervalMs}ms`,
      CHECK_RETRIES: retries,
    });
    this.write('.env', variables.map(([name, value]) => `${name}=${value}\n`).join(''));
  }

  /** Returns a reference to the Postgres image that only the registry can resolve. The hosts have its layer, so a pull is cheap. */
  async #startRegistry(): Promise<string> {
    const { work } = this.options;
    await shell(`tar -xf '${imagesDirectory()}/postgres.tar' -C '${work}' config.json layer.tar`);
    const read = (name: string): Buffer => readFileSync(join(work, name));
    const registry = await TestRegistry.start(GATEWAY);
    registry.scheme = 'none';
    registry.intercept = ({ socket }) => {
      if (this.isRegistryDown) socket.destroy();
      return this.isRegistryDown;
    };
    const digest = registry.putImage('db', '18', read('config.json'), read('layer.tar'));
    return `${registry.host}/db:18@${digest}`;
  }

  /** Starts Skein on `host` as a new node, and waits until it is ready. */
  async join(host: Host, manager: Host): Promise<void> {
    const token = await until('a manager has the join token', CONVERGE_MS, async () => {
      const { clusters } = await manager.ask(({ control }, options) =>
        control.ListClusters({}, options),
      );
      return clusters[0]?.rootCa.joinTokens[host.role];
    });
    host.flags = [`--join-addr=${manager.address}:2377`, `--join-token=${token}`];
    host.skein.start();
    await until(
      `${host.name} has joined`,
      CONVERGE_MS,
      async () => (await this.node(host, host))?.status.state === NodeStatusState.READY,
    );
  }

  /** The node of `host`, according to `manager`. */
  async node(host: Host, manager: Host): Promise<Node | undefined> {
    const { nodes } = await this.managerFor(manager).ask(({ control }, options) =>
      control.ListNodes({}, options),
    );
    return nodes.find(({ description }) => description?.hostname === host.name);
  }

  startDnsServer(): Promise<Knot> {
    const directory = join(this.options.work, 'knot');
    return startKnot({ directory, zone: ZONE, address: GATEWAY, port: 5353 });
  }

  async volume(wanted = VOLUME): Promise<VolumeRecord> {
    const { volumes } = await (
      await this.leader()
    ).ask((client, options) => client.volumes.ListNamedVolumes({}, options));
    return (
      volumes.find(({ name, record }) => name === wanted && record)?.record ??
      assert.fail(`${wanted} has no record`)
    );
  }

  async awaitStandbyCopy(): Promise<void> {
    await until('the volume has a standby copy', CONVERGE_MS, async () => {
      await sleep(1000);
      return (await this.volume()).standbys.some(({ directory }) => directory !== '');
    });
  }

  /** Records the listeners at which connections wait to be accepted, on each host that is on. */
  async recordAcceptQueues(): Promise<void> {
    await responses(
      this.hosts.map(async (host) => {
        const [atMs, table] = [Date.now(), await host.shell('ss -ltn')];
        for (const [, length, listener = ''] of table.matchAll(/^LISTEN +([1-9]\d*) +\d+ +(\S+)/gm))
          this.seen.acceptQueues.push({ atMs, host: host.name, listener, length: Number(length) });
      }),
    );
  }

  alerts(): JsonMessage['firing'] {
    return this.#webhook.messages('/alerts').flatMap(({ firing }) => firing);
  }

  /** What the alert with the default delay has sent. */
  pages(): AlertMessage[] {
    return this.#webhook.received
      .filter(({ path }) => path === '/pager')
      .map(({ body, atMs }) => ({ ...JSON.parse(body), atMs }));
  }

  async raftStatus(host: Host): Promise<ManagerReport> {
    return (await host.ask(({ operations }, options) => operations.Status({}, options))).manager;
  }

  leader(): Promise<Host> {
    return until('a manager leads', CONVERGE_MS, () =>
      Promise.any(
        this.managers.map(async (host) => {
          const { leader, raftId } = await this.raftStatus(host);
          assert.equal(leader, raftId);
          return host;
        }),
      ),
    );
  }

  /** Resolves when `host` has a leader, and has applied what another manager had committed just before. */
  async follows(host: Host): Promise<void> {
    await until(`${host.name} follows a leader`, CONVERGE_MS, async () => {
      await sleep(200);
      if ((await this.raftStatus(host)).leader === 0n) return false;
      if (this.managers.length === 1) return true;
      const others = await responses(this.others(host).map((other) => this.raftStatus(other)));
      const own = await this.raftStatus(host);
      return others.some(
        ({ leader, commitIndex }) => leader === own.leader && commitIndex <= own.appliedIndex,
      );
    });
  }

  async containers(service?: string): Promise<Container[]> {
    const all = (await Promise.all(this.hosts.map((host) => host.containers()))).flat();
    return all.filter((container) => service === undefined || container.service === service);
  }

  /** The containers of the hosts whose Docker responds. */
  async visibleContainers(): Promise<Container[]> {
    return (await responses(this.hosts.map((host) => host.containers()))).flat();
  }

  async hostOf(service: string): Promise<Host> {
    const containers = await this.containers(service);
    assert.equal(containers.length, 1, `${service} has ${containers.length} containers`);
    return this.host(containers[0]?.host);
  }

  async databaseStart(): Promise<DatabaseStart> {
    const host = await this.hostOf('shop_db');
    const { Id, State } = await host.inspect('shop_db');
    const line = await host.shell(
      `docker logs --timestamps ${Id} 2>&1 | grep -a 'ready to accept connections' | head -1`,
    );
    const startedMs = Date.parse(State.StartedAt);
    // A full disk can lose the line.
    const acceptsMs = line === '' ? startedMs : Date.parse(line.split(' ')[0] ?? '');
    return { host: host.name, startedMs, acceptsMs };
  }

  /** Records the list of each manager that responds. */
  problemLists(): Promise<ProblemList[]> {
    const atMs = Date.now();
    return responses(
      this.managers.map(async (host) => {
        const { problems } = await host.ask((client, options) =>
          client.problems.ListProblems({}, options),
        );
        const list = {
          atMs,
          host: host.name,
          problems: problems.map(({ code, name, reason, command, lastSeen }) => ({
            code,
            name,
            reason,
            command,
            isPast: lastSeen !== undefined,
          })),
        };
        this.seen.problemLists.push(list);
        return list;
      }),
    );
  }

  /** Waits until the cluster runs what it should and serves every path. Records whether it did. */
  async converges(what: string): Promise<boolean> {
    const sinceMs = Date.now();
    let loggedMs = sinceMs;
    const wrong = await remaining(async () => {
      const found = await this.#differences(sinceMs);
      found.push(...(this.clients.bytes?.lacking(INTACT_EXCHANGES, sinceMs) ?? []));
      if (found.length > 0 && Date.now() - loggedMs > 15_000) {
        loggedMs = Date.now();
        this.log(`waiting: ${found.join('; ')}`);
      }
      return found;
    });
    this.seen.convergence.push({ atMs: Date.now(), what, wrong });
    return wrong.length === 0;
  }

  async #differences(sinceMs: number): Promise<string[]> {
    const leader = await this.leader();
    const [{ nodes }, { services }, { tasks }, { volumes }] = await leader.ask((client, options) =>
      Promise.all([
        client.control.ListNodes({}, options),
        client.control.ListServices({}, options),
        client.control.ListTasks({}, options),
        client.volumes.ListNamedVolumes({}, options),
      ]),
    );
    for (const { id, status, serviceId, nodeId } of tasks) {
      if (!status.err.includes('unhealthy')) continue;
      this.seen.unhealthyTasks[id] ??= {
        atMs: millisOf(status.timestamp),
        service: services.find((each) => each.id === serviceId)?.spec.annotations.name ?? serviceId,
        host: nodes.find((each) => each.id === nodeId)?.description?.hostname ?? nodeId,
      };
    }
    const isRecent = ({ endMs }: Span): boolean => endMs >= Math.max(sinceMs, Date.now() - 5000);
    const managers = nodes.filter(({ managerStatus }) => managerStatus !== undefined);
    for (const { description } of managers) {
      const host = this.host(description?.hostname);
      assert.notEqual((await this.raftStatus(host)).leader, 0n, `${host.name} has no leader`);
    }
    return differences({
      nodes: nodes.map(({ description, status, spec }) => ({
        name: description?.hostname ?? '',
        isReady: status.state === NodeStatusState.READY,
        isDrained: spec.availability === NodeSpecAvailability.DRAIN,
      })),
      services: services.map(({ spec, updateStatus }) => ({
        name: spec.annotations.name,
        replicas: containersOf(spec),
        isUpdating: isUpdating(updateStatus?.state),
      })),
      // The tasks of a removed node keep their last state.
      reported: tasks
        .filter(
          ({ status, desiredState }) =>
            status.state === TaskState.RUNNING && desiredState === TaskState.RUNNING,
        )
        .map((task) => containerOf(task).slice(0, 12)),
      busyVolumes: volumes
        .filter(({ record }) => record?.operation !== undefined)
        .map(({ name }) => name),
      containers: await this.containers(),
      samples: this.seen.samples.filter(isRecent),
      ...(this.options.traits.includes('pooled') && { orders: this.seen.orders.filter(isRecent) }),
    });
  }
}
