/** When the check of a change warns, what it suggests, and who may ask. */
import assert from 'node:assert/strict';
import { beforeEach, describe, test } from 'node:test';
import { checkChange, connect, findService, planDeploy, scaleService } from '../src/main/api.ts';
import { openControlSocket } from '../src/main/cli/testing/control-socket.ts';
import { run, socket, specOf, useCluster } from '../src/main/commands/testing/typed.ts';
import { realEnv } from '../src/main/env.ts';
import { TokenGate } from '../src/main/runtime/tokens/gate.ts';
import { newBearer, secretFor } from '../src/main/runtime/tokens/stored.ts';
import { updateMountsRecord } from '../src/main/workloads/volumes/node-data/stored.ts';
import { knownRisks, rolloutNotes } from '../src/shared/client/data-notes.ts';
import { deployStack } from '../src/shared/client/deploy/testing/deploy.ts';
import { createService, updateService } from '../src/shared/client/service-writes.ts';
import { Code } from '../src/shared/rpc/errors.ts';
import { specAfterScale } from '../src/shared/rpc/operator-changes.ts';
import { containerOf } from '../src/shared/spec/edit.ts';
import { shellWords } from '../src/shared/spec/syntax/words.ts';
import { PlannedChange } from '../src/shared/wire/gen/consequences.ts';
import { SERVICES } from '../src/shared/wire/gen/services.ts';
import { ServiceSpec } from '../src/shared/wire/gen/specs.ts';
import { ApiToken } from '../src/shared/wire/gen/tokens.ts';
import { VolumeMode } from '../src/shared/wire/gen/volume_records.ts';
import type { Init } from '../src/shared/wire/runtime.ts';
import { deployFile, emptyCluster, runOn, stackOfFile } from './support/data-lab.ts';

const create = async (name: string, ...mounts: string[]): Promise<string> =>
  (
    await run('service:create', [
      '-d',
      '--yes',
      '--name',
      name,
      ...mounts.flatMap((each) => ['--mount', each]),
      name,
    ])
  ).stderr;

const mountOf = (source: string, target: string): string =>
  `type=${source.startsWith('/') ? 'bind' : 'volume'},src=${source},dst=${target}`;

/** With the flags that keep each from waiting for a leader or an answer. */
const SUGGESTED = [
  ['service:scale', '-d'],
  ['service:update', '-d'],
  ['volume:update'],
  ['volume:move', '-d'],
  ['volume:adopt', '--yes'],
] as const;

