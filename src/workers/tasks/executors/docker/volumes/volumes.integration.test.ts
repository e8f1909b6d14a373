/** The Docker executor's checks on named volumes, on a real engine. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import {
  EPOCH_LABEL,
  GUARD_OPTION,
  missingDirectoryText,
  missingVolumeText,
  RECORD_LABEL,
} from '../../../../../shared/model/data/volume-guard.ts';
import { type MountFacts, VOLUMES_FROM_LABEL } from '../../../../../shared/model/data/node-data.ts';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../../shared/model/compose-defaults.ts';
import { Task } from '../../../../../shared/wire/gen/objects.ts';
import { type Mount, MountType } from '../../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../../shared/wire/runtime.ts';
import { until } from '../../../../../../test/support/until.ts';
import { DependencyStore } from '../../../core/dependencies.ts';
import { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import type { Controller, Executor } from '../../executor.ts';
import { removeEndedTasks } from '../../../../../shared/host/docker/ended-tasks.ts';
import { PRUNABLE_LABEL } from '../../../../../shared/host/docker/written-volumes.ts';
import { dockerExecutor } from '../executor.ts';
import { defaultEngineVersion } from '../testing/engine-versions.ts';
import { IMAGE, OwnEngine, whyNoEngine } from '../testing/own-engine.ts';

const LOG = { info: () => undefined, warn: () => undefined };

const tracked = (source: string, epoch: number, isGuarded: boolean): Init<Mount> => ({
  source,
  volumeOptions: {
    labels: { [RECORD_LABEL]: 'record1', [EPOCH_LABEL]: String(epoch) },
    ...(isGuarded && { driverConfig: { name: 'local', options: { [GUARD_OPTION]: 'true' } } }),
  },
});

async function start(controller: Controller): Promise<Controller> {
  await controller.prepare(new Cancellation());
  await controller.start(new Cancellation());
  return controller;
}

describe('named volumes', { skip: (await whyNoEngine()) ?? false }, () => {
  let engine: OwnEngine;
  let executor: Executor;
  const ending = new Set<string>();
  const facts = new Map<string, MountFacts>();

  before(async () => {
    engine = await OwnEngine.start();
    const options = {
      socketPath: engine.socketPath,
      pull: 'missing',
      labels: {},
      markersDir: join(engine.directory, 'markers'),
      endingAmong: (ids: readonly string[]) => Promise.resolve(ids.filter((id) => ending.has(id))),
      onMounts: (id: string, found: MountFacts) => void facts.set(id, found),
    } as const;
    executor = dockerExecutor({ nodeId: 'node1', hostname: 'a' }, options, LOG);
  });
  after(async () => {
    await executor.close();
    await engine.stop();
  });

  function controllerOf(id: string, mount: Init<Mount>, from?: string): Controller {
    const mounts = [{ type: MountType.VOLUME, target: '/data', ...mount }];
    const value = { image: IMAGE, command: ['sleep', '999'], stopSignal: 'SIGKILL', mounts };
    const spec = { runtime: { case: 'container', value } } as const;
    const task = Task.create({
      id,
      nodeId: 'node1',
      slot: 1,
      annotations: { labels: from === undefined ? {} : { [VOLUMES_FROM_LABEL]: from } },
      serviceAnnotations: { name: 'db' },
      spec,
    });
    return executor.controller(task, new DependencyStore().viewFor(task));
  }

  const runOnce = async (id: string, mount: Init<Mount>): Promise<void> =>
    (await start(controllerOf(id, mount))).remove();

  test('[VAPI15] a guarded volume that is gone, or was created again, rejects the task', async () => {
    const missing = { name: 'FatalError', message: missingVolumeText('data', 'a') };
    const marker = (): Promise<string> =>
      readFile(join(engine.directory, 'data/volumes/data/skein.json'), 'utf8');
    await runOnce('first', tracked('data', 1, false));
    assert.deepEqual(JSON.parse(await marker()), { record: 'record1', epoch: 1 });
    assert.deepEqual({ ...(await engine.docker.getVolume('data').inspect()).Labels }, {});
    await runOnce('second', tracked('data', 1, true));

    await engine.docker.getVolume('data').remove();
    await assert.rejects(
      controllerOf('third', tracked('data', 1, true)).prepare(new Cancellation()),
      missing,
    );
    await assert.rejects(engine.docker.getVolume('data').inspect(), /no such volume/);
    await engine.docker.createVolume({ Name: 'data' });
    await assert.rejects(
      controllerOf('fourth', tracked('data', 1, true)).prepare(new Cancellation()),
      missing,
    );
    assert.deepEqual(await executor.leftovers(), []);

    await runOnce('adopted', tracked('data', 2, true));
    await runOnce('restored', tracked('data', 1, true));
    assert.deepEqual(JSON.parse(await marker()), { record: 'record1', epoch: 2 });
  });

  test('[ANON3] an anonymous volume passes from task to task, has one user at a time, and goes with the last', async () => {
    const names = async (): Promise<string[]> =>
      (await engine.docker.listVolumes()).Volumes.map(({ Name }) => Name).filter(
        ({ length }) => length === 64,
      );
    const first = await start(controllerOf('anon1', {}));
    const [name = ''] = await names();
    const file = join(engine.directory, 'data/volumes', name, '_data/order');
    await writeFile(file, '1');
    const second = controllerOf('anon2', {}, 'anon1');
    await assert.rejects(start(second), {
      name: 'TemporaryError',
      message: /^waiting for task anon1 to stop/,
    });
    await first.remove();
    await second.start(new Cancellation());
    await second.shutdown(new Cancellation());
    await start(controllerOf('anon3', {}, 'anon2'));
    await second.remove();
    assert.deepEqual([await names(), await readFile(file, 'utf8')], [[name], '1']);
    assert.deepEqual(facts.get('anon3')?.anonymousTargets, ['/data']);
    await executor.discard('anon3');
    assert.deepEqual(await names(), []);
  });

  const removeVolumeAt = (path: string): Promise<void> =>
    engine.docker.getVolume(basename(dirname(path))).remove();

  /** Starts a task of a Compose service, with the image's volume at /etc and its own at /data. */
  async function startKeeper(id: string) {
    const base = await engine.docker.createContainer({ Image: IMAGE, Cmd: ['true'] });
    await base.commit({ repo: id, changes: 'VOLUME /etc/ /data' });
    await base.remove();
    const mounts = [{ type: MountType.VOLUME, target: '/data' }];
    const value = { image: id, command: ['sleep', '999'], stopSignal: 'SIGKILL', mounts };
    const task = Task.create({
      id,
      nodeId: 'node1',
      slot: 1,
      serviceAnnotations: { name: 'db', labels: { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS } },
      spec: { runtime: { case: 'container', value } },
    });
    const controller = await start(executor.controller(task, new DependencyStore().viewFor(task)));
    const container = engine.docker.getContainer(`db.1.${id}`);
    const { Mounts } = await container.inspect();
    const [etc = '', data = ''] = ['/etc', '/data'].map(
      (target) => Mounts.find(({ Destination }) => Destination === target)?.Source,
    );
    return { controller, container, etc, data };
  }

  test('[ANON14] [ANON27] a written volume survives a prune, and an unwritten one goes with its container', async () => {
    for (const [written, other] of [
      ['etc', 'data'],
      ['data', 'etc'],
    ] as const) {
      const keeper = await startKeeper(`writes-${written}`);
      assert.match(await readFile(join(keeper.etc, 'passwd'), 'utf8'), /^root:/);
      await writeFile(join(keeper[written], 'order'), '1');
      await keeper.controller.remove();
      assert.equal(existsSync(keeper[other]), false);
      if (defaultEngineVersion() !== '20.10') await engine.docker.pruneVolumes();
      assert.equal(await readFile(join(keeper[written], 'order'), 'utf8'), '1');
      await removeVolumeAt(keeper[written]);
    }
    const { controller, etc, data } = await startKeeper('idle');
    await controller.remove();
    assert.deepEqual([existsSync(etc), existsSync(data)], [false, false]);
  });

  test('[ANON27] a volume that has lost its container is removed, unless it has data', async () => {
    for (const id of ['assigned', 'forgotten']) {
      const { controller, container, etc, data } = await startKeeper(id);
      await controller.shutdown(new Cancellation());
      await writeFile(join(etc, 'unobserved'), '1');
      await container.remove();
      assert.ok((await executor.leftovers()).includes(id));
      await (id === 'assigned' ? controller.remove() : executor.discard(id));
      assert.deepEqual([existsSync(etc), existsSync(data)], [true, false]);
      assert.ok(!(await executor.leftovers()).includes(id));
      await removeVolumeAt(etc);
    }
  });

  test('[ANON16] one stopped container protects a written volume that the engine has named, while no task runs on it', async () => {
    const { docker } = engine;
    const source = 'a'.repeat(64);
    await docker.createVolume({ Name: source, Labels: { [PRUNABLE_LABEL]: '' } });
    const mount = tracked(source, 1, false);
    const statesAfterPrune = async (): Promise<string[]> => {
      await docker.pruneVolumes({ filters: { label: [PRUNABLE_LABEL] } });
      await docker.getVolume(source).inspect();
      const listed = await docker.listContainers({ all: true, filters: { volume: [source] } });
      return listed.map(({ State }) => State);
    };
    const both = [
      await start(controllerOf('held1', mount)),
      await start(controllerOf('held2', mount)),
    ];
    await Promise.all(both.map((controller) => controller.remove()));
    assert.deepEqual(await statesAfterPrune(), ['exited']);
    assert.deepEqual(await executor.leftovers(), []);

    const unstarted = controllerOf('held3', mount);
    await unstarted.prepare(new Cancellation());
    await unstarted.remove();
    for (const id of ['held1', 'held2']) await executor.discard(id);
    assert.deepEqual(await statesAfterPrune(), ['exited']);

    const forgotten = await start(controllerOf('held4', mount));
    await runOnce('held5', mount);
    assert.deepEqual(await statesAfterPrune(), ['running']);
    forgotten.close();
    await executor.discard('held4');
    assert.deepEqual(await statesAfterPrune(), ['exited']);

    await removeEndedTasks(docker, source, AbortSignal.timeout(30_000));
    await docker.getVolume(source).remove();
  });

  test('[BIND2] [DOC4] a bind source is reported as what it is, and a missing one names the node', async () => {
    const type = MountType.BIND;
    const source = join(engine.directory, 'bound');
    await mkdir(source);
    await runOnce('directory', { type, source });
    await until('the report', 30_000, () => facts.has('directory'));
    assert.deepEqual(facts.get('directory')?.localTargets, ['/data']);
    await assert.rejects(
      start(controllerOf('absent', { type, source: '/absent' })),
      /does not exist: \/absent on node a\. For data, use a named volume/,
    );
  });

  test('[GONE1] a container that starts again after a reboot does not create its directory again', async () => {
    const source = join(engine.directory, 'created');
    const mount = { type: MountType.BIND, source, bindOptions: { createmountpoint: true } };
    const controller = await start(controllerOf('resumed', mount));
    await controller.shutdown(new Cancellation());
    await rmdir(source);
    await assert.rejects(controller.resume!(new Cancellation()), {
      message: missingDirectoryText(source, 'a'),
    });
    await controller.remove();
  });

  test('[VAPI16] a writer waits for a writer that is ending, and for no other task', async () => {
    const old = await start(controllerOf('old', { source: 'shared' }));
    await runOnce('beside', { source: 'shared' });
    ending.add('old').add('reader');
    const reader = await start(controllerOf('reader', { source: 'shared', readonly: true }));
    const next = controllerOf('next', { source: 'shared' });
    const message = 'waiting for task old to stop: it still writes to volume shared';
    await assert.rejects(start(next), { name: 'TemporaryError', message });
    await old.shutdown(new Cancellation());
    await start(next);
    await Promise.all([old, reader, next].map((controller) => controller.remove()));
  });
});
