/** What commands report about data in bind mounts and anonymous volumes. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { backupNotes } from '../../shared/client/data-notes.ts';
import { FACTS } from '../../shared/model/nodes/facts.ts';
import { containerOf } from '../../shared/spec/edit.ts';
import {
  AnonymousRecord,
  BindRecord,
  FileCopy,
  ReportMountsRequest,
} from '../../shared/wire/gen/mounts.ts';
import { Service, Task } from '../../shared/wire/gen/objects.ts';
import { NodeDescription, NodeStatusState, TaskState } from '../../shared/wire/gen/types.ts';
import { VolumeRecord } from '../../shared/wire/gen/volume_records.ts';
import { withCluster } from '../cli/connection.ts';
import { FakeTerminal } from '../cli/testing/control-socket.ts';
import { realEnv } from '../env.ts';
import { leftAnonymousVolumes } from '../status/problems/data/anonymous-volumes.ts';
import {
  bindRecords,
  serviceMountsRecords,
  updateMountsRecord,
} from '../workloads/volumes/node-data/stored.ts';
import { anonymousRecords } from '../workloads/volumes/node-data/anonymous-records.ts';
import { volumeRecords } from '../workloads/volumes/stored.ts';
import { fails, run, socket, startTask, useCluster } from './testing/typed.ts';
import { believeMounts } from '../workloads/volumes/node-data/reports.ts';

async function deploy(service: string, volumes = '{}', ...flags: string[]): Promise<string> {
  const input = `services: { db: { ${service} } }\nvolumes: ${volumes}`;
  const argv = ['-d', '--resolve-image', 'never', ...flags, '-c', '-', 's'];
  return (await run('stack:deploy', argv, new FakeTerminal({ input }))).stderr;
}

const BIND = 'image: postgres, volumes: ["/srv/db:/data"]';

async function deployOnW1(): Promise<void> {
  await deploy(BIND);
  const home = { nodeId: 'node2', hostname: 'w1' };
  const record = BindRecord.create({
    service: 's_db',
    path: '/srv/db',
    slot: 1,
    home,
    isUsed: true,
  });
  await socket.store.update((tx) => bindRecords.create(tx, 'bind1', record));
}

/** Deploys `s_db` with an anonymous volume, and a task that has started on each of these nodes, the newest last. */
async function ranOn(...nodeIds: readonly string[]): Promise<void> {
  await deploy('image: redis, volumes: [/data]');
  await socket.store.update((tx) => {
    const { id: serviceId, spec } = tx.services.byName('s_db') ?? assert.fail();
    const status = { state: TaskState.RUNNING };
    for (const nodeId of nodeIds) {
      const id = `${nodeId}-${serviceId}`;
      tx.tasks.create(Task.create({ id, serviceId, slot: 1, nodeId, spec: spec.task, status }));
    }
  });
}

const reasons = async (laterMs = 0): Promise<string> => {
  const nowMs = (): number => Date.now() + laterMs;
  const { found } = await leftAnonymousVolumes({ store: socket.store, nowMs }).read();
  return found.map(({ reason }) => reason).join();
};

