/** Data that replicas have split over several hosts, under a real leader. The tests follow the advice as it is printed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { adopt, remove, setMode } from '../../../src/main/workloads/volumes/operations.ts';
import { volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { parseMode } from '../../../src/shared/model/data/volumes.ts';
import { FACTS } from '../../../src/shared/model/nodes/facts.ts';
import { shellWords } from '../../../src/shared/spec/syntax/words.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { MountType, NodeDescription } from '../../../src/shared/wire/gen/types.ts';
import { alone } from '../leader/alone.ts';
import { EPOCH_MS, World } from '../world.ts';
import { type Options, VolumeCluster } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';
import { holdersNow, listedVolumes, splitProblems } from './status.ts';

const STACK = { 'com.docker.stack.namespace': 'shop' };

async function open() {
  const world = new World(1n, undefined, EPOCH_MS);
  const cluster = new VolumeCluster(world, alone(world), 3);
  const { nowMs } = cluster.stage;
  await cluster.open();
  const deployed = new Map<string, Options>();
  const deploy = async (name: string, change: Options): Promise<void> => {
    const options = { serviceLabels: STACK, ...deployed.get(name), ...change };
    deployed.set(name, options);
    await cluster.deploy(name, options);
    await world.pass(20_000);
  };
  const type = async (line: string): Promise<void> => {
    const [, , verb, ...words] = shellWords(line);
    const [flag, value = '', name = ''] = words;
    if (verb === 'scale') {
      for (const [service = '', count] of words
        .filter((word) => word !== '--yes')
        .map((word) => word.split('=')))
        await deploy(service, { replicas: Number(count) });
    } else if (flag === '--label-add') {
      const [key = '', label = ''] = value.split('=');
      await deploy(name, { serviceLabels: { ...STACK, [key]: label } });
    } else {
      const mode = parseMode(value) ?? assert.fail(line);
      await cluster.write((tx) => void setMode(tx, name, mode, world.env(nowMs).newId));
    }
  };
  const problems = () => splitProblems(cluster);
  const problem = async () => (await problems())[0] ?? assert.fail('no problem');
  return {
    cluster,
    deploy,
    problems,
    problem,
    hosts: () => new Set([...deployed.keys()].flatMap((name) => cluster.runsOn(name))).size,
    accept: async () => type((await problem()).reason.split('"')[1] ?? ''),
    gather: async () => {
      for (const line of (await problem()).command.split(' && ')) await type(line);
    },
  };
}

const HISTORIES: Readonly<Record<string, readonly string[]>> = {
  'was scaled up': ['web=1', 'worker=1', 'web=3'],
  'began with three replicas': ['web=3', 'worker=3'],
  "joined another service's volume": ['worker=1', 'web=3'],
};

for (const [history, steps] of Object.entries(HISTORIES)) {
  test(`[SPLIT1] [SPLIT2] the advice gathers a service that ${history}, and the rest stays listed`, async () => {
    const { cluster, deploy, problem, problems, gather, hosts } = await open();
    for (const [name = '', count] of steps.map((step) => step.split('=')))
      await deploy(name, { replicas: Number(count) });
    assert.match((await problem()).reason, /separate volumes on n1, n2, n3\./);
    await gather();
    assert.deepEqual([hosts(), cluster.runsOn('web').length], [1, 3]);
    const others = cluster.engines.filter(({ running }) => running.length === 0);
    const { reason, command } = await problem();
    assert.equal(command, 'skein volume inspect data');
    assert.ok(
      reason.includes(`"skein volume rm ${others.map(({ id }) => `data@${id}`).join(' ')}"`),
    );
    for (const { volumes } of others) volumes.delete('data');
    assert.deepEqual(await problems(), []);
  });
}

test('[SPLIT1] [SPLIT2] separate data that a user has asked for is not listed as a problem', async () => {
  const { cluster, deploy, problems, accept } = await open();
  await deploy('cache', { volume: 'cache', replicas: 3 });
  await accept();
  await deploy('agent', { volume: 'spool', replicas: 'global' });
  await deploy('queue', { volume: 'queue-{{.Task.Slot}}', replicas: 3 });
  await deploy('plain', { volume: 'plain', replicas: 3, labels: {}, serviceLabels: {} });
  await deploy('db', {});
  const other = cluster.engines.find((each) => !each.volumes.has('data')) ?? assert.fail();
  other.volumes.set('data', 'copy');
  await cluster.write((tx) =>
    adopt(tx, cluster.records()[0]?.id ?? '', other.id, cluster.stage.nowMs()),
  );
  assert.deepEqual(await problems(), []);
  assert.deepEqual(
    listedVolumes(cluster).flatMap(({ name, split }) => (split ? name : [])),
    ['plain'],
  );
});

for (const [choice, count] of [
  ['accept', 3],
  ['gather', 1],
] as const) {
  test(`[SPLIT4] a directory on several hosts is a problem until users ${choice} it`, async () => {
    const lab = await open();
    await lab.deploy('web', {
      replicas: 3,
      mounts: [{ type: MountType.BIND, source: '/srv/up', target: '/up' }],
    });
    assert.deepEqual(await lab.problems(), [], 'on Docker Engines it may be a network file system');
    const engine = { plugins: [{ type: FACTS.runtime, name: 'docker' }] };
    await lab.cluster.write((tx) => {
      for (const node of Array.from(tx.nodes.all()))
        tx.nodes.update({
          ...node,
          description: NodeDescription.create({ hostname: node.id, engine }),
        });
    });
    assert.match(
      (await lab.problem()).reason,
      /^its data in \/srv\/up is split .* on n1, n2, n3\./,
    );
    await lab[choice]();
    assert.deepEqual([await lab.problems(), lab.hosts()], [[], count]);
  });
}

test("[SPLIT1] a replica that writes to another service's volume of the same name is listed", async () => {
  const { cluster, deploy, gather, problems } = await open();
  for (const [name, node] of Object.entries({ web: 'n1', other: 'n2' }))
    await deploy(name, { constraints: [`node.id==${node}`] });
  await deploy('web', { replicas: 3, constraints: ['node.id!=n3'] });
  await gather();
  assert.deepEqual([await problems(), new Set(cluster.runsOn('web')).size], [[], 1]);
});

test('[SPLIT1] a reader that stays apart after its constraint was removed is listed', async () => {
  const { cluster, deploy, gather, problems } = await open();
  const serviceLabels = {
    'com.skein.data': 'shared',
    'com.skein.data-group': 'db',
    'com.skein.data-group.constraints': 'node.id==n1,node.id==n2',
  };
  await deploy('db', { constraints: ['node.id==n1'] });
  await deploy('web', { readonly: true, serviceLabels, constraints: ['node.id==n2'] });
  // A reader gets no record of its own if a node has reported the volume, which simulated nodes do not.
  const own = cluster.records().find(({ home }) => home?.nodeId === 'n2') ?? assert.fail();
  await cluster.write((tx) => volumeRecords.remove(tx, own.id));
  assert.deepEqual(await problems(), []);
  await deploy('web', { constraints: [] });
  await gather();
  assert.equal(cluster.runsOn('web')[0]?.id, 'n1');
});

test('[SPLIT5] writers that keep their own volumes after a constraint was removed are listed until one is removed', async () => {
  const { cluster, deploy, problem, problems, hosts } = await open();
  const serviceLabels = { ...STACK, 'com.skein.data': 'shared' };
  for (const [name, node] of Object.entries({ web: 'n1', worker: 'n2' }))
    await deploy(name, { serviceLabels, constraints: [`node.id==${node}`] });
  assert.deepEqual(await problems(), []);
  await deploy('worker', { constraints: [] });
  assert.match((await problem()).reason, /separate volumes: .*worker on n2/);
  const own = cluster.records().find(({ home }) => home?.nodeId === 'n2') ?? assert.fail();
  await deploy('worker', { replicas: 0 });
  await cluster.write((tx) => tx.services.remove(tx.services.byName('worker')?.id ?? ''));
  await cluster.write((tx) => void remove(tx, own.id, () => 'discard'));
  cluster.engines.find(({ id }) => id === 'n2')?.volumes.delete('data');
  await deploy('worker', { replicas: 1 });
  assert.deepEqual([await problems(), hosts(), cluster.runsOn('worker').length], [[], 1, 1]);
});

for (const lagS of [0, 3, 60]) {
  test(`[SPLIT1] a drain splits no data if reports are ${lagS}s old, and a later volume on its source does`, async () => {
    const cluster = await MovingCluster.withDb({ serviceLabels: STACK });
    const { engine } = cluster.home();
    const reports: (readonly string[])[] = [];
    await cluster.setNode(engine.id, { availability: NodeSpecAvailability.DRAIN });
    for (let second = 0; second < 200; second += 1) {
      await cluster.pass(1);
      reports.push(holdersNow(cluster, 'data'));
      const late = reports.at(-1 - lagS) ?? [engine.id];
      assert.deepEqual(await splitProblems(cluster, () => late), [], `after ${second}s`);
    }
    assert.notEqual(cluster.home().engine, engine);
    engine.volumes.set('data', 'other');
    assert.equal((await splitProblems(cluster)).length, 1);
  });
}
