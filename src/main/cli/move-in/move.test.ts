/** Cuts a move at every step, on a simulated host, with the leader's real refusals and the real plan. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { specFacts } from '../../../shared/client/consequences/facts.ts';
import { planMoveIn } from '../../../shared/client/deploy/move-in/plan.ts';
import { readOldProject } from '../../../shared/client/deploy/move-in/project.ts';
import { encodeSpec, type Plan } from '../../../shared/client/deploy/steps.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import { unfinishedMarkerOf } from '../../../shared/model/data/compose-copies.ts';
import { declaredSpecData } from '../../../shared/model/data/data.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { readStack } from '../../../shared/stack/in-memory.ts';
import { PlannedChange } from '../../../shared/wire/gen/consequences.ts';
import { ListServicesResponse } from '../../../shared/wire/gen/control.ts';
import { Node, Service } from '../../../shared/wire/gen/objects.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import {
  ForeignContainer,
  type ForeignMount,
  NamedVolume,
} from '../../../shared/wire/gen/volumes.ts';
import { LeaderLab } from '../../orchestration/leader/testing/lab.ts';
import { composeProject } from '../../workloads/volumes/foreign/project.ts';
import { composeRefusals } from '../../workloads/volumes/foreign/refusals.ts';
import { CommandError } from '../command-error.ts';
import { staleReaders, withMoveIn } from './describe.ts';
import type { Host } from './host.ts';
import { deployAround } from './move.ts';
import { obstaclesOf } from './obstacles.ts';

const FILE = {
  services: {
    db: { image: 'db', volumes: ['rows:/rows'] },
    web: { image: 'web', volumes: ['up:/up'], ports: ['80:80'] },
  },
  volumes: { rows: {}, up: {} },
  networks: { default: { ipam: { config: [{ subnet: '172.29.4.0/24' }] } } },
};
const stackOf = (file: object) =>
  readStack({ name: 's', files: { 'compose.yaml': JSON.stringify(file) } });
const DESIRED = stackOf(FILE);
const UPLOADS = { kind: 'directory', key: '/srv/s/up', target: '/up' };

const lab = new LeaderLab();
lab.lead(() => []);
await lab.write((tx) => {
  const status = { state: NodeStatusState.READY };
  tx.nodes.create(Node.create({ id: 'a', description: { hostname: 'a' }, status }));
});

type Container = {
  readonly id: string;
  readonly project: string;
  readonly mounts: readonly Partial<ForeignMount>[];
  readonly needs: readonly string[];
  /** By default, its ID is also its service and its image. */
  readonly service?: string;
  readonly image?: string;
  readonly imageVolumes?: readonly string[];
  readonly isOneOff?: boolean;
  isRunning: boolean;
  restart: string;
  startedMs: number;
};

const container = (id: string, more: Partial<Container> = {}): Container => ({
  id,
  project: 's',
  mounts: [],
  needs: [],
  isRunning: true,
  restart: 'always',
  startedMs: 1,
  ...more,
});

class Killed extends Error {}

/** A server, on which visitors upload a file between any two steps. */
class World {
  desired = DESIRED;
  containers = [
    container('db', { mounts: [{ kind: 'volume', key: 's_rows', target: '/rows' }] }),
    container('web', { mounts: [UPLOADS], needs: ['db'] }),
    container('proxy', { needs: ['web'] }),
    container('mail'),
  ];
  readonly volumes = new Map([['s_rows', { files: [] as number[], startedMs: 0 }]]);
  readonly records: NamedVolume[] = [];
  readonly services: ServiceSpec[] = [];
  readonly directory: number[] = [];
  readonly stopped: string[] = [];
  subnets: string[] = [];
  uploads = 0;
  #nowMs = 1;

  get(id: string): Container | undefined {
    return this.containers.find((each) => each.id === id);
  }