describe('data outside named volumes', () => {
  useCluster();

  test('[ANON4] each way to remove a service warns about its anonymous volume', async () => {
    const other = new FakeTerminal({ input: 'services: { web: { image: nginx } }' });
    for (const remove of [
      () => run('service:rm', ['s_db']),
      () => run('stack:rm', ['s']),
      () => run('stack:deploy', '-d --prune --yes --resolve-image never -c - s'.split(' '), other),
    ]) {
      await ranOn('node1');
      // No leader stops the tasks of a removed service here.
      const unwatch = socket.store.watch(({ changes }) => {
        if (!changes.some(({ kind, action }) => kind === 'service' && action === 'remove')) return;
        queueMicrotask(
          () =>
            void socket.store.update((tx) => {
              for (const id of [...tx.tasks.all()].map((task) => task.id)) tx.tasks.remove(id);
            }),
        );
      });
      assert.match((await remove()).stderr, /Removing the service deletes that data/);
      unwatch();
    }
  });

  test('[ANON5] a restart on another node is a problem for an hour', async () => {
    await ranOn('node2');
    assert.equal(await reasons(), '');
    await ranOn('node1');
    assert.match(await reasons(), /started on node m1 without the data in \/data, .* on node w1/);
    assert.equal(await reasons(3_600_000), '');
  });

  test('[ANON5] a volume that was restored from a removed node is not left behind', async () => {
    await ranOn('removed');
    await ranOn('node1');
    const record = VolumeRecord.create({ name: 'kept', home: { nodeId: 'node1' } });
    await socket.store.update((tx) => {
      const { id: serviceId } = tx.services.byName('s_db') ?? assert.fail();
      const kept = { serviceId, slot: 1, target: '/data', volume: record.name };
      anonymousRecords.create(tx, 'a', AnonymousRecord.create(kept));
      volumeRecords.create(tx, 'v', record);
    });
    assert.match(await reasons(), /without the data/);
    const formerHomes = [{ nodeId: 'removed', hostname: 'old' }];
    await socket.store.update((tx) => volumeRecords.update(tx, 'v', { ...record, formerHomes }));
    assert.equal(await reasons(), '');
  });

  test('[ANON5] a volume to which a removed node has reported no write is not listed as left behind', async () => {
    await ranOn('removed');
    await ranOn('node1');
    await socket.store.update((tx) => {
      const { id, spec } = tx.services.byName('s_db') ?? assert.fail();
      for (const row of tx.tasks.byService(id))
        tx.tasks.update({ ...row.toTask(), serviceAnnotations: spec.annotations });
    });
    assert.equal(await reasons(), '');
    await socket.store.update((tx) => {
      const { id } = tx.services.byName('s_db') ?? assert.fail();
      updateMountsRecord(tx, id, { unwatchedNodeIds: ['removed'] }, realEnv.newId);
    });
    assert.match(await reasons(), /without the data/);
  });

  test('[BIND7] a drain fails for a service that waits, unless that is asked for', async () => {
    await deployOnW1();
    assert.doesNotMatch(await deploy(BIND), /Warning|update/);
    await startTask('s_db', 'node2');
    await fails(
      'node:drain',
      ['w1'],
      /^cannot move service s_db: the bind mount \/srv\/db is on node w1/,
    );
    const { stderr } = await run('node:drain', ['--leave-volumes', 'w1']);
    assert.match(stderr, /s_db stops and waits until node w1 is active again: .*\/srv\/db/);
    await socket.store.update((tx) => tx.tasks.remove('s_db-node2'));
    await run('volume:adopt', ['--yes', '/srv/db@w1', 'm1']);
    assert.doesNotMatch((await run('node:drain', ['w1'])).stderr, /s_db/);
  });

  test('[BIND7] a service that is not pinned is warned about once, unless that is chosen', async () => {
    await deployOnW1();
    await socket.store.update((tx) => {
      for (const { id } of serviceMountsRecords.all(tx)) serviceMountsRecords.remove(tx, id);
    });
    const unshared = `${BIND}, deploy: { labels: [com.skein.data=separate] }`;
    assert.match(
      await deploy(unshared),
      /s_db writes to the bind mount \/srv\/db on node w1, and may start/,
    );
    assert.doesNotMatch(await deploy(unshared), /Warning/);
    assert.match(
      (await run('node:drain', ['w1'])).stderr,
      /s_db moves to another node without its data/,
    );
    assert.doesNotMatch(await deploy(`${BIND}, x-skein: { bind_mounts: unpinned }`), /Warning/);
    const argv = ['-d', '--label-add', 'com.skein.bind-mounts=yes', 's_db'];
    await fails('service:update', argv, /"yes" is not valid; use pinned or unpinned/);
  });

  test('[ANON4] deploys, updates, stops, drains, moves and backups warn about an anonymous volume, with the fix', async () => {
    const nested = 'image: postgres, volumes: ["data:/pg"]';
    await deploy(nested, '{ data: }');
    await socket.store.update((tx) => {
      const { id: serviceId, spec } = tx.services.byName('s_db') ?? assert.fail();
      const status = { state: TaskState.RUNNING };
      tx.tasks.create(
        Task.create({ id: 't', serviceId, slot: 1, nodeId: 'node2', spec: spec.task, status }),
      );
      updateMountsRecord(
        tx,
        serviceId,
        { image: containerOf(spec).image, imageVolumes: ['/pg/data'] },
        realEnv.newId,
      );
    });
    assert.doesNotMatch(await deploy(nested, '{ data: }'), /Warning/);
    assert.doesNotMatch((await run('service:restart', ['-d', 's_db'])).stderr, /discards/);
    assert.match(
      (await run('node:drain', ['w1'])).stderr,
      /\/pg\/data .* starts without that data/,
    );
    await withCluster(socket.path, async (cluster) => {
      const actions = [{ service: 's_db', verb: 'move' }];
      const { consequences } = await cluster.consequences.ListConsequences({ actions });
      assert.match(consequences[0]?.text ?? '', /\/pg\/data .* starts without that data/);
      const notes = await backupNotes(cluster, ['s_db'], ['s_data']);
      assert.match(notes.join(), /\/pg\/data .* not in the backup/);
    });
    assert.match(
      await deploy(`${nested}, command: [x]`, '{ data: }', '--yes'),
      /s_db keeps \/pg\/data in an anonymous volume, not in volume s_data\. This change discards .* add "db-data:\/pg\/data" to/,
    );
    assert.match(
      (await run('service:update', ['-d', '--yes', '--env-add', 'A=1', 's_db'])).stderr,
      /discards/,
    );
    assert.match((await run('service:stop', ['-d', '--yes', 's_db'])).stderr, /discards/);
    const fixed = 'image: postgres, volumes: ["data:/pg", "db-data:/pg/data"]';
    await deploy(fixed, '{ data: , db-data: }', '--yes');
    assert.doesNotMatch(await deploy(fixed, '{ data: , db-data: }'), /anonymous/);
  });
});

