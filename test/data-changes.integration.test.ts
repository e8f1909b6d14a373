/** Each kind of mount, in each change, through each client. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import * as library from '../src/main/api.ts';
import { FakeTerminal } from '../src/main/cli/testing/control-socket.ts';
import { run, socket, useCluster } from '../src/main/commands/testing/typed.ts';
import { warningText } from '../src/shared/client/consequences/check.ts';
import { deployStack } from '../src/shared/client/deploy/testing/deploy.ts';
import type { Action } from '../src/shared/console/protocol.ts';
import { serviceJson } from '../src/shared/docker-api/to-docker.ts';
import type { ServiceMountsRecord } from '../src/shared/wire/gen/mounts.ts';
import { Service } from '../src/shared/wire/gen/objects.ts';
import { VolumeMode } from '../src/shared/wire/gen/volume_records.ts';
import { act, checkAction } from '../src/workers/http/console/actions.ts';
import {
  DEPLOY_FLAGS,
  emptyCluster,
  runOn,
  stackOfFile,
  withOlderLeader,
} from './support/data-lab.ts';
import { type DockerApi, serveDockerApi } from './support/docker-api.ts';
import { RUNS_LONG } from './support/long.ts';
import { updateMountsRecord } from '../src/main/workloads/volumes/node-data/stored.ts';
import { realEnv } from '../src/main/env.ts';

/** A mount at /data, as a Compose file and `--mount` write it. */
type Mount = { readonly entry: string; readonly volumes: object; readonly flag: string };

const volume = (name: string, options: Record<string, string> = {}): Mount => ({
  entry: `${name}:/data`,
  volumes: { [name]: { driver_opts: options } },
  flag: [
    `src=s_${name},dst=/data`,
    ...Object.entries(options).map(([key, value]) => `volume-opt=${key}=${value}`),
  ].join(),
});

const MOUNTS: Readonly<Record<string, (name: string) => Mount>> = {
  named: volume,
  bind: (name) => ({
    entry: `/srv/${name}:/data`,
    volumes: {},
    flag: `type=bind,src=/srv/${name},dst=/data`,
  }),
  'o: bind': (name) => volume(name, { type: 'none', o: 'bind', device: `/srv/${name}` }),
  anonymous: (name) =>
    name === 'old' ? { entry: '/data', volumes: {}, flag: 'dst=/data' } : volume(name),
  NFS: (name) => volume(name, { type: 'nfs', o: 'addr=192.0.2.9', device: `:/${name}` }),
};

const fileOf = ({ entry, volumes }: Mount, more: object = {}, name = 'db') => ({
  services: { [name]: { image: 'db:1', volumes: [entry], ...more } },
  volumes: { ...volumes, extra: {} },
});

const CLIENTS = ['command', 'deploy', 'console', 'library', 'older leader', 'docker'] as const;
type Client = (typeof CLIENTS)[number];
type Command = readonly [Parameters<typeof run>[0], ...string[]];
type Cell = {
  readonly api: DockerApi;
  readonly old: Mount;
  readonly other: Mount;
  readonly id: string;
  /** By default, each client accepts dangerous changes. */
  readonly refusesDangers?: true;
};

type Change = {
  /** Service keys of the earlier deploys. By default there is one, without keys. */
  readonly earlier?: (old: Mount) => readonly object[];
  readonly nodeIds?: readonly string[];
  readonly mode?: VolumeMode;
  /** One outcome for each of `MOUNTS`. */
  readonly outcomes: string;
  /** Matches every warning and refusal. */
  readonly says?: RegExp;
  /** Matches the messages that are not about data. */
  readonly unrelated?: RegExp;
  /** The outcomes where the change creates a service with Compose's defaults, if they differ. */
  readonly composeOutcomes?: string;
  /** The outcomes under an older leader, if they differ. */
  readonly olderOutcomes?: string;
  /** These clients warn where the others refuse. */
  readonly lenient?: readonly Client[];
  readonly file?: (cell: Cell) => object;
  readonly prunes?: boolean;
  readonly command?: (cell: Cell) => Command;
  readonly action?: Action;
  readonly call?: (
    cluster: library.Cluster,
    id: string,
    options: library.CheckOptions,
  ) => Promise<unknown>;
  /** For Docker's API, if there is no file: the query of an update that raises `ForceUpdate`. */
  readonly query?: string;
  /** Why a client does not apply. */
  readonly absent?: Partial<Record<Client, string>>;
};

