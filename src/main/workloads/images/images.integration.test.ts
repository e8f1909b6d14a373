/** The image store of a cluster whose nodes run in this process. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { mkdir, mkdtemp, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { inspect } from 'node:util';
import { zstdCompressSync } from 'node:zlib';
import { Nodes, STEADY_LEADER, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import {
  blobOf,
  chunksOf,
  configOf,
  pushImage,
  putBlob,
} from '../../../../test/support/stored-images.ts';
import { until } from '../../../../test/support/until.ts';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { IMAGE_STORE } from '../../../shared/model/images/stored-images.ts';
import { Code } from '../../../shared/rpc/errors.ts';
import { NodeRole, TaskState } from '../../../shared/wire/gen/types.ts';
import { KeyFiles } from '../../cluster/ca/key-files.ts';
import { silentLog } from '../../log.ts';
import type { NodeOptions } from '../../runtime/node/node.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { blobFileName, blobsDirectory } from './files.ts';
import { digestOf } from './manifests.ts';
import { WorkerEndpoint } from './worker-endpoint.ts';

async function clusterOf(t: TestContext, managers: readonly string[]) {
  const directory = await mkdtemp(join(tmpdir(), 'skein-images-'));
  const cluster = new Nodes(directory, STEADY_LEADER);
  const channels = new DisposableStack();
  t.after(async () => {
    channels.dispose();
    await Promise.all([...cluster.nodes.keys()].map((name) => cluster.stop(name)));
    await rm(directory, { recursive: true });
  });
  const add = async (
    name: string,
    role: 'manager' | 'worker',
    options: Partial<NodeOptions> = {},
  ): Promise<void> => {
    const [first] = cluster.nodes.values();
    const executor = role === 'manager' ? { executor: undefined } : {};
    await cluster.start(name, first && (await cluster.joinWith(role, first)), 0, {
      ...executor,
      ...options,
    });
    await cluster.becomes(name, role === 'manager' ? NodeRole.MANAGER : NodeRole.WORKER);
  };
  for (const name of managers) await add(name, 'manager');
  const at = (name: string): Channel =>
    channels.use(new Channel({ to: 'socket', path: cluster.socket(name) }));
  const blobs = (name: string): string => blobsDirectory(cluster.stateDir(name));
  const files = (name: string): string[] =>
    existsSync(blobs(name)) ? readdirSync(blobs(name)) : [];
  const fileOf = (name: string, layer: Uint8Array): string =>
    join(blobs(name), blobFileName(blobOf(layer)));
  return { cluster, add, at, blobs, files, fileOf };
}

async function deploy(channel: Channel, name: string, image: string): Promise<string> {
  const control = channel.service('Control');
  const task = { runtime: { case: 'container', value: { image } } } as const;
  const spec = { annotations: { name }, task, mode: { case: 'global', value: {} } } as const;
  const { service } = await control.CreateService({ spec });
  const serviceIds = [service?.id ?? ''];
  await until(`${name} runs`, TIMEOUT_MS, async () => {
    const { tasks } = await control.ListTasks({ filters: { serviceIds } });
    return tasks.some(({ status }) => status.state === TaskState.RUNNING);
  });
  return serviceIds[0] ?? '';
}

test('one manager and a worker', async (t) => {
  const { cluster, add, at, files, fileOf } = await clusterOf(t, ['one']);
  await add('worker', 'worker');
  const one = at('one');
  const images = one.service('Images');
  const stored = await new KeyFiles(join(cluster.stateDir('worker'), 'certificates')).load();
  const identity = stored ?? assert.fail('no identity');
  const rootPem = readFileSync(
    join(cluster.stateDir('worker'), 'certificates/swarm-root-ca.crt'),
    'utf8',
  );
  const address = cluster.nodes.get('one')?.manager?.address ?? '';
  const asWorker = (): Channel => new Channel({ to: 'manager', address, rootPem, identity });
  const dead = (): Channel => new Channel({ to: 'socket', path: cluster.socket('nobody') });
  const endpoint = new WorkerEndpoint(
    { host: '127.0.0.1', port: 0 },
    () => [dead, asWorker],
    silentLog,
  );
  t.after(() => endpoint.stop());
  const get = async (path: string, method = 'GET'): Promise<Response> =>
    fetch(`http://${await endpoint.address()}/v2/${path}`, { method });
  const [base, top, other] = [randomBytes(3 << 20), Buffer.from('top'), Buffer.from('other')];

  await t.test('[IMG1] a corrupt or oversized layer is refused and leaves no file', async () => {
    const zeros = Buffer.alloc(32 << 20);
    const packed = zstdCompressSync(base);
    const refused = [
      [blobOf(base), zstdCompressSync(randomBytes(base.length)), /its content has the digest/],
      [blobOf(base), packed.subarray(0, 1 << 20), /ends after \d+ of|not valid zstd/],
      [blobOf(base), base, /not valid zstd/],
      [
        { ...blobOf(zeros), size: 1 << 20 },
        zstdCompressSync(zeros),
        /larger than its declared size/,
      ],
      [{ ...blobOf(top), size: IMAGE_STORE.layerBytesMax + 1 }, top, /the limit is 20 GiB/],
      [{ digest: 'sha256:../../raft', size: 3 }, top, /must start with its SHA-256 digest/],
    ] as const;
    for (const [blob, bytes, message] of refused) {
      await assert.rejects(putBlob(one, blob, bytes), { code: Code.INVALID_ARGUMENT, message });
    }
    assert.deepEqual(files('one'), []);
    await assert.rejects(images.Commit({ name: 'web', configs: [configOf([base])] }), {
      code: Code.NOT_FOUND,
      message: /no reachable manager has blob .*push the image again/,
    });
  });

  const first = await pushImage(one, 'shop/web:v1', [base, top]);
  const second = await pushImage(one, 'shop/web:v1', [base, other]);
  const digest = first.record?.digest ?? '';

  await t.test('[IMG2] a tag moves to the newest push, and layers are stored once', async () => {
    assert.equal(first.reference, `127.0.0.1:7949/shop/web:v1@${digest}`);
    assert.deepEqual(
      (await images.ListImages({})).images.map(({ record, copies }) => [
        record?.digest,
        record?.tags,
        copies,
      ]),
      [
        [second.record?.digest, ['v1'], 1],
        [digest, [], 1],
      ],
    );
    assert.equal(files('one').length, 5);
  });

  await t.test('[IMG5] a node reads only the images of its own tasks', async () => {
    assert.equal((await get(`shop/web/manifests/${digest}`)).status, 404);
    await deploy(one, 'web', first.reference);
    const manifest = await get(`shop/web/manifests/${digest}`);
    assert.equal(digestOf(await manifest.bytes()), digest);
    const layer = await get(`shop/web/blobs/${digestOf(base)}`);
    assert.ok(base.equals(await layer.bytes()));
    const head = await get(`shop/web/blobs/${digestOf(base)}`, 'HEAD');
    assert.equal(head.headers.get('content-length'), String(base.length));
    const denied = await get(`shop/web/blobs/${digestOf(other)}`);
    assert.match(await denied.text(), /belongs to no task of node worker/);
    using worker = asWorker();
    const refusal = { code: Code.PERMISSION_DENIED };
    await assert.rejects(putBlob(worker, blobOf(top), zstdCompressSync(top)), refusal);
    await assert.rejects(
      Array.fromAsync(worker.service('ImageBlobs').Fetch(blobOf(other))),
      refusal,
    );
    await assert.rejects(worker.service('Images').ListImages({}), refusal);
  });

  await t.test('[IMG6] the endpoint has no tags, lists or writes', async () => {
    const requests = [
      get(''),
      get('shop/web/manifests/v1'),
      get('_catalog'),
      get('shop/web/blobs/uploads/', 'POST'),
    ];
    const statuses = (await Promise.all(requests)).map(({ status }) => status);
    assert.deepEqual(statuses, [200, 404, 404, 405]);
  });

  await t.test(
    '[IMG7] a corrupt file is never served whole, is reported, and a push repairs it',
    async () => {
      writeFileSync(fileOf('one', top), zstdCompressSync('pot'));
      await assert.rejects(async () => (await get(`shop/web/blobs/${digestOf(top)}`)).bytes());
      await until('the file is removed', TIMEOUT_MS, () => !existsSync(fileOf('one', top)));
      const { problems } = await one.service('Problems').ListProblems({});
      assert.deepEqual(
        problems.map(({ code, name }) => [code, name]),
        [['image-missing', 'web']],
      );
      assert.equal((await pushImage(one, 'shop/web:v1', [base, top])).reference, first.reference);
      assert.equal(await (await get(`shop/web/blobs/${digestOf(top)}`)).text(), 'top');
    },
  );

  await t.test('[IMG8] an image in use stays, and a removed one frees its own blobs', async () => {
    await assert.rejects(images.RemoveImage({ image: 'shop/web' }), /in use by web/);
    await assert.rejects(images.RemoveImage({ image: 'shop/db' }), { code: Code.NOT_FOUND });
    assert.deepEqual((await images.PruneImages({})).removed, []);
    const planned = await images.PruneImages({ all: true, dryRun: true });
    assert.equal(planned.size, other.length + configOf([base, other]).length);
    assert.deepEqual(await images.PruneImages({ all: true }), planned);
    await until('its blobs are gone', TIMEOUT_MS, () => files('one').length === 3);
    assert.ok(existsSync(fileOf('one', base)));
  });
});

test('three managers', async (t) => {
  const { cluster, add, at, blobs, files, fileOf } = await clusterOf(t, ['one', 'two', 'three']);
  const [base, top] = [randomBytes(2 << 20), Buffer.from('top')];
  const has = (name: string, layer: Uint8Array): boolean => existsSync(fileOf(name, layer));
  const one = at('one');

  await t.test('[IMG3] a commit fails with the reasons unless a majority can write', async () => {
    const blockers = ['two', 'three'].map((name) => join(blobs(name), '..'));
    for (const path of blockers) writeFileSync(path, '');
    await assert.rejects(
      pushImage(one, 'early', [top]),
      /cannot store the image on 2 of the 3 managers: .*not a directory/,
    );
    assert.deepEqual((await one.service('Images').ListImages({})).images, []);
    for (const path of blockers) await rm(path);
  });

  await t.test(
    '[IMG3] a manager that stops during an upload fails it, and keeps nothing of it',
    async () => {
      const upload = at('three').service('ImageBlobs').Put();
      await upload.write({ blob: blobOf(base), data: chunksOf(zstdCompressSync(base))[0] ?? top });
      await until('the upload has begun', TIMEOUT_MS, () => files('three').length > 0);
      await cluster.stop('three');
      await assert.rejects(upload.finish());
      assert.deepEqual(files('three'), []);
      await pushImage(at('two'), 'web', [base, top]);
      assert.ok(has('one', base) && has('two', base));
    },
  );

  await t.test(
    '[IMG4] a manager that was down catches up, from a copy that is not corrupt',
    async () => {
      const good = readFileSync(fileOf('one', base));
      writeFileSync(fileOf('one', base), Buffer.from(good).fill(0, 1000, 2000));
      await cluster.start('three', undefined, 0, { executor: undefined });
      await until('it has the image', TIMEOUT_MS, () => has('three', base) && has('three', top));
      assert.ok(good.equals(readFileSync(fileOf('three', base))));
      await one.service('TaskImages').VerifyBlob(blobOf(base));
      await until('the corrupt copy is replaced', TIMEOUT_MS, () =>
        good.equals(readFileSync(fileOf('one', base))),
      );
    },
  );

  if (RUNS_LONG)
    await t.test(
      '[IMG4] a new manager gets the images, and a demoted one deletes them',
      async () => {
        await add('four', 'manager');
        await cluster.want('two', NodeRole.WORKER);
        await until('it has none', TIMEOUT_MS, () => files('two').length === 0);
        await until('three managers have it', TIMEOUT_MS, async () => {
          const [image] = (await one.service('Images').ListImages({})).images;
          return image?.copies === 3 && image.managers === 3;
        });
      },
    );
});

test('[IMG4] a manager with the only copy of an image stays until another has one', async (t) => {
  const { cluster, add, at, blobs, files, fileOf } = await clusterOf(t, ['old']);
  const layer = Buffer.from('layer');
  await pushImage(at('old'), 'web', [layer]);
  const logged: string[] = [];
  const note = (fields: object): void => void logged.push(inspect(fields));
  const log = { ...silentLog, warn: note, error: note };
  await add('new', 'worker', { log });
  await mkdir(join(blobs('new'), '..'));
  await symlink('nowhere', blobs('new'));
  await cluster.want('new', NodeRole.MANAGER);
  await cluster.becomes('new', NodeRole.MANAGER);
  await cluster.want('old', NodeRole.WORKER);
  await until('the demotion waits', TIMEOUT_MS, () => /only copy of an image/.test(logged.join()));
  assert.ok(existsSync(fileOf('old', layer)));
  await rm(blobs('new'));
  await until('the old manager has left', TIMEOUT_MS, () => files('old').length === 0);
  assert.ok(existsSync(fileOf('new', layer)));
});
