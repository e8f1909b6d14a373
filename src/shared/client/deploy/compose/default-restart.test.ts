import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { DEFAULTS_LABEL } from '../../../model/compose-defaults.ts';
import {
  FINAL_FAILURE_LABEL,
  hasDefaultRestart,
  isTriedOnce,
  RESTART_DEFAULT_LABEL,
} from '../../../model/services/default-restart.ts';
import { withServiceLabel } from '../../../model/services/job-runs.ts';
import { timestampOf } from '../../../model/time.ts';
import { readStack } from '../../../stack/in-memory.ts';
import { FACTS } from '../../../model/nodes/facts.ts';
import { Node, Task } from '../../../wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../wire/gen/types.ts';
import type { Cluster } from '../../cluster.ts';
import { differenceLines } from './compose-differences.ts';
import { planDeploy } from '../plan/plan.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

const { ANY, NONE, ON_FAILURE } = RestartPolicyRestartCondition;
const image = 'a';

type Socket = Awaited<ReturnType<typeof openControlSocket>>;

async function inCluster(run: (cluster: Cluster, socket: Socket) => Promise<void>): Promise<void> {
  await using socket = await openControlSocket();
  await withCluster(socket.path, (cluster) => run(cluster, socket));
}

const stackOf = (services: object) =>
  readStack({ name: 's', files: { 'compose.yaml': JSON.stringify({ services }) } });

test('[MNG10] only a service without a restart policy gets the default', () =>
  inCluster(async (cluster) => {
    const cases = {
      plain: [{}, ON_FAILURE],
      empty: [{ restart: '' }, ON_FAILURE],
      always: [{ restart: 'unless-stopped' }, ANY],
      never: [{ restart: 'no' }, NONE],
      limited: [{ restart: 'on-failure:3' }, ON_FAILURE],
      periodic: [{ deploy: { restart_policy: { delay: '1h' } } }, ANY],
      worded: [{ deploy: { restart_policy: { condition: 'unless-stopped' } } }, ANY],
      job: [{ deploy: { mode: 'replicated-job' } }, undefined],
      awaited: [{}, NONE],
      swarm: [
        {
          deploy: { labels: { [DEFAULTS_LABEL]: 'swarm' } },
          depends_on: { awaited: { condition: 'service_completed_successfully' } },
        },
        undefined,
      ],
    } as const;
    const entries = Object.entries(cases);
    const services = Object.fromEntries(entries.map(([key, [keys]]) => [key, { image, ...keys }]));
    await deployFile(cluster, { services });
    for (const [key, [, condition]] of entries) {
      const spec = await storedSpec(cluster, key);
      assert.equal(spec.task.restart?.condition, condition, key);
      assert.equal(hasDefaultRestart(spec), key === 'plain' || key === 'empty', key);
    }
    assert.deepEqual((await deployFile(cluster, { services })).steps, []);
  }));

test('[MNG10] [MNG15] an older service keeps its tasks, and so does one whose default is written out', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, { services: { old: { image } } }, { isOlder: true });
    assert.deepEqual((await deployFile(cluster, { services: { old: { image } } })).steps, []);
    assert.equal((await storedSpec(cluster, 'old')).task.restart, undefined);
    await deployFile(cluster, { services: { seed: { image } } });
    const before = await storedSpec(cluster, 'seed');
    await deployFile(cluster, { services: { seed: { image, restart: 'on-failure' } } });
    const after = await storedSpec(cluster, 'seed');
    assert.deepEqual([after.task, hasDefaultRestart(after)], [before.task, false]);
  }));

test('[MNG16] a stack gets one line about restarts, once', () =>
  inCluster(async (cluster) => {
    const general = async (services: object) =>
      ((await deployFile(cluster, { services })).differences ?? []).filter(
        (each) => each.isGeneral,
      );
    const first = await general({ web: { image, restart: 'always' } });
    assert.deepEqual(
      first.map(({ code }) => code),
      ['new-container'],
    );
    const second = await general({ seed: { image } });
    assert.deepEqual(
      second.map(({ code }) => code),
      ['restarts-on-failure', 'not-run-again'],
    );
    assert.equal(differenceLines([...first, ...second]).length, 1);
    assert.deepEqual(await general({ seed: { image: 'b' }, other: { image } }), []);
  }));

