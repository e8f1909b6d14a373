/** A restarted task gets the files of its last container, on real engines with each kind of image store. */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test } from 'node:test';
import { type DockerEngine, whyNoEngine } from '../../../../../test/support/dockerd.ts';
import { Lab } from '../../../../../test/support/lab.ts';
import { engineClient } from '../../../../shared/host/docker/client.ts';
import { linkedFileOf } from '../../../../shared/host/docker/file-volumes.ts';
import { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { fileVolumeName } from '../../../../shared/model/data/file-volumes.ts';
import { hasMountAbility } from '../../../../shared/model/data/mount-labels.ts';
import { EPOCH_LABEL, RECORD_LABEL } from '../../../../shared/model/data/volume-guard.ts';
import { MARKER_FILE, markerText } from '../../../../shared/model/data/volume-marker.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { DOCKER_LABEL } from '../../../../shared/stack/labels.ts';
import { Secret, Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { MountType } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { DockerVolumes } from '../../../volumes/engine.ts';
import { dockerExecutor } from './executor.ts';
import { defaultEngineVersion } from './testing/engine-versions.ts';

const skip = whyNoEngine() ?? false;
const STORES = {
  overlay2: [],
  ...(defaultEngineVersion() !== '20.10' && {
    containerd: ['--feature=containerd-snapshotter', '--storage-driver=overlayfs'],
  }),
};
const COUNT = 'echo run >>/tmp/runs; wc -l </tmp/runs';

const withEpoch = (epoch: number) => {
  const labels = { [RECORD_LABEL]: 'record', [EPOCH_LABEL]: String(epoch) };
  const mount = { type: MountType.VOLUME, source: 'data', target: '/data' };
  return { mounts: [{ ...mount, volumeOptions: { labels } }] };
};

const withKeptFile = (name: string) => {
  const target = { case: 'file', value: { name, mode: 0o640 } } as const;
  return {
    labels: { [`com.skein.file.${name}`]: `rw:.${name}` },
    secrets: [{ secretId: 's', target }],
  };
};

async function open(engine: DockerEngine, directory: string) {
  const warnings: string[] = [];
  const secret = { data: new Uint8Array() };
  const directories = {
    filesBase: directory,
    keptDir: join(directory, 'kept'),
    markersDir: join(directory, 'markers'),
  };
  const executor = dockerExecutor(
    { nodeId: 'restarts', hostname: 'a' },
    { socketPath: engine.socketPath, pull: 'missing', labels: {}, ...directories },
    { info: () => undefined, warn: (_, text) => void warnings.push(text) },
  );
  warnings.length = 0;
  async function prepare(id: string, earlier: string, script: string, own: Init<ContainerSpec>) {
    const value = { image: 'busybox:latest', command: ['sh', '-ec', script], ...own };
    const task = Task.create({
      id,
      nodeId: 'restarts',
      slot: 1,
      annotations: {
        name: `app.1.${id}`,
        labels: earlier === '' ? {} : { [LABELS.restarts.key]: earlier },
      },
      serviceAnnotations: { name: 'app', labels: { [DOCKER_LABEL]: 'shop' } },
      spec: { runtime: { case: 'container', value } },
    });
    const controller = executor.controller(task, {
      secret: () => Secret.create({ id: 's', spec: secret }),
      config: () => assert.fail('it has no config'),
    });
    await controller.prepare(new Cancellation());
    return controller;
  }
  /** Runs a task to its end, and returns what it has printed. */
  async function run(id: string, earlier: string, script: string, own: Init<ContainerSpec> = {}) {
    const controller = await prepare(id, earlier, script, own);
    await controller.start(new Cancellation());
    await controller.wait(new Cancellation());
    controller.close();
    return engine.docker('logs', `app.1.${id}`);
  }
  return {
    executor,
    prepare,
    run,
    secret,
    warnings,
    [Symbol.asyncDispose]: () => executor.close(),
  };
}

for (const [store, flags] of Object.entries(STORES)) {
  test(`[DOC210] a restarted task has its last files, with ${store}`, { skip }, async (t) => {
    using lab = new Lab();
    const { engine } = await lab.startEngine('engine', { flags });
    const directory = lab.folder('node');
    await using node = await open(engine, directory);
    const { executor, prepare, run, secret, warnings } = node;
    const description = await executor.describe();
    for (const ability of ['layers', 'file-volumes'] as const)
      assert.ok(hasMountAbility({ description }, ability), ability);

    await t.test(
      'a restarted task keeps its deletions, also after the old container is removed',
      async () => {
        assert.equal(await run('a1', '', `rm /bin/vi; ${COUNT}`), '1');
        assert.equal(await run('a2', 'a1', `test ! -e /bin/vi; ${COUNT}`), '2');
        await engine.docker('ps', '--all', '--size');
        await executor.discard('a1');
        assert.equal(await run('a3', 'a2,a1', COUNT), '3');
        assert.equal(await run('a4', '', `test -e /bin/vi; ${COUNT}`), '1');
      },
    );

    await t.test('files are kept across tasks that have not started, or could not', async () => {
      await run('b1', '', COUNT);
      await prepare('b2', 'b1', COUNT, {});
      const failing = await prepare('b3', 'b2,b1', '', { command: ['missing'] });
      for (let i = 0; i < 2; i++)
        await assert.rejects(failing.start(new Cancellation()), /missing/);
      await executor.discard('b1');
      await prepare('b4', 'b3,b2', COUNT, {});
      assert.equal(await run('b5', 'b4,b3,b2', COUNT), '2');
    });

    await t.test('a restarted task has its own secrets', async () => {
      const target = { case: 'file', value: { name: 'key', mode: 0o444 } } as const;
      const own = { secrets: [{ secretId: 's', target }] };
      const script = `cat /run/secrets/key; ${COUNT}`;
      secret.data = Buffer.from('key ');
      await run('c1', '', script, own);
      assert.equal(await run('c2', 'c1', script, own), 'key 2');
    });

    await t.test(
      '[DOC211] a restarted task keeps its image, although the tag has moved',
      async () => {
        await engine.docker('tag', 'busybox:latest', 'moving:latest');
        const own = { image: 'moving:latest' };
        await run('d1', '', COUNT, own);
        await engine.docker('commit', '--change=ENV IMAGE=new', 'app.1.b2', 'moving:latest');
        assert.equal(await run('d2', 'd1', `printf "$IMAGE"; ${COUNT}`, own), '2');
        assert.equal(await run('d3', '', `printf "$IMAGE"; ${COUNT}`, own), 'new1');
      },
    );

    await t.test(
      'a restarted task loses its files if a restore has replaced its data since',
      async () => {
        await run('f1', '', COUNT, withEpoch(1));
        assert.equal(await run('f2', 'f1', COUNT, withEpoch(1)), '2');
        assert.equal(await run('f3', 'f2,f1', COUNT, withEpoch(2)), '1');
        assert.equal(await run('f4', 'f3,f2,f1', COUNT, withEpoch(2)), '2');
      },
    );

    await t.test(
      '[DOC212] a restarted task does not keep the SQLite log that the node has applied',
      async () => {
        const input = join(directory, 'in');
        mkdirSync(input);
        using database = new DatabaseSync(join(directory, 'db'));
        database.exec('PRAGMA journal_mode=WAL; CREATE TABLE t (a); INSERT INTO t VALUES (1)');
        secret.data = readFileSync(join(directory, 'db'));
        writeFileSync(join(input, 'log'), readFileSync(join(directory, 'db-wal')));
        database.exec('PRAGMA wal_checkpoint(TRUNCATE)');
        const own = {
          ...withKeptFile('/app.db'),
          mounts: [{ type: MountType.BIND, source: input, target: '/in' }],
        };
        await run('e1', '', `cat /in/log >/app.db-wal; chown 7:8 /app.db-wal; ${COUNT}`, own);
        const script = `cp /app.db /in; stat -c '%s %u:%g' /app.db-wal; ${COUNT}`;
        assert.equal(await run('e2', 'e1', script, own), '0 7:8\n2');
        assert.ok(readFileSync(join(input, 'app.db')).equals(readFileSync(join(directory, 'db'))));
      },
    );

    // Nothing here depends on the store.
    if (store === 'overlay2')
      await t.test(
        '[DOC159] [DOC210] a task takes a restored single file, and no files from before the restore or of a running container',
        async () => {
          const volumes = new DockerVolumes(engineClient({ socketPath: engine.socketPath }));
          const [own, script] = [withKeptFile('/users'), `cat /users; ${COUNT}`];
          secret.data = Buffer.from('sent ');
          await run('g1', '', script, own);
          const { path } = await volumes.create(fileVolumeName('shop', './users'), {});
          const mark = (epoch: number): void =>
            writeFileSync(join(dirname(path), MARKER_FILE), markerText({ record: 'r', epoch }));
          mark(1);
          assert.equal(await run('g2', 'g1', script, own), 'sent 2');
          const kept = (await linkedFileOf(path)) ?? assert.fail('a backup cannot find the file');
          writeFileSync(join(path, 'users'), 'restored ');
          mark(2);
          assert.equal(await run('g3', 'g2,g1', script, own), 'restored 1');

          const running = await prepare('g4', 'g3,g2,g1', 'exec sleep 600', own);
          await running.start(new Cancellation());
          assert.partialDeepStrictEqual(await volumes.users([kept]), [{ writes: true }]);
          assert.equal(await run('g5', 'g4', script, own), 'restored 1');
          await running.terminate();
          running.close();
        },
      );

    assert.deepEqual(warnings, []);
  });
}