/** Replaces the task of `s_db` with one that has written to this anonymous volume. */
async function wroteOn(nodeId: string, volume: string): Promise<void> {
  await deploy('image: redis, volumes: [/data]');
  await socket.store.update((tx) => {
    const node = tx.nodes.get(nodeId) ?? assert.fail();
    const engine = { plugins: [{ type: FACTS.runtime, name: 'docker' }] };
    tx.nodes.update({
      ...node,
      description: NodeDescription.create({ ...node.description, engine }),
    });
    const { id: serviceId, spec } = tx.services.byName('s_db') ?? assert.fail();
    for (const { id } of tx.tasks.byService(serviceId)) tx.tasks.remove(id);
    const state = TaskState.RUNNING;
    const task = Task.create({
      id: `${nodeId}-task`,
      serviceId,
      serviceAnnotations: spec.annotations,
      slot: 1,
      nodeId,
      spec: spec.task,
      desiredState: state,
      status: { state },
    });
    tx.tasks.create(task);
    const tasks = [{ taskId: task.id, writtenVolumes: [{ target: '/data', volume }] }];
    believeMounts(tx, nodeId, ReportMountsRequest.create({ tasks }), realEnv);
  });
}

const setState = (nodeId: string, state: NodeStatusState) =>
  socket.store.update((tx) => {
    const node = tx.nodes.get(nodeId) ?? assert.fail();
    tx.nodes.update({ ...node, status: { ...node.status, state } });
  });

