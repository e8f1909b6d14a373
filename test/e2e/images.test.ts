/** Stored images reach real engines: by pull and by load, on both image stores, and through a companion. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { zstdCompressSync } from 'node:zlib';
import { Channel } from '../../src/main/cluster/rpc/client.ts';
import { architectureName } from '../../src/shared/model/nodes/node-fit.ts';
import { engineTagOf, parseStoredImage } from '../../src/shared/model/images/stored-images.ts';
import { Code } from '../../src/shared/rpc/errors.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import { tar } from '../../src/shared/host/docker/tar.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { run, tryRun } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { blobOf, configOf, pushImage } from '../support/stored-images.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 120_000;
const CONTAINERD = ['--feature=containerd-snapshotter', '--storage-driver=overlayfs'];
const OWN = architectureName(process.arch === 'x64' ? 'x86_64' : process.arch);

const layerWith = (path: string, data: Uint8Array): Promise<Buffer> =>
  tar([{ kind: 'file', path, mode: 0o755, data }]);

test(
  'images without a registry',
  { skip: whyNoEngine() ?? whyNoEngine('20.10') ?? false },
  async (t) => {
    using lab = new Lab();
    const [classic, containerd, old] = await Promise.all([
      lab.startEngine('classic'),
      lab.startEngine('containerd', { flags: CONTAINERD }),
      lab.startEngine('old', { version: '20.10', pulls: true }),
      lab.startManager(),
    ]);
    assert.match(await containerd.engine.docker('info', '-f', '{{.DriverStatus}}'), /containerd/);
    using channel = new Channel({ to: 'socket', path: lab.controlSocket });
    const { control } = lab.swarm;
    const base = await layerWith('busybox', readFileSync('/bin/busybox'));

    /** Each image has a layer of its own, and a second platform whose layer cannot run. */
    const push = async (isMultiPlatform = false): Promise<{ reference: string; text: string }> => {
      const text = randomBytes(8).toString('hex');
      const [top, foreign] = [
        await layerWith('text', Buffer.from(text)),
        await layerWith('foreign', Buffer.from(text)),
      ];
      const configs = [
        configOf([base, top], OWN),
        ...(isMultiPlatform ? [configOf([foreign], 'ppc64le')] : []),
      ];
      return {
        text,
        reference: (await pushImage(channel, 'shop/web:v1', [base, top, foreign], configs))
          .reference,
      };
    };
    const deploy = async (image: string, nodeId: string): Promise<string> => {
      const container = { image, command: ['/busybox', 'sleep', '1000'], stopSignal: 'SIGKILL' };
      const { service } = await control.CreateService({
        spec: {
          annotations: { name: `web-${randomBytes(4).toString('hex')}` },
          task: {
            runtime: { case: 'container', value: container },
            placement: { constraints: [`node.id==${nodeId}`] },
          },
          mode: { case: 'replicated', value: { replicas: 2n } },
        },
      });
      return service?.id ?? '';
    };
    const statusesOf = async (serviceId: string) =>
      (await control.ListTasks({ filters: { serviceIds: [serviceId] } })).tasks.map(
        ({ status }) => status,
      );
    /** The first tasks must run: a retry would hide a failed pull. */
    const assertRuns = async (
      serviceId: string,
      engine: DockerEngine,
      text: string,
    ): Promise<void> => {
      const statuses = await until('its tasks have started', TIMEOUT_MS, async () => {
        const all = await statusesOf(serviceId);
        return all.filter(({ state }) => state >= TaskState.RUNNING).length >= 2 && all;
      });
      assert.deepEqual(
        statuses.map(({ state, err }) => [state, err]),
        [
          [TaskState.RUNNING, ''],
          [TaskState.RUNNING, ''],
        ],
      );
      const [container = ''] = (
        await engine.docker('ps', '-q', `--filter=label=com.docker.swarm.service.id=${serviceId}`)
      ).split('\n');
      assert.equal(await engine.inside(container, '/busybox', 'cat', '/text'), text);
    };
    const worker = async (
      name: string,
      engine: DockerEngine,
      prefix: readonly string[],
    ): Promise<string> => {
      const flags = [
        // Volumes move through the mesh port.
        ...(name.startsWith('beside-c') ? [] : ['--publish-addr=none']),
        '--log-store=0',
        '--executor=docker',
        `--engine-addr=unix://${engine.socketPath}`,
      ];
      await lab.startWorkerIn(prefix, name, ...flags);
      return (await lab.swarm.readyNode(name, TIMEOUT_MS)).id;
    };
    const skein = async (line: string): Promise<void> => {
      const socket = `SKEIN_SOCKET=${lab.controlSocket}`;
      const { code, stderr } = await tryRun('env', socket, ...skeinCommand(), ...line.split(' '));
      assert.equal(code, 0, stderr);
    };
    const loads = (): number =>
      readFileSync(join(lab.folder(''), 'worker.log'), 'utf8').split('loading it instead').length -
      1;
    /** Returns the names that the engine has for the image. */
    const runOn = async (
      nodeId: string,
      engine: DockerEngine,
      isMultiPlatform: boolean,
    ): Promise<string> => {
      const { reference, text } = await push(isMultiPlatform);
      await assertRuns(await deploy(reference, nodeId), engine, text);
      const tag = engineTagOf(parseStoredImage(reference) ?? assert.fail(reference));
      return await engine.docker('image', 'inspect', '-f', '{{.RepoTags}} {{.RepoDigests}}', tag);
    };

    await t.test(
      '[IMG1] a full disk fails a push with the cause, and keeps its reserve',
      async () => {
        const disk = lab.folder('manager/images');
        run('mount', '-t', 'tmpfs', '-o', 'size=4m', 'tmpfs', disk);
        try {
          const full = /on manager \S+: the disk is full .*"docker image prune --all"/;
          await assert.rejects(pushImage(channel, 'large', [randomBytes(4_100_000)]), full);
          assert.deepEqual(readdirSync(join(disk, 'sha256')), []);
        } finally {
          run('umount', '-l', disk);
        }
      },
    );

    await t.test(
      '[IMG1] a manager that is killed during an upload keeps nothing of it',
      async () => {
        const files = (): string[] => readdirSync(lab.folder('manager/images/sha256'));
        const upload = channel.service('ImageBlobs').Put();
        await upload.write({
          blob: blobOf(base),
          data: zstdCompressSync(base).subarray(0, 100_000),
        });
        await until('the upload has begun', TIMEOUT_MS, () => files().length > 0);
        await lab.endManager('SIGKILL');
        await assert.rejects(upload.finish(), { code: Code.UNAVAILABLE });
        await lab.startManager();
        const { digests } = await until('the manager answers', TIMEOUT_MS, () =>
          channel.service('ImageBlobs').ListMissing({ digests: [blobOf(base).digest] }),
        );
        assert.deepEqual([digests.length, files()], [1, []]);
      },
    );

    await t.test('[IMG9] a Docker Engine gets no such task until it has a companion', async () => {
      const { engine, namespace } = old;
      const { worker: token } = (await lab.swarm.cluster()).rootCa.joinTokens;
      await engine.docker('swarm', 'join', `--token=${token}`, lab.address);
      const { reference, text } = await push(true);
      const serviceId = await deploy(
        reference,
        await engine.docker('info', '-f', '{{.Swarm.NodeID}}'),
      );
      await until('the task says why it waits', TIMEOUT_MS, async () =>
        (await statusesOf(serviceId)).some(({ err }) =>
          /needs a current Skein worker or a companion/.test(err),
        ),
      );
      lab.startCompanion(engine, namespace);
      await assertRuns(serviceId, engine, text);
    });

    await t.test(
      '[IMG10] workers pull on both image stores, and on another port if theirs is taken',
      async () => {
        const pulls = Object.entries({ classic, containerd, old }).map(
          async ([name, { engine, namespace }]) => {
            const nodeId = await worker(`beside-${name}`, engine, namespace.prefix);
            for (const isMultiPlatform of name === 'containerd' ? [false, true] : [false]) {
              assert.doesNotMatch(
                await runOn(nodeId, engine, isMultiPlatform),
                /127\.0\.0\.1:(?!7949)/,
              );
            }
          },
        );
        await Promise.all(pulls);
        assert.equal(loads(), 0);
      },
    );

    await t.test(
      '[IMG5] a volume moves to a node that lacks the stored image of its task',
      async () => {
        const { reference, text } = await push();
        await skein('node update --label-add=data=1 beside-classic');
        await skein(
          `service create --name=db --constraint=node.labels.data==1 --mount=src=data,dst=/data --stop-signal=SIGKILL ${reference} /busybox sleep 1000`,
        );
        await skein('exec db -- /busybox cp /text /data');
        await skein('node update --label-add=data=1 beside-containerd');
        await skein('volume move data beside-containerd');
        const id = await containerd.engine.docker('ps', '-q', '--filter=volume=data');
        assert.equal(await containerd.engine.inside(id, '/busybox', 'cat', '/data/text'), text);
      },
    );

    await t.test('[IMG10] an engine with another loopback gets the image by load', async () => {
      const loading = Object.entries({ classic, containerd }).map(async ([name, { engine }]) => {
        await runOn(
          await worker(`apart-${name}`, engine, lab.network.namespace().prefix),
          engine,
          true,
        );
      });
      await Promise.all(loading);
      assert.equal(loads(), 2);
    });

    await t.test('a task whose image is not in the store says so', async () => {
      const { id } = await lab.swarm.readyNode('beside-classic', TIMEOUT_MS);
      const serviceId = await deploy(`127.0.0.1:7949/gone@sha256:${'0'.repeat(64)}`, id);
      await until('the task is rejected', TIMEOUT_MS, async () =>
        (await statusesOf(serviceId)).some(({ err }) => err.includes('is not in the image store')),
      );
    });
  },
);