for (const [addresses, count] of [
  [['192.0.2.1'], 1],
  [['127.0.0.1', '127.0.0.1'], 1],
  [['192.0.2.1', '192.0.2.2'], 2],
] as const) {
  test(`[MNG16] only the first plan on nodes at ${addresses.join(' and ')} can have the line about the outgoing address`, () =>
    inCluster(async (cluster, { store }) => {
      for (const [at, addr] of addresses.entries())
        await store.update((tx) =>
          tx.nodes.create(Node.create({ id: `n${at}`, status: { addr } })),
        );
      const lines = async (services: object) =>
        differenceLines((await deployFile(cluster, { services })).differences ?? []).flatMap(
          (line) => /^unlike Compose: .*(com\.skein\.peer|outgoing address)/.exec(line)?.[1] ?? [],
        );
      assert.deepEqual(await lines({ web: { image } }), count > 1 ? ['outgoing address'] : []);
      assert.deepEqual(await lines({ web: { image: 'b' }, api: { image } }), []);
    }));
}

test('[MNG16] only a service whose settings seem to trust another by name gets the line about source addresses', () =>
  inCluster(async (cluster) => {
    const settings = {
      proxy: 'UPSTREAM=app',
      app: 'TRUSTED_PROXIES=127.0.0.1,proxy',
      api: 'ALLOWED_HOSTS=proxy',
      wiki: 'TRUSTED_PROXIES=10.0.0.0/8',
      own: 'TRUSTED_PROXIES=own',
    };
    const services = Object.fromEntries(
      Object.entries(settings).map(([name, line]) => [name, { image, environment: [line] }]),
    );
    const peer = { ...services['app'], deploy: { labels: ['com.skein.peer=true'] } };
    const direct = { ...services['app'], deploy: { endpoint_mode: 'dnsrr' } };
    const { differences = [] } = await deployFile(cluster, {
      services: { ...services, peer, direct },
    });
    const { services: named = [] } =
      differences.find(({ code }) => code === 'source-address') ?? {};
    assert.match(named.join(), /^[a-z]+_app$/);
  }));

test('[MNG12] the plan names the services that a Docker Engine node may run again', () =>
  inCluster(async (cluster, { store }) => {
    const named = async (services: object) =>
      (await deployFile(cluster, { services })).differences?.find(
        ({ code }) => code === 'engine-reruns',
      )?.services;
    assert.equal(await named({ first: { image } }), undefined);
    const description = { hostname: 'engine', engine: { engineVersion: '28.0.0' } };
    await store.update((tx) => tx.nodes.create(Node.create({ id: 'engine', description })));
    const services = { seed: { image, command: 'true' }, once: { image, restart: 'no' } };
    assert.deepEqual(await named(services), ['s_seed']);
  }));

const version = (tag: string) => ({
  seed: { image: tag },
  failed: { image: tag, restart: 'no' },
  same: { image },
  db: { image: tag },
  fragile: { image: tag, restart: 'no' },
});

test('[MNG17] a rollback warns of the services that it would run again', () =>
  inCluster(async (cluster, { store }) => {
    await deployFile(cluster, { services: version('old') });
    const { services: stored } = await cluster.control.ListServices({});
    await deployFile(cluster, { services: version('new') });
    const { COMPLETE, FAILED, RUNNING } = TaskState;
    const states = {
      seed: COMPLETE,
      failed: FAILED,
      same: COMPLETE,
      db: RUNNING,
      fragile: RUNNING,
    };
    await store.update((tx) => {
      for (const [id, state] of Object.entries(states)) {
        const { id: serviceId } = tx.services.byName(`s_${id}`) ?? assert.fail();
        tx.tasks.create(Task.create({ id, serviceId, slot: 1, status: { state } }));
      }
    });
    const desired = { ...stackOf(version('old')), services: stored.map(({ spec }) => spec) };
    const reruns = async (isRollback: boolean) =>
      ((await planDeploy(cluster, desired, { isRollback })).dangers ?? [])
        .map(({ code, service }) => `${code} ${service}`)
        .toSorted();
    assert.deepEqual(await reruns(true), ['rerun s_failed', 'rerun s_seed']);
    assert.deepEqual(await reruns(false), []);
  }));