const renamePlan = async (definition: string): Promise<string> => {
  const input = `services: { cache: { image: redis, volumes: ["data:/data"] } }\nvolumes: { data: ${definition} }`;
  const argv = ['--dry-run', '--prune', '--resolve-image', 'never', '-c', '-', 's'];
  return (await run('stack:deploy', argv, new FakeTerminal({ input }))).stderr;
};

describe('kept anonymous volumes', () => {
  useCluster();
  const [first, interim] = ['a'.repeat(64), 'b'.repeat(64)];

  test('[ANON12] the advice for a new named volume mounts the volume with the data', async () => {
    await wroteOn('node2', first);
    const named = 'image: redis, volumes: ["data:/data"]';
    const warning = await deploy(named, '{ data: {} }', '--yes');
    assert.doesNotMatch(warning, /add "/);
    const [, definition] = /for \/data as "(.*)"/.exec(warning) ?? assert.fail(warning);
    await deploy('image: redis, volumes: [/data]', '{}', '--yes');
    assert.doesNotMatch(await deploy(named, `{ data: ${definition} }`), /Warning/);
    const { spec } = socket.store.view((view) => view.services.byName('s_db')) ?? assert.fail();
    assert.equal(containerOf(spec).mounts[0]?.source, first);
  });

  test('[ANON12] a rename warns, unless the new service mounts the volume by name', async () => {
    await wroteOn('node2', first);
    assert.match(await renamePlan('{}'), /only a service of the same name/);
    assert.doesNotMatch(
      await renamePlan(`{ external: true, name: ${first} }`),
      /only a service of the same name/,
    );
  });

  test('[CHG23] pruning the service is dangerous only beside a new one, which may be its new name', async () => {
    const argv = ['--detach', '--resolve-image', 'never', '-c', '-', 's'];
    const deployOnly = (key: string, ...flags: string[]) => {
      const input = `services: { ${key}: { image: redis } }`;
      return run('stack:deploy', [...flags, ...argv], new FakeTerminal({ input }));
    };
    await wroteOn('node2', first);
    const check = ['--prune', '--dry-run', '--refuse-dangerous'];
    await assert.rejects(deployOnly('cache', ...check), /a dangerous change/);
    await deployOnly('web');
    assert.match((await deployOnly('web', ...check)).stderr, /That data stays on its node/);
  });

  test('[ANON10] [ANON11] adopt is refused while the node is down, and then names the interim volume', async () => {
    await wroteOn('node2', first);
    await wroteOn('node1', interim);
    await setState('node2', NodeStatusState.DOWN);
    await fails('volume:adopt', ['--yes', first, 'w1'], /the node is down/);
    await setState('node2', NodeStatusState.READY);
    const { stderr } = await run('volume:adopt', ['--yes', first, 'w1']);
    assert.match(stderr, /meantime stays in volume b{64} on node m1/);
    assert.match((await run('volume:ls', [])).stdout, /b{64} .*\(was s_db\)/);
  });
});

describe('a written state file', () => {
  useCluster();

  test('[VAPI7] removing its node takes --force, which warns', async () => {
    const value = {
      labels: { 'com.skein.file./f': 'rw,state:./acme.json' },
      secrets: [{ secretId: 'f', target: { case: 'file', value: { name: '/f' } } }],
    } as const;
    const spec = {
      annotations: { name: 'proxy' },
      task: { runtime: { case: 'container', value } },
      mode: { case: 'replicated', value: { replicas: 1n } },
    } as const;
    const changedFiles = [FileCopy.create({ secretId: 'f', nodeId: 'node2', path: '/state/f' })];
    await socket.store.update((tx) => {
      tx.services.create(Service.create({ id: 'proxy', spec }));
      updateMountsRecord(tx, 'proxy', { changedFiles }, realEnv.newId);
    });
    await fails('node:rm', ['w1'], /only copy of what containers wrote to \.\/acme\.json/);
    const { stderr } = await run('node:rm', ['--force', 'w1']);
    assert.match(
      stderr,
      /service proxy continues without what it wrote to \.\/acme\.json on node w1/,
    );
  });
});