const BY_PLAN = { console: 'it changes specs only with the plans of the library' };
const NO_FILE = { deploy: 'a file cannot ask for it' };
const NO_FIELD = { docker: 'the response has no Warnings' };
const service = 's_db';
const APART = { 'com.skein.data': 'separate' };

const edit = (more: object, ...flags: string[]) => ({
  file: ({ old }: Cell) => fileOf(old, more),
  command: (): Command => ['service:update', '-d', ...flags, service],
  absent: BY_PLAN,
});

const scale = (from: number, replicas: number, deploy: object = {}): Omit<Change, 'outcomes'> => ({
  earlier: () => [{ deploy: { ...deploy, replicas: from } }],
  file: ({ old }) => fileOf(old, { deploy: { ...deploy, replicas } }),
  command: () => ['service:scale', '-d', `${service}=${replicas}`],
  action: { verb: 'scale', service, replicas },
  call: (cluster, id, options) => library.scaleService(cluster, id, replicas, options),
});

const create = (name: string): Omit<Change, 'outcomes'> => ({
  file: ({ old }) => fileOf(old, {}, name),
  command: ({ old }) => [
    'service:create',
    '-d',
    '--name',
    `s_${name}`,
    '--mount',
    old.flag,
    'db:1',
  ],
  absent: BY_PLAN,
});

const verb = (name: 'stop' | 'restart' | 'rollback'): Omit<Change, 'outcomes'> => ({
  command: () => [`service:${name}`, '-d', service],
  action: { verb: name, service },
  call: {
    stop: library.stopService,
    restart: library.restartService,
    rollback: library.rollbackService,
  }[name],
  absent: NO_FILE,
});

const drain: Omit<Change, 'outcomes'> = {
  command: () => ['node:drain', '-d', '--yes', 'm1'],
  action: { verb: 'drain', node: 'm1' },
  call: (cluster, _, options) => library.drainNode(cluster, 'node1', options),
  absent: { ...NO_FILE, ...NO_FIELD },
  says: /stops and waits|cannot leave node|stays behind|without (?:its|the|that) data/,
  unrelated: /moves to another node$|the leader cannot say/,
};

const DISCARDS = { outcomes: 'safe safe safe warned safe', says: /discards/ };
const SPLITS = {
  outcomes: 'warned warned warned safe warned',
  says: /only one replica of|volume s_old at the same time\./,
};
const SAFE = { outcomes: 'safe safe safe safe safe' };
const START_FIRST = { deploy: { update_config: { order: 'start-first' } } };