test('[MNG19] wrong values are refused with the right ones', () => {
  for (const restart of ['sometimes', 'on-failure:x', 'constructor'])
    assert.throws(() => stackOf({ web: { image, restart } }), /use "no", always, unless-stopped/);
  const deploy = { labels: { [DEFAULTS_LABEL]: 'Compose' } };
  assert.throws(() => stackOf({ web: { image, deploy } }), /not valid; use compose or swarm/);
});

test('[MNG9] a deploy starts the services that have failed, and the servers that have exited', () =>
  inCluster(async (cluster, socket) => {
    const { FAILED, COMPLETE, SHUTDOWN } = TaskState;
    const ends = {
      db: [{ image, restart: 'no' }, FAILED],
      front: [{ image, ports: ['80:80'] }, COMPLETE],
      seed: [{ image }, COMPLETE],
      worker: [{ image }, COMPLETE],
      lone: [{ image, restart: 'no' }, FAILED],
      web: [{ image, depends_on: ['db', 'seed'] }, FAILED],
    } as const;
    const services = Object.fromEntries(Object.entries(ends).map(([key, [keys]]) => [key, keys]));
    await deployFile(cluster, { services });
    await socket.store.update((tx) => {
      for (const [id, [, state]] of Object.entries(ends)) {
        const serviceId = tx.services.byName(`s_${id}`)?.id ?? '';
        const timestamp = timestampOf(Date.now() + (id === 'worker' ? 3_600_000 : 0));
        tx.tasks.create(
          Task.create({
            id,
            serviceId,
            slot: 1,
            desiredState: SHUTDOWN,
            status: { state, timestamp },
          }),
        );
      }
    });
    const { changes } = await deployFile(cluster, { services });
    const started = changes.filter(({ details = [] }) => details.join().startsWith('start again'));
    assert.deepEqual(started.map(({ name }) => name).toSorted(), [
      's_db',
      's_front',
      's_lone',
      's_worker',
    ]);
    assert.equal(changes.filter(({ action }) => action !== 'unchanged').length, 4);
  }));

test('[MNG201] a failed service of version 0.8 that a deploy starts again is tried once', () =>
  inCluster(async (cluster, { store }) => {
    const services = { seed: { image } };
    await deployFile(cluster, { services });
    await store.update((tx) => {
      const { spec, ...rest } = tx.services.byName('s_seed') ?? assert.fail();
      tx.services.update({ ...rest, spec: withServiceLabel(spec, RESTART_DEFAULT_LABEL, 'true') });
      const annotations = { labels: { [FINAL_FAILURE_LABEL]: 'true' } };
      const end = { desiredState: TaskState.SHUTDOWN, status: { state: TaskState.FAILED } };
      tx.tasks.create(Task.create({ id: 't', serviceId: rest.id, slot: 1, annotations, ...end }));
    });
    await deployFile(cluster, { services });
    assert.ok(isTriedOnce((await storedSpec(cluster, 'seed')).annotations));
  }));

test('[MNG16] where restarts keep the files, a note needs several nodes, or a service that can end', async () => {
  const description = { engine: { plugins: [{ type: FACTS.mounts, name: 'layers' }] } };
  for (const [ids, restart, expected] of [
    [['a'], 'always', []],
    [['a', 'b'], 'always', ['moved-container']],
    [['a'], 'on-failure', ['ended-container']],
    [['a', 'older'], 'on-failure', ['new-container']],
  ] as const)
    await inCluster(async (cluster, { store }) => {
      for (const id of ids)
        await store.update((tx) =>
          tx.nodes.create(Node.create({ id, ...(id !== 'older' && { description }) })),
        );
      const services = {
        web: { image, restart },
        readOnly: { image, restart, read_only: true },
        once: { image, restart: 'no' },
      };
      const { differences = [] } = await deployFile(cluster, { services });
      assert.deepEqual(
        differences.flatMap((each) =>
          each.code.endsWith('-container') ? [[each.code, each.services]] : [],
        ),
        expected.map((code) => [code, ['s_web']]),
      );
    });
});

test('[MNG9] [MNG16] a service that only a deploy restarts gets the note about its container', () =>
  inCluster(async (cluster) => {
    const services = {
      web: { image, restart: 'no', ports: ['80:80'] },
      once: { image, restart: 'no' },
    };
    const { differences = [] } = await deployFile(cluster, { services });
    assert.deepEqual(differences.find(({ code }) => code === 'new-container')?.services, ['s_web']);
  }));