/** Runs the commands of a warning, and returns the messages of the last. */
async function follow(warning: string, afterEach?: () => Promise<void>): Promise<string> {
  let last = '';
  for (const command of warning.match(/(?<=\bskein )[^"\n]+/g) ?? assert.fail(warning)) {
    const [topic, verb, ...words] = shellWords(command);
    const [name, ...flags] =
      SUGGESTED.find(([each]) => each === `${topic}:${verb}`) ?? assert.fail(command);
    last = (await run(name, [...flags, ...words])).stderr;
    await afterEach?.();
  }
  return last;
}

async function askAs(token: Init<ApiToken>, change: Init<PlannedChange>): Promise<string> {
  using cluster = connect(socket.path);
  const bearer = newBearer();
  const { secret } = secretFor(bearer, ApiToken.create({ ...token, name: realEnv.newId() }));
  await socket.store.update((tx) => tx.secrets.create(secret));
  let texts = '';
  const gate = new TokenGate({
    store: socket.store,
    nowMs: Date.now,
    confirmRead: () => Promise.resolve(),
    next: async ({ request }) => {
      const { consequences } = await cluster.consequences.ListConsequences(
        PlannedChange.decode(request),
      );
      texts = consequences.map(({ text }) => text).join('\n');
    },
  });
  await gate.call(bearer, {
    path: SERVICES.Consequences.ListConsequences.path,
    request: PlannedChange.encode(PlannedChange.create(change)),
    metadata: [],
    signal: new AbortController().signal,
    write: () => Promise.resolve(),
  });
  return texts;
}

const db = (volumes: string[], more = {}) => ({ image: 'db', volumes, ...more });
const on = (hostname: string) => ({ placement: { constraints: [`node.hostname==${hostname}`] } });
const spreadFile = (replicas: number, v = {}) => ({
  services: {
    web: db(['v:/v'], { deploy: { replicas, placement: { max_replicas_per_node: 1 } } }),
  },
  volumes: { v },
});
const jobFile = (placement = {}) => ({
  services: {
    db: db(['v:/v']),
    job: db(['v:/v'], { deploy: { mode: 'replicated-job', replicas: 2, placement } }),
  },
  volumes: { v: {} },
});

describe('the check of a change', () => {
  useCluster();
  beforeEach(emptyCluster);

  for (const source of ['data', '/srv/my data']) {
    test(`[CHG3] the commands that join the replicas of ${source} work once they run apart`, async () => {
      await create('web', mountOf(source, '/data'));
      await runOn('web', ['node1']);
      const { stderr } = await run('service:scale', ['-d', '--yes', 'web=2']);
      await runOn('web', ['node1', 'node2']);
      const last = await follow(stderr, async () => {
        const { mode } = specOf('web');
        if (mode?.case === 'replicated' && mode.value.replicas === 1n)
          await runOn('web', ['node1']);
      });
      assert.match(last, /^Warning: the replicas of service web write to .* on one node\..*\n$/);
      assert.deepEqual(specOf('web').mode?.value, { replicas: 2n });
    });
  }

  for (const [a, b, mode] of [
    ['a', 'b', 'FOLLOW'],
    ['a', 'b', 'PINNED'],
    ['a', '/srv/b', 'FOLLOW'],
    ['/srv/a', '/srv/my b', 'FOLLOW'],
  ] as const) {
    test(`[CHG3] a service that needs ${a} and ${b} (${mode}) from two nodes gets the commands`, async () => {
      await create('one', mountOf(a, '/a'));
      await create('two', mountOf(b, '/b'));
      await runOn('one', ['node1'], VolumeMode[mode]);
      await runOn('two', ['node2'], VolumeMode[mode]);
      const { stderr } = await run('service:update', [
        '-d',
        '--mount-add',
        mountOf(b, '/b'),
        'one',
      ]);
      assert.match(stderr, /service one needs .* on node .* Its task waits/);
      await follow(stderr);
    });
  }

  test('[CHG3] joining replicas also scales down the other writers of the volume', async () => {
    for (const name of ['web', 'worker']) await create(name, mountOf('data', '/data'));
    await runOn('web', ['node1']);
    await run('service:scale', ['-d', '--yes', 'worker=3']);
    assert.match(
      (await run('service:scale', ['-d', '--yes', 'web=2'])).stderr,
      /scale web=1 worker=1".*scale web=2 worker=3 --yes"/,
    );
  });

  test('[CHG2] a Compose service that connects volumes on two nodes announces their move, once', async () => {
    const volumes = { a: {}, b: {} };
    const services = { one: db(['a:/a']), two: db(['b:/b']) };
    await deployFile({ services, volumes });
    await runOn('s_one', ['node1']);
    await runOn('s_two', ['node2']);
    const connected = (user: string) =>
      deployFile({ services: { ...services, both: db(['a:/a', 'b:/b'], { user }) }, volumes });
    assert.match(await connected('a'), /s_both needs .* Skein moves the data to one node/);
    assert.doesNotMatch(await connected('b'), /Warning/);
  });

  test('[CHG2] [CHG3] a loose volume is pointed out to the service that begins to use it', async () => {
    await create('one', mountOf('data', '/data'));
    await runOn('one', ['node1'], VolumeMode.LOOSE);
    const note = await create('two', mountOf('data', '/data'));
    assert.equal((await run('service:update', ['-d', '--user', 'a', 'two'])).stderr, '');
    await follow(note);
    assert.equal(await create('three', mountOf('data', '/data')), '');
  });

  test('[CHG2] start-first is no new risk for replicas that share their data', async () => {
    const deploy = { replicas: 2, update_config: { order: 'start-first' } };
    assert.doesNotMatch(
      await deployFile({ services: { db: db(['/srv/d:/d'], { deploy }) } }),
      /Warning/,
    );
  });

  test("[CHG2] an image's volume is reported by the rollout in which a node finds it", async () => {
    using cluster = connect(socket.path);
    await create('redis');
    const { id, spec } = await findService(cluster.control, 'redis');
    const known = await knownRisks(cluster, [spec]);
    const found = { image: containerOf(spec).image, imageVolumes: ['/data'] };
    await socket.store.update((tx) => updateMountsRecord(tx, id, found, realEnv.newId));
    assert.match(JSON.stringify(await rolloutNotes(cluster, [spec], known, [])), /not backed up/);
    assert.equal((await run('service:update', ['-d', '--label-add', 'a=1', 'redis'])).stderr, '');
  });

  test('[OWN5] a pruned service is removed before another takes over its data', async () => {
    using cluster = connect(socket.path);
    const volumes = {
      named: {},
      bound: { driver_opts: { type: 'none', o: 'bind', device: '/srv/d' } },
      nfs: { driver_opts: { type: 'nfs', device: ':/d' } },
    };
    for (const source of [...Object.keys(volumes), '/srv/d']) {
      const writer = db([`${source}:/d`]);
      await deployFile({ services: { old: writer, updated: db([]) }, volumes }, 's', '--yes');
      for (const name of ['created', 'updated']) {
        const desired = stackOfFile({ services: { [name]: writer }, volumes });
        const [first] = (await planDeploy(cluster, desired, { prune: true })).steps;
        assert.ok(first?.op === 'remove' && first.name === 's_old');
        assert.equal(first.awaitsTasks ?? false, source !== 'named');
      }
    }
  });

  test('[CHG20] a leader without records gets the comparison of specs', async () => {
    await using old = await openControlSocket({ hasVolumes: false });
    const flags = [
      '-d',
      '--yes',
      '--name',
      'db',
      '--update-order',
      'start-first',
      '--mount',
      mountOf('/srv/d', '/d'),
    ];
    const { stderr } = await run('service:create', [...flags, 'db'], undefined, old);
    assert.match(stderr, /does not track bind mounts.*\n.*at the same time/);
    assert.equal(
      (await run('service:update', ['-d', '--user', 'a', 'db'], undefined, old)).stderr,
      '',
    );
  });

  test('[CHG20] the client compares a change that is too large for the leader', async () => {
    using cluster = connect(socket.path);
    await create('db1000', 'dst=/data');
    await runOn('db1000', ['node1']);
    const actions = Array.from({ length: 1001 }, (_, at) => ({ service: `db${at}`, verb: 'stop' }));
    await assert.rejects(cluster.consequences.ListConsequences({ actions }), {
      code: Code.RESOURCE_EXHAUSTED,
    });
    assert.partialDeepStrictEqual(await checkChange(cluster, { actions }), [
      { code: 'discarded', service: 'db1000', data: '/data' },
    ]);
    await assert.rejects(checkChange(cluster, { actions: [{ service: 'db1000', verb: 'halt' }] }), {
      code: Code.INVALID_ARGUMENT,
    });
  });

  test('[CHG4] a service without data is created and scaled up without a check', async () => {
    using real = connect(socket.path);
    const cluster = {
      ...real,
      consequences: { ...real.consequences, ListConsequences: () => assert.fail('checked') },
    };
    const spec = ServiceSpec.create({
      annotations: { name: 'web' },
      mode: { case: 'replicated', value: { replicas: 1n } },
      task: { runtime: { case: 'container', value: { image: 'web' } } },
    });
    const stored = await createService(cluster, spec, () => assert.fail());
    await updateService(cluster, stored, { spec: specAfterScale(stored.spec, 3) }, () =>
      assert.fail(),
    );
    assert.deepEqual(specOf('web').mode?.value, { replicas: 3n });
  });

  test('[CHG21] no service command opens a protected path without consent', async () => {
    const admin = '--route=shop.test/admin:80,allow=203.0.113.0/24';
    await run('service:create', ['-d', '--name=web', '--route=shop.test:80', 'web']);
    await run('service:create', ['-d', '--name=admin', admin, 'admin']);
    const before = specOf('admin');
    for (const [name, ...words] of [
      ['service:update', '-d', '--route-rm=shop.test/admin', 'admin'],
      ['service:create', '-d', '--name=open', '--route=shop.test/admin/open:80', 'open'],
      ['service:rm', 'admin'],
    ] as const)
      await assert.rejects(run(name, words), /dangerous change.* --yes/, name);
    assert.deepEqual(specOf('admin'), before);
    await run('service:rm', ['--yes', 'admin']);
  });

  test('[CHG9] [CHG21] scale checks all services first, and starts a stopped one without consent', async () => {
    await create('web');
    await create('db', mountOf('data', '/data'), 'dst=/cache');
    await runOn('db', ['node1']);
    await assert.rejects(
      run('service:scale', ['-d', 'web=2', 'db=2']),
      /scale service db: it is a dangerous/,
    );
    assert.deepEqual(specOf('web').mode?.value, { replicas: 1n });
    await run('service:scale', ['-d', '--yes', 'db=0']);
    const replacing = ['-d', '--replicas=1', `--mount-add=${mountOf('other', '/data')}`, 'db'];
    await assert.rejects(run('service:update', replacing), /dangerous/);
    await run('service:scale', ['-d', 'db=2']);
    assert.match((await run('service:rm', ['db'])).stderr, /deletes that data/);
  });

  test('[CHG56] a built worker may get replicas on the volume of a routed service, unless a database writes to it', async () => {
    const web = db(['v:/v'], { image: 'web', 'x-skein': { routes: ['a.test:80'] } });
    using cluster = connect(socket.path);
    for (const [others, isBuilt, isDangerous] of [
      [{ web }, true, false],
      [{ web }, false, true],
      [{}, true, true],
      [{ web, db: db(['v:/v']) }, true, true],
      [{ web, db: db(['v:/v:ro']) }, true, false],
      [{ web, cron: db(['v:/v'], { image: 'cron', build: '.' }) }, true, false],
    ] as const) {
      await emptyCluster();
      const stackWith = (replicas: number) => {
        const worker = db(['v:/v'], {
          image: 'worker',
          deploy: { replicas },
          ...(isBuilt && { build: '.' }),
        });
        return stackOfFile({ services: { ...others, worker }, volumes: { v: {} } });
      };
      await deployStack(cluster, stackWith(1));
      const { dangers = [] } = await planDeploy(cluster, stackWith(2));
      assert.deepEqual(
        dangers.map(({ code }) => code),
        isDangerous ? ['second-writer'] : [],
      );
    }
  });

  test('[CHG21] the library asks for consent without onWarnings too, and warns despite consent', async () => {
    await create('db', mountOf('data', '/data'));
    await runOn('db', ['node1']);
    using cluster = connect(socket.path);
    const { id } = await findService(cluster.control, 'db');
    await assert.rejects(scaleService(cluster, id, 2), /set acceptsDangers/);
    const warnings: unknown[] = [];
    const onWarnings = (found: unknown): void => void warnings.push(found);
    await scaleService(cluster, id, 2, { acceptsDangers: true, onWarnings });
    assert.match(JSON.stringify(warnings), /volume data/);
  });

  test('[CHG14] a job that would run away from its volume gets a warning, once', async () => {
    await create('db', mountOf('data', '/data'));
    await runOn('db', ['node1']);
    let count = 0;
    const job = async (mount: string, ...flags: string[]): Promise<string> => {
      const name = `--name=job${(count += 1)}`;
      const argv = [
        '-d',
        '--yes',
        name,
        '--mode=replicated-job',
        `--mount=${mountOf('data', '/d')}${mount}`,
      ];
      return (await run('service:create', [...argv, ...flags, 'dump'])).stderr;
    };
    const [there, away] = ['--constraint=node.hostname==m1', '--constraint=node.hostname==w1'];
    const excluded = /job job\d mounts volume data, which is on node m1. Its constraints exclude/;
    assert.match(await job('', away), excluded);
    assert.match(await job(',readonly', away), excluded);
    assert.match(await job('', '--replicas=2'), /those on other nodes get a separate volume/);
    for (const stderr of [
      (await run('service:update', ['-d', '--env-add=A=1', 'job1'])).stderr,
      await job(''),
      await job(',readonly', '--replicas=2'),
      await job('', '--replicas=2', there),
      await job('', '--replicas=2', '--label=com.skein.data=shared'),
      await job(',volume-label=com.skein.volume.mode=per-node', away),
    ])
      assert.doesNotMatch(stderr, /separate volume/);
  });

  test("[CHG14] [CHG19] a stack's job is refused, but only if the volume cannot move to it", async () => {
    const dump = db(['v:/v:ro'], {
      image: 'dump',
      deploy: { mode: 'replicated-job', ...on('w1') },
    });
    for (const [stack, deploy, isRefused] of [
      ['free', {}, false],
      ['tied', on('m1'), true],
    ] as const) {
      const services = { db: db(['v:/v'], { deploy }) };
      await deployFile({ services, volumes: { v: {} } }, stack);
      await runOn(`${stack}_db`, ['node1']);
      const adding = deployFile({ services: { ...services, dump }, volumes: { v: {} } }, stack);
      if (isRefused) await assert.rejects(adding, /runs on a separate volume/);
      else assert.doesNotMatch(await adding, /runs on a separate volume/);
    }
  });

  test('[CHG44] replicas that get a volume each are dangerous once, unless it is per-node', async () => {
    await assert.rejects(deployFile(spreadFile(2)), /dangerous/);
    await deployFile(spreadFile(1));
    await runOn('s_web', ['node1']);
    await assert.rejects(deployFile(spreadFile(2)), /dangerous/);
    await deployFile(spreadFile(2), 's', '--yes');
    await deployFile(spreadFile(3));
    await deployFile(spreadFile(2, { 'x-skein': { mode: 'per-node' } }), 'cache');
    await deployFile(spreadFile(0), 'idle');
    await assert.rejects(deployFile(spreadFile(2), 'idle'), /dangerous/);
  });

  test('[CHG44] a job whose tasks get empty volumes is dangerous, but not one that shares the data', async () => {
    await deployFile({ ...jobFile(), services: { db: jobFile().services.db } });
    await runOn('s_db', ['node1']);
    await assert.rejects(deployFile(jobFile({ max_replicas_per_node: 1 })), /dangerous/);
    await deployFile(jobFile(), 's', '--dry-run');
  });

  test('[CHG5] a token gets the results of its own stack, and an operator checks no spec', async () => {
    const file = {
      services: {
        db: db(['/cache', '/srv/d:/d', 'v:/v'], {
          deploy: { labels: ['com.skein.defaults=swarm'] },
        }),
      },
      volumes: { v: { external: true } },
    };
    await deployFile(file, 'other');
    await runOn('other_db', ['node1'], VolumeMode.LOOSE);
    const stop = { actions: [{ service: 'other_db', verb: 'stop' }] };
    assert.match(await askAs({ role: 'operator', stack: 'other' }, stop), /discards/);
    assert.equal(await askAs({ role: 'operator', stack: 's' }, stop), '');
    const specs = stackOfFile(file).services;
    const deployer = { role: 'deployer', stack: 's' };
    assert.match(await askAs({ role: 'admin' }, { specs }), /loose[^]*other_db/);
    assert.doesNotMatch(await askAs(deployer, { specs }), /loose|other_db/);
    const denied = { code: Code.PERMISSION_DENIED };
    await assert.rejects(askAs(deployer, { ...stop, stack: 'other' }), denied);
    await assert.rejects(askAs(deployer, { drain: { nodeId: 'node1' } }), denied);
    await assert.rejects(askAs({ role: 'operator' }, { specs }), denied);
  });
});