const CHANGES: Readonly<Record<string, Change>> = {
  'a new service': {
    ...create('db'),
    ...DISCARDS,
    earlier: () => [],
    says: /not backed up/,
    composeOutcomes: SAFE.outcomes,
  },
  'a new variable': { ...edit({ environment: ['A=1'] }, '--env-add', 'A=1'), ...DISCARDS },
  'start-first': {
    ...edit(START_FIRST, '--update-order', 'start-first'),
    outcomes: 'warned warned warned safe warned',
    says: /at the same time/,
  },
  'an update after start-first': {
    ...edit({ ...START_FIRST, user: 'a' }, '--user', 'a'),
    ...DISCARDS,
    earlier: () => [START_FIRST],
  },
  'another source': {
    file: ({ other }) => fileOf(other),
    command: ({ other }) => ['service:update', '-d', '--mount-add', other.flag, service],
    absent: BY_PLAN,
    outcomes: 'warned warned warned warned warned',
    says: /is not copied|discards/,
  },
  'a removed mount': {
    ...edit({ volumes: [] }, '--mount-rm', '/data'),
    outcomes: 'warned warned warned warned warned',
    says: /no longer mounts|discards/,
  },
  'a constraint that excludes a loose volume': {
    ...edit(
      { deploy: { placement: { constraints: ['node.id==node2'] } } },
      '--constraint-add',
      'node.id==node2',
    ),
    mode: VolumeMode.LOOSE,
    outcomes: 'warned warned warned warned safe',
    says: /stays behind|new task waits|starts without/,
  },
  'a rename that keeps the old service': {
    ...create('pg'),
    outcomes: 'refused refused refused warned refused',
    composeOutcomes: 'refused refused refused safe refused',
    lenient: ['command', 'docker'],
    says: /together with service s_db|not backed up/,
  },
  'a rollback': {
    ...verb('rollback'),
    ...DISCARDS,
    earlier: () => [{}, { environment: ['A=1'] }],
    query: '&rollback=previous',
  },
  'a rollback over an upgrade': {
    ...verb('rollback'),
    earlier: () => [{}, { image: 'db:2' }],
    query: '&rollback=previous',
    outcomes: 'warned warned warned warned warned',
    says: /returns to its earlier image db:1|discards/,
  },
  'a restart': { ...verb('restart'), ...SAFE, query: '' },
  'a restart with start-first': {
    ...verb('restart'),
    ...DISCARDS,
    earlier: () => [START_FIRST],
    query: '',
  },
  'a stop': { ...verb('stop'), ...DISCARDS, absent: { ...NO_FILE, docker: 'it has no such call' } },
  'scaling up on shared data': {
    ...scale(1, 2),
    outcomes: 'warned warned warned safe warned',
    says: /at the same time/,
  },
  'scaling up without sharing': { ...scale(1, 2, { labels: APART }), ...SPLITS },
  'scaling up with replicas kept apart': {
    ...scale(1, 2, { placement: { max_replicas_per_node: 1 } }),
    ...SPLITS,
  },
  'scaling down on shared data': { ...scale(2, 1), ...DISCARDS, nodeIds: ['node1', 'node1'] },
  'scaling down on split data': {
    ...scale(2, 1, { labels: APART }),
    nodeIds: ['node1', 'node2'],
    outcomes: 'warned warned warned warned safe',
    says: /is not merged|discards/,
  },
  'scaling to zero': { ...scale(1, 0), ...DISCARDS },
  'a removal': {
    ...DISCARDS,
    says: /deletes that data/,
    file: () => ({ services: { web: { image: 'web' } } }),
    prunes: true,
    command: () => ['service:rm', service],
    absent: { ...BY_PLAN, ...NO_FIELD },
  },
  'a drain': {
    ...drain,
    outcomes: 'warned warned warned warned safe',
    olderOutcomes: 'safe safe safe warned safe',
  },
  'a drain of a loose volume': {
    ...drain,
    mode: VolumeMode.LOOSE,
    outcomes: 'refused warned warned warned safe',
    olderOutcomes: 'warned safe safe warned safe',
    lenient: ['library'],
  },
  'a move of another volume of the service': {
    earlier: ({ entry }) => [{ volumes: [entry, 'extra:/extra'] }],
    command: () => ['volume:move', '-d', 's_extra', 'w1'],
    call: async (cluster, _, { onWarnings }) => {
      const { volumes } = await cluster.volumes.ListNamedVolumes({});
      const { id } = volumes.find(({ name }) => name === 's_extra') ?? assert.fail();
      onWarnings?.(
        (await library.checkChange(cluster, { movedVolumeId: id })).map(({ text }) => text),
      );
      await cluster.volumes.Move({ id, nodeId: 'node2' });
    },
    absent: { ...NO_FILE, console: 'it moves no volumes', docker: 'it has no such call' },
    outcomes: 'safe refused refused warned safe',
    says: /does not move|starts without/,
  },
};

/** Changes with every write of a service or a node. */
const versions = (): string =>
  socket.store.view(({ services, nodes }) =>
    [...services.all(), ...nodes.all()].map(({ meta }) => meta.version.index).join(),
  );

type Driver = (
  change: Change,
  cell: Cell,
  warn: (text: string) => void,
) => Promise<unknown> | undefined;

function typed(
  [name, ...argv]: Command,
  warn: (text: string) => void,
  file = {},
): Promise<unknown> {
  const err = (text: string): void =>
    text
      .match(/^(?:Warning|Note): (?!unlike Compose: a service|.*replicas share one address).*/gm)
      ?.forEach(warn);
  return run(name, argv, Object.assign(new FakeTerminal({ input: JSON.stringify(file) }), { err }));
}