  start(only: (each: Container) => boolean = () => true): void {
    this.#nowMs += 1;
    for (const each of this.containers.filter(only))
      if (!each.isRunning) Object.assign(each, { isRunning: true, startedMs: this.#nowMs });
  }

  reboot(): void {
    for (const each of this.containers) each.isRunning = false;
    this.start(({ restart }) => restart === 'always');
  }

  /** Checks the invariants, and then lets a visitor upload. */
  serve(): void {
    const all = Array.from({ length: this.uploads }, (_, at) => at);
    const has = (key: string) => this.services.some((s) => s.annotations.name === `s_${key}`);
    for (const key of ['db', 'web']) assert.ok(!(has(key) && this.get(key)?.isRunning), key);
    const files = has('web') ? this.volumes.get('s_up')?.files : this.directory;
    assert.deepEqual(files, all);
    if (has('web') || this.get('web')?.isRunning === true) files.push(this.uploads++);
  }

  async plan(isAllowed: boolean) {
    const reported = this.containers.map(
      ({ id, project, mounts, isRunning, startedMs, ...more }) => {
        const { service = id, image = id, imageVolumes = [], isOneOff = false } = more;
        const ports = id === 'proxy' && isRunning ? [{ port: 80, protocol: 'tcp' }] : [];
        const networks = [{ id: 'net', name: 's_default', subnets: this.subnets }];
        const compose = { id, image, imageVolumes, isOneOff, startedMs, ports, networks };
        return ForeignContainer.create({
          name: id,
          service,
          project,
          mounts,
          isRunning,
          compose,
        });
      },
    );
    const holders = (name: string) => {
      const { startedMs } = this.volumes.get(name) ?? {};
      if (startedMs === undefined) return [];
      return [
        { nodeId: 'a', isLocal: true, ...(startedMs > 0 && { composeStartedMs: startedMs }) },
      ];
    };
    const inventory = { holders, containers: new Map([['a', reported]]) };
    const specs = this.desired.services.filter((spec) => !this.services.includes(spec));
    const stored = this.services.map((spec) => Service.create({ spec }));
    const facts = { ...specFacts(stored), volumes: () => this.records };
    const refusals = lab.store.view((view) =>
      composeRefusals(view, inventory, facts, PlannedChange.create({ specs })),
    );
    const GetComposeProject = async () =>
      lab.store.view((view) => composeProject(view, inventory, 's'));
    const cluster = { consequences: { GetComposeProject } };
    const { found, moveIn } = planMoveIn({
      found: refusals,
      steps: refusals.flatMap(({ step, text }) => (step ? { ...step, refusal: text } : [])),
      containers: await readOldProject(cluster, 's'),
      created: { services: specs, networks: this.desired.networks },
      names: this.desired.services.map(({ annotations }) => annotations.name),
      nodes: lab.store.view((view) => [...view.nodes.all()]),
      isBuilt: ({ annotations }) => this.desired.composeOnly?.[annotations.name]?.isBuilt === true,
      isAllowed,
    });
    const textsOf = (all: typeof found): string => all.map(({ text }) => text).join('\n');
    const refused = textsOf(found.filter(({ severity }) => severity === 'refusal'));
    return { specs, moveIn, refused, dangers: textsOf(found.filter((each) => each.dangerous)) };
  }

  /** The commands of host.ts, with a `step` before each. */
  host(step: () => void): Host {
    const act = (change: () => unknown): void => {
      step();
      change();
    };
    const remove = (name: string): void => act(() => this.volumes.delete(name));
    return {
      containers: async () => {
        step();
        const own = this.containers.filter(
          ({ project, isOneOff }) => project === 's' && isOneOff !== true,
        );
        return own.map((each) => ({ ...each, service: each.id }));
      },
      lastStartMs: async () => {
        step();
        return Math.max(...this.containers.map((each) => (each.isRunning ? 0 : each.startedMs)));
      },
      stop: async (groups) => {
        for (const id of groups.flat()) act(() => (this.get(id)!.restart = 'no'));
        for (const id of groups.flat()) act(() => (this.get(id)!.isRunning = false));
        this.stopped.push(...groups.flat());
      },
      copy: async ({ volume }, startedMs) => {
        const marker = unfinishedMarkerOf(volume);
        assert.ok(!this.volumes.has(volume) || this.volumes.has(marker));
        const files: number[] = [];
        remove(volume);
        act(() => this.volumes.set(marker, { files: [], startedMs: 0 }));
        act(() => this.volumes.set(volume, { files, startedMs }));
        act(() => files.push(...this.directory.slice(0, 1)));
        act(() => files.push(...this.directory.slice(1)));
      },
      finish: async (volumes, networkIds) => {
        if (networkIds.length > 0) act(() => (this.subnets = []));
        for (const volume of volumes) remove(unfinishedMarkerOf(volume));
      },
      discard: async (volumes, made) => {
        for (const volume of volumes) {
          const marker = unfinishedMarkerOf(volume);
          if (made.includes(volume) || this.volumes.has(marker)) [volume, marker].forEach(remove);
        }
      },
      restore: async (containers) => {
        for (const { id, restart, isRunning } of containers) {
          act(() => (this.get(id)!.restart = restart));
          if (isRunning) act(() => this.start((each) => each.id === id));
        }
      },
    };
  }

  /** Returns the refusals. `onStep` may throw, or change the host. */
  async deploy(hasShell: boolean, onStep: () => void = () => undefined): Promise<string> {
    const { specs, moveIn, refused } = await this.plan(hasShell);
    if (refused !== '') return refused;
    const step = (): void => {
      this.serve();
      onStep();
    };
    const create = async (beforeSteps?: () => Promise<void>): Promise<void> => {
      await beforeSteps?.();
      for (const spec of specs) {
        if (this.services.length > 0) step();
        this.services.push(spec);
      }
    };
    let nowMs = 0;
    const cluster = {
      clock: { nowMs: () => (nowMs += 20_000), sleep: async () => undefined },
      control: {
        ListServices: async () =>
          ListServicesResponse.create({ services: this.services.map((spec) => ({ spec })) }),
      },
    };
    const { signal } = new AbortController();
    const lock = { stack: 's', lockId: '', signal, confirm: async () => step() };
    const replan = async (): Promise<Plan> => {
      step();
      const { refused: text } = await this.plan(false);
      const refusals = [{ code: 'conflict', kind: 'service', name: '', text }] as const;
      return { refusals: text === '' ? [] : refusals, changes: [], steps: [], services: [] };
    };
    const context = { cluster, lock, replan, host: this.host(step) };
    await (moveIn === undefined ? create() : deployAround({ ...context, moveIn }, create));
    this.serve();
    return '';
  }
}

/** Yields a world for each step of a move, after `fault` has met that step. */
async function* cutWorlds(fault: (world: World, isFirst: boolean) => void): AsyncIterable<World> {
  for (let cut = 1; ; cut += 1) {
    const world = new World();
    let steps = 0;
    const onStep = (): void => void (++steps >= cut && fault(world, steps === cut));
    await world.deploy(true, onStep).catch((error: unknown) => {
      if (![Killed, ClientError, CommandError].some((kind) => error instanceof kind)) throw error;
    });
    if (steps < cut) return assert.ok(cut > 15, `only ${cut} steps`);
    yield world;
  }
}

const kill = (): never => {
  throw new Killed();
};

test('[MOVE3] [MOVE4] a move stops the counterparts and the holder of a port, dependents first, and needs consent', async () => {
  const world = new World();
  world.subnets = ['172.29.4.0/25'];
  assert.match(await world.deploy(false), /db on node a is writing[^]*holds port 80[^]*its subnet/);
  assert.match((await world.plan(true)).dangers, /stops db, web, proxy, and copies its data/);
  assert.equal(await world.deploy(true), '');
  assert.deepEqual([world.stopped, world.subnets], [['proxy', 'web', 'db'], []]);
  assert.deepEqual(world.get('mail'), container('mail'));
});

test("[MOVE3] a copied directory's other writer is stopped only if it is of the project", async () => {
  const [own, other] = [new World(), new World()];
  const mounts = [{ ...UPLOADS, key: '/srv/s', target: '/project' }];
  own.containers.push(container('cron', { mounts }));
  other.containers.push(container('cron', { mounts, project: 'tools' }));
  assert.equal(await own.deploy(true), '');
  assert.equal(own.get('cron')?.isRunning, false);
  assert.match(await other.deploy(true), /cron on node a is writing to directory \/srv\/s\/up/);
  assert.deepEqual(other.stopped, []);
});

test("[MOVE3] a container's data is not copied into a service that may be its new name", async () => {
  const world = new World();
  world.containers = [container('cache', { mounts: [UPLOADS] })];
  assert.match(await world.deploy(true), /s_web on an empty volume at \/up/);
});

test('[MOVE6] [MOVE7] after a kill at any step, a reboot or another client does no harm, and the next deploy succeeds', async () => {
  const events: readonly ((world: World) => unknown)[] = [
    () => undefined,
    (world) => world.reboot(),
    (world) => world.deploy(false),
  ];
  for (const event of events) {
    for await (const world of cutWorlds(kill)) {
      await event(world);
      world.serve();
      assert.equal(await world.deploy(true), '');
      world.reboot();
      world.serve();
      assert.equal(world.services.length, 2);
    }
  }
});

test("[MOVE7] an unfinished copy is refused also when Compose's containers are gone", async () => {
  let refused = 0;
  for await (const world of cutWorlds(kill)) {
    if (!world.volumes.has(unfinishedMarkerOf('s_up'))) continue;
    world.containers = [];
    for (const hasShell of [false, true])
      assert.match(await world.deploy(hasShell), /has not finished copying/);
    refused += 1;
  }
  assert.ok(refused > 3);
});

const startOnce = (world: World, isFirst: boolean): void => {
  if (isFirst && world.services.length === 0) world.start();
};

test("[MOVE8] no copy is used after Compose's containers have run again, during the move or after it", async () => {
  let outdated = 0;
  for (const fault of [kill, startOnce]) {
    for await (const world of cutWorlds(fault)) {
      if (world.services.length > 0) continue;
      world.start();
      world.serve();
      for (const each of world.containers) each.isRunning = false;
      assert.notEqual(await world.deploy(false), '');
      const refused = await world.deploy(true);
      if (refused === '') continue;
      assert.match(refused, /earlier copy.*"docker volume rm s_up"/);
      outdated += 1;
      world.volumes.delete('s_up');
      assert.equal(await world.deploy(true), '');
    }
  }
  assert.ok(outdated > 0);
});

test('[MOVE8] a container that has ended before the move does not outdate its copy, but a later run does', async () => {
  const kinds = [{ service: 'web', isOneOff: true }, { isOneOff: true }, { project: 'tools' }];
  for (const kind of kinds) {
    for (const mount of [UPLOADS, reportedMount('rows:/rows'), reportedMount(':/up')]) {
      const world = new World();
      const ended = container('run', { ...kind, mounts: [mount], isRunning: false, startedMs: 5 });
      world.containers.push(ended);
      assert.equal(await world.deploy(true), '');
      world.services.length = 0;
      ended.startedMs = 6;
      assert.equal((await world.plan(true)).refused.includes('earlier copy'), mount === UPLOADS);
    }
  }
});

test("[MOVE19] a volume of an earlier deploy does not replace Compose's data, but its successor does", async () => {
  // The record is from second 2. A volume that was filled by hand has none before its first task.
  const histories = [[], ['a'], ['b'], ['b', 'a']];
  const states = [
    { isRunning: true, startedMs: 1000 },
    { isRunning: false, startedMs: 1000 },
    { isRunning: false, startedMs: 3000 },
  ];
  for (const old of ['/p/data:/data', ':/data', 'dir:/data']) {
    for (const [homes, state] of histories.flatMap((h) => states.map((s) => [h, s] as const))) {
      const world = worldWith([old], dbWith(['dir:/data']), state);
      world.volumes.set('s_dir', { files: [], startedMs: 0 });
      const [home, ...formerHomes] = homes.map((nodeId) => ({ nodeId }));
      const record = { home, formerHomes, since: timestampOf(2000) };
      const nodeIds = homes.slice(0, 1);
      if (home) world.records.push(NamedVolume.create({ name: 's_dir', nodeIds, record }));
      const isSame = old === 'dir:/data' && home?.nodeId === 'a';
      const isSuccessor = homes.includes('a') && !state.isRunning && state.startedMs < 2000;
      const { refused } = await world.plan(true);
      const isFine = home === undefined || isSame || isSuccessor;
      const title = JSON.stringify({ old, homes, state, refused });
      assert.match(refused, isFine ? /^$/ : /earlier deploy.*"skein volume rm s_dir"/, title);
    }
  }
});

const failOnce = (_: World, isFirst: boolean): void => {
  if (isFirst) throw new ClientError('failed', 'No space left on device');
};

test('[MOVE9] a failure at any step restores the project, unless a service exists', async () => {
  for await (const world of cutWorlds(failOnce)) {
    const states = world.containers.map(({ isRunning, restart }) => `${isRunning} ${restart}`);
    if (world.services.length === 0) {
      assert.deepEqual(new Set(states), new Set(['true always']));
      assert.deepEqual([...world.volumes.keys()], ['s_rows']);
    } else assert.deepEqual(states, ['false no', 'false no', 'false no', 'true always']);
    assert.equal(await world.deploy(true), '');
  }
});

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  test(`[MOVE9] ${signal} at any step before the first service restores the project`, async () => {
    const others = process.rawListeners(signal);
    const own = () => process.rawListeners(signal).filter((each) => !others.includes(each));
    const early = new Set<World>();
    const interrupt = (world: World, isFirst: boolean): void => {
      if (!isFirst || world.services.length > 0) return;
      early.add(world);
      for (const listener of own()) listener(signal);
    };
    for await (const world of cutWorlds(interrupt)) {
      assert.deepEqual(own(), []);
      if (!early.has(world)) continue;
      assert.deepEqual([world.services, [...world.volumes.keys()]], [[], ['s_rows']]);
      assert.ok(world.containers.every((each) => each.isRunning && each.restart === 'always'));
    }
    assert.ok(early.size > 10);
  });
}

test('[MOVE10] another holder of a port or of the subnet, and too little space, are refused', async () => {
  const { moveIn = assert.fail(), specs } = await new World().plan(true);
  const http = { address: '', port: 80, protocol: 'tcp', program: 'nginx', process: '' };
  const fine = { root: '/d', freeBytes: 200, sizes: [100], listeners: [http], attached: [] };
  const obstacles = (survey: object, plan = moveIn): string =>
    [...obstaclesOf(plan, { ...fine, variables: [], mounts: [], ...survey }, specs)].join('\n');
  assert.equal(obstacles({ attached: ['web'] }), '');
  assert.match(obstacles({ attached: ['mail'] }), /container mail/);
  assert.match(obstacles({ freeBytes: 100 }), /make room/);
  assert.match(obstacles({ sizes: [undefined] }), /no directory/);
  const noProxy = { ...moveIn, replaced: moveIn.replaced.slice(0, 2) };
  assert.match(obstacles({}, noProxy), /the program nginx holds port 80/);
  for (const other of [
    { process: '/docker-web.scope' },
    { process: 'skein --traffic /state' },
    { protocol: 'udp' },
    { port: 81 },
  ])
    assert.equal(obstacles({ listeners: [{ ...http, ...other }] }, noProxy), '');
});

/** Such as `rows:/data`, `/srv/s/data:/data`, or `:/data` for an anonymous volume. */
function reportedMount(text: string): Partial<ForeignMount> {
  const [source = '', target = ''] = text.split(':');
  if (source.startsWith('/')) return { kind: 'directory', key: source, target };
  const key = source === '' ? 'f'.repeat(64) : `s_${source}`;
  return { kind: source === '' ? 'anonymous' : 'volume', key, volume: key, target };
}

/** Compose runs the service db with `pg:15` and these mounts. */
function worldWith(old: readonly string[], services: object, more?: Partial<Container>): World {
  const world = new World();
  world.containers = [container('db', { image: 'pg:15', mounts: old.map(reportedMount), ...more })];
  world.desired = stackOf({ services, volumes: { rows: {}, other: {}, dir: {} } });
  return world;
}

const dbWith = (volumes: readonly unknown[], more?: object) => ({
  db: { image: 'pg:15', volumes, ...more },
});

test('[MOVE13] [MOVE14] whatever the files say, a move gives a service its data with its image, or is refused', async () => {
  // From a laptop, a relative directory is the volume "dir". On the server, it is a path in some checkout.
  const sources = ['rows:', 'other:', 'dir:', '/p/data:', '/q/data:', '/p/data/sub:', ''];
  const mounts = sources.flatMap((source) =>
    ['/data', '/db', '/data/sub'].map((to) => source + to),
  );
  const variants = ['pg:15', 'pg:latest'].flatMap((image) =>
    [true, false].flatMap((isRunning) =>
      ['db', 'renamed'].map((key) => ({ image, isRunning, key })),
    ),
  );
  const pairs = ['rows:/data', '/p/data:/data', ':/data'].flatMap((old) =>
    mounts.map((mount) => ({ old, mount })),
  );
  let moves = 0;
  for (const { old, mount } of pairs) {
    for (const { image, isRunning, key } of variants) {
      // A service with another name and no common path is another service.
      if (key === 'renamed' && !mount.endsWith(':/data')) continue;
      const world = worldWith([old], { [key]: { image, volumes: [mount] } }, { isRunning });
      const { refused, specs, moveIn } = await world.plan(true);
      const [use = assert.fail()] = specs.flatMap(declaredSpecData);
      const hasData =
        use.key === reportedMount(old).key ||
        `${old} ${mount}` === '/p/data:/data /p/data/sub:/data/sub' ||
        moveIn?.copies.some(({ volume }) => volume === use.key) === true;
      // The stored volume "rows" may be a copy that was made by hand.
      const isByHand = mount === 'rows:/data';
      const isHarmless = (hasData || isByHand) && image === 'pg:15';
      const title = JSON.stringify({ old, mount, image, isRunning, key, refused });
      assert.equal(refused === '', isHarmless, title);
      if (isHarmless) moves += 1;
    }
  }
  assert.ok(moves > 20);
});

test('[MOVE13] data is not lost to a volume of the image, a tmpfs, another mount or another node', async () => {
  const elsewhere = { deploy: { placement: { constraints: ['node.hostname==b'] } } };
  for (const world of [
    worldWith(['rows:/data'], dbWith([]), { imageVolumes: ['/data'] }),
    worldWith(['rows:/data'], dbWith(['rows:/db']), { imageVolumes: ['/data'] }),
    worldWith(['rows:/data'], dbWith([{ type: 'tmpfs', target: '/data' }])),
    worldWith(['rows:/data'], dbWith(['rows:/data', 'other:/data/sub'])),
    worldWith(['/p/data:/data', 'rows:/rows'], dbWith(['rows:/data'])),
    worldWith(['rows:/data'], dbWith(['rows:/data'], elsewhere)),
  ]) {
    for (const hasShell of [true, false])
      assert.match((await world.plan(hasShell)).refused, /s_db without its data.*second deploy/);
  }
});

test('[MOVE13] [MOVE14] dropped mounts and services, built images and images without data are not refused', async () => {
  const proxied = worldWith(['rows:/data'], dbWith(['rows:/data'], { ports: ['80:80'] }));
  proxied.containers.push(container('proxy', { mounts: [reportedMount('certs:/data')] }));
  const worlds = [
    proxied,
    worldWith(['rows:/data'], { worker: { image: 'app', volumes: ['other:/data'] } }),
    worldWith(['rows:/data'], dbWith(['rows:/data'], { build: '.', image: 'app' })),
    worldWith(['rows:/data'], dbWith(['rows:/data', 'other:/cache'])),
    worldWith(['/p:/app', '/p/up:/app/up'], dbWith(['dir:/app/up'])),
    worldWith(['/p/logs:/logs', 'rows:/data'], dbWith(['rows:/data', '/q/conf:/conf:ro'])),
    worldWith(['/var/log/app:/logs'], dbWith(['other:/cache'])),
    worldWith(['/link:/data', '/real:/data'], dbWith(['/link:/data'])),
    worldWith(['/p:/app'], dbWith([], { image: 'pg:18' })),
  ];
  for (const [at, world] of worlds.entries())
    assert.equal((await world.plan(true)).refused, '', `case ${at}`);
});

const refusalOfReplicas = async (old: string, services: object): Promise<string> => {
  const world = worldWith([old], services);
  world.containers.push({ ...world.containers[0]!, id: 'db2', service: 'db' });
  return (await world.plan(true)).refused;
};

test('[MOVE3] replicas get one refusal, and no command that merges their volumes', async () => {
  assert.match(
    await refusalOfReplicas(':/data', dbWith(['dir:/data'])),
    /^cannot fill volume s_dir.*$/,
  );
  assert.match(
    await refusalOfReplicas('rows:/data', dbWith(['dir:/data'])),
    /^.*docker rm db db2$/,
  );
});

test('[MOVE11] the plan shows another image and a dropped volume, and no outage of a stopped project', async () => {
  const world = worldWith(['rows:/data'], dbWith([], { image: 'pg:18' }));
  const { specs, moveIn = assert.fail() } = await world.plan(true);
  const created = { kind: 'service', name: 's_db', id: '' } as const;
  const steps = specs.map((spec) => ({
    ...created,
    op: 'create' as const,
    spec: encodeSpec(ServiceSpec, spec),
  }));
  const changes = [{ ...created, action: 'created' as const }];
  assert.deepEqual(withMoveIn({ refusals: [], services: [], steps, changes, moveIn })[0]?.details, [
    "replaces Compose's db",
    'image: pg:15 -> pg:18',
    "the server's s_rows is no longer used",
  ]);
  const stopped = worldWith(['/p/data:/data'], dbWith(['dir:/data']), { isRunning: false });
  assert.match((await stopped.plan(true)).dangers, /it copies its data$/);
});

test('[MOVE15] each container that stays and mounts a copied directory is named', async () => {
  const { moveIn = assert.fail() } = await new World().plan(true);
  const mounts = Object.entries({
    web: '/srv/s/up',
    mail: '/srv/s/up/mail',
    backup: '/srv/s',
    sibling: '/srv/s/up2',
    metrics: '/',
    cache: 'tmpfs',
  });
  const names = Array.from(staleReaders(moveIn, mounts), ({ text }) => text.split(' ')[1]);
  assert.deepEqual(names, ['mail', 'backup']);
});