const throughLibrary: Driver = ({ call, file, prunes: prune = false }, cell, warn) => {
  const { cluster } = cell.api;
  const acceptsDangers = cell.refusesDangers !== true;
  if (call)
    return call(cluster, cell.id, {
      acceptsDangers,
      onWarnings: (all) => all.map(warningText).forEach(warn),
    });
  return (
    file &&
    library.planDeploy(cluster, stackOfFile(file(cell)), { prune }).then((plan) => {
      plan.warnings?.forEach(warn);
      return library.apply(cluster, plan, { acceptsDangers });
    })
  );
};

async function throughDocker({ file, query = '' }: Change, cell: Cell): Promise<readonly string[]> {
  const { call } = cell.api;
  const spec = file && stackOfFile(file(cell)).services[0];
  const path = `/services/${spec?.annotations.name ?? service}`;
  const { Spec, Version } = (await call(`GET ${path}`)).json;
  const body = spec ? { ...Object(serviceJson(Service.create({ spec }))['Spec']) } : Spec;
  body.Labels = { ...Spec?.Labels, ...body.Labels };
  body.TaskTemplate.Networks = Spec?.TaskTemplate.Networks;
  // Without the defaults that Skein's deploy has stored, every change would replace the tasks.
  body.TaskTemplate.RestartPolicy = Spec?.TaskTemplate.RestartPolicy;
  body.TaskTemplate.ContainerSpec.Hostname = Spec?.TaskTemplate.ContainerSpec.Hostname;
  if (spec === undefined) body.TaskTemplate.ForceUpdate = 1;
  const { status, json, text } = await call(
    Version ? `POST ${path}/update?version=${Version.Index}${query}` : 'POST /services/create',
    body,
  );
  assert.ok(status < 300, text);
  return json.Warnings ?? [];
}

const yesOf = ({ refusesDangers }: Cell): string[] => (refusesDangers ? [] : ['--yes']);

const withYes = ([name, ...words]: Command, cell: Cell): Command =>
  name.startsWith('service:') ? [name, ...yesOf(cell), ...words] : [name, ...words];

/** Each returns undefined if the change does not say how this client makes it. */
const DRIVERS: Readonly<Record<Client, Driver>> = {
  command: ({ command }, cell, warn) => command && typed(withYes(command(cell), cell), warn),
  deploy: ({ file, prunes }, cell, warn) =>
    file &&
    typed(
      ['stack:deploy', ...DEPLOY_FLAGS, ...yesOf(cell), ...(prunes ? ['--prune'] : []), 's'],
      warn,
      file(cell),
    ),
  console: ({ action }, { api }, warn) =>
    action &&
    checkAction(api, action).then(({ warnings }) => {
      warnings.forEach(warn);
      return act(api, action);
    }),
  library: throughLibrary,
  'older leader': (change, cell, warn) =>
    throughLibrary(
      change,
      { ...cell, api: { ...cell.api, cluster: withOlderLeader(cell.api.cluster) } },
      warn,
    ),
  docker: (change, cell, warn) =>
    (change.file ?? change.query) === undefined
      ? undefined
      : throughDocker(change, cell).then((texts) => texts.forEach(warn)),
};

/** @param reported by default, the node cannot keep anonymous volumes */
async function prepare(
  api: DockerApi,
  change: Change,
  mount: (name: string) => Mount,
  reported: Partial<ServiceMountsRecord> = { unwatchedNodeIds: ['node1'] },
): Promise<Cell> {
  const [old, other] = [mount('old'), mount('new')];
  await emptyCluster();
  let id = '';
  for (const more of change.earlier?.(old) ?? [{}])
    id = (await deployStack(api.cluster, stackOfFile(fileOf(old, more)))).services[0]?.id ?? '';
  if (id !== '') {
    await runOn(service, change.nodeIds ?? ['node1'], change.mode);
    await socket.store.update((tx) => updateMountsRecord(tx, id, reported, realEnv.newId));
  }
  return { api, old, other, id };
}

async function outcomeOf(client: Client, change: Change, cell: Cell): Promise<string> {
  const before = versions();
  const outcomes = new Set<string>();
  const record = (outcome: string, text: string): void => {
    if (change.unrelated?.test(text) === true) return;
    // Docker's API has only its response.
    const isLate = client !== 'docker' && versions() !== before;
    outcomes.add(
      change.says?.test(text) !== true ? `unexpected: ${text}` : isLate ? `late: ${text}` : outcome,
    );
  };
  const running = DRIVERS[client](change, cell, (text) => record('warned', text));
  if (running === undefined) return 'missing';
  await running.catch((error: unknown) => {
    outcomes.delete('warned');
    record('refused', String(error));
  });
  return [...outcomes].join() || 'safe';
}

describe('each mount through each client', () => {
  useCluster();

  test('[ANON6] only a few changes warn about an anonymous volume that is kept', async () => {
    await using api = await serveDockerApi(socket.path);
    const says = /stays on (its node|their nodes)|at the same time|earlier image/;
    const warned: string[] = [];
    for (const [title, change] of Object.entries(CHANGES)) {
      const cell = await prepare(api, change, MOUNTS['anonymous'] ?? assert.fail(), {
        writtenTargets: ['/data'],
      });
      const outcome = await outcomeOf('library', { ...change, says }, cell);
      if (outcome === 'warned') warned.push(title);
      else assert.equal(outcome, 'safe', title);
    }
    assert.deepEqual(warned, [
      'an update after start-first',
      'another source',
      'a removed mount',
      'a rollback over an upgrade',
      'a restart with start-first',
      'scaling down on shared data',
      'scaling down on split data',
      'a removal',
    ]);
  });

  test('[CHG21] without consent, every client refuses the same changes and writes nothing', async () => {
    await using api = await serveDockerApi(socket.path);
    for (const [title, mount, isDangerous] of [
      ['a new variable', 'named', false],
      ['a new variable', 'anonymous', true],
      ['start-first', 'named', true],
      ['another source', 'named', true],
      ['a removed mount', 'named', false],
      ['a rollback over an upgrade', 'named', true],
      ['a restart with start-first', 'anonymous', true],
      ['a stop', 'named', false],
      ['a stop', 'anonymous', true],
      ['scaling up on shared data', 'named', true],
    ] as const) {
      const change = CHANGES[title] ?? assert.fail(title);
      for (const client of ['command', 'deploy', 'library', 'older leader'] as const) {
        if (change.absent?.[client] !== undefined) continue;
        const cell = await prepare(api, change, MOUNTS[mount] ?? assert.fail(mount));
        const before = versions();
        const running = DRIVERS[client](change, { ...cell, refusesDangers: true }, () => undefined);
        const label = `${title}, ${mount}, ${client}`;
        if (isDangerous)
          await assert.rejects(running ?? assert.fail(), /--yes|acceptsDangers/, label);
        else await running;
        assert.equal(versions() === before, isDangerous, label);
      }
    }
  });

  for (const [title, change] of Object.entries(CHANGES)) {
    test(`[CHG1] each client refuses, warns of or accepts this change as expected for each mount: ${title}`, async () => {
      await using api = await serveDockerApi(socket.path);
      for (const client of CLIENTS.filter((each) => change.absent?.[each] === undefined)) {
        const isCompose = client !== 'command' && client !== 'docker';
        const strict =
          (client === 'older leader' ? change.olderOutcomes : undefined) ??
          (isCompose ? change.composeOutcomes : undefined) ??
          change.outcomes;
        const expected = change.lenient?.includes(client)
          ? strict.replaceAll('refused', 'warned')
          : strict;
        const cells = Object.entries(MOUNTS).map(([name, mount], at) => ({
          name,
          mount,
          outcome: expected.split(' ')[at],
        }));
        // The clients share the library's rules, so CI gives each of the others one mount, which is not safe if possible.
        const one = cells.find(({ outcome }) => outcome !== 'safe') ?? cells[0] ?? assert.fail();
        const isWhole =
          RUNS_LONG ||
          client === 'library' ||
          (client === 'older leader' && change.olderOutcomes !== undefined);
        for (const { name, mount, outcome } of isWhole ? cells : [one]) {
          const found = await outcomeOf(client, change, await prepare(api, change, mount));
          assert.deepEqual([client, name, found], [client, name, outcome]);
        }
      }
    });
  }
});
