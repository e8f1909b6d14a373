import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, statSync } from 'node:fs';
import { mkdtempDisposable } from 'node:fs/promises';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { dockerClient } from '../../../../../test/support/docker-api.ts';
import { Nodes, STEADY_LEADER, TIMEOUT_MS } from '../../../../../test/support/nodes.ts';
import { until } from '../../../../../test/support/until.ts';
import { longTest } from '../../../../../test/support/long.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import { ROUTES } from '../../../../workers/http/docker/routes.ts';
import { unlockKeyText } from '../../../../shared/model/unlock-key.ts';
import { connect } from '../../../api.ts';
import { silentLog } from '../../../log.ts';
import type { Node, NodeOptions } from '../node.ts';
import type { DockerApiSettings } from './docker-api.ts';

const spec = (Name: string): object => ({
  Name,
  TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
});

type Start = Partial<NodeOptions> & { readonly api?: Partial<DockerApiSettings> };

async function openCluster() {
  const directory = await mkdtempDisposable(join(tmpdir(), 'skein-api-'));
  const nodes = new Nodes(directory.path);
  const path = (name: string): string => join(directory.path, `${name}-docker.sock`);
  const start = (name: string, { api, ...options }: Start = {}): Promise<Node> => {
    const listen = { host: '127.0.0.1', port: 0 };
    // The node's own socket stands in for a DOCKER_HOST that names it.
    const dockerApi = { socket: path(name), isDefault: true, engineSockets: [path(name)], ...api };
    const manager = {
      listen,
      advertise: listen,
      controlSocket: nodes.socket(name),
      tickMs: 50,
      raft: STEADY_LEADER,
      dockerApi,
    };
    return nodes.start(name, undefined, 0, { manager, ...options });
  };
  return {
    nodes,
    path,
    start,
    [Symbol.asyncDispose]: async () => {
      for (const name of [...nodes.nodes.keys()].toReversed()) await nodes.stop(name);
      await directory.remove();
    },
  };
}

test('one manager', async (t) => {
  await using cluster = await openCluster();
  const node = await cluster.start('a');
  const served = node.dockerApi ?? assert.fail();
  const api = dockerClient(cluster.path('a'));

  await t.test('[HTTP1] the thread starts at the first connection, and is replaced', async () => {
    assert.equal(served.thread.isStarted, false);
    const first = await Promise.all([1, 2, 3].map(() => api.call('GET /_ping')));
    assert.deepEqual(
      first.map(({ text }) => text),
      ['OK', 'OK', 'OK'],
    );
    const open = createConnection(cluster.path('a'));
    open.write('GET /_ping HTTP/1.1\r\n\r\n');
    await once(open, 'data');
    await Promise.all([once(open, 'close'), served.thread.kill()]);
    assert.equal((await api.call('GET /nodes')).json[0].ID, node.nodeId);
  });

  await t.test('[HTTP6] a list includes every acknowledged write', async () => {
    using client = connect(cluster.nodes.socket('a'));
    for (let count = 0; count < 10; count += 1) {
      assert.equal((await api.call('GET /configs')).json.length, count);
      assert.equal((await api.call('GET /configs')).json.length, count);
      const data = Uint8Array.of(1);
      await client.control.CreateConfig({ spec: { annotations: { name: `c${count}` }, data } });
    }
  });

  await t.test('[HTTP14] its own socket is no engine', async () => {
    assert.equal((await api.call('GET /containers/json')).status, 501);
  });

  await t.test(
    '[HTTP5] a socket in use is a warning by default, and an error when named',
    async () => {
      const warnings: string[] = [];
      const log = {
        ...silentLog,
        warn: (_fields: object, text: string) => void warnings.push(text),
      };
      const socket = cluster.path('a');
      await assert.rejects(
        cluster.start('b', { api: { socket, isDefault: false } }),
        /Docker's API at .* is in use/,
      );
      await cluster.start('b', { api: { socket }, log });
      await cluster.nodes.stop('b');
      assert.match(warnings.join(), /cannot serve Docker's API at .* is in use/);
      assert.equal((await api.call('GET /info')).json.Swarm.NodeID, node.nodeId);
    },
  );

  await t.test('[HTTP16] a read-only socket reveals no token and no key', async () => {
    const { Version, Spec } = (await api.call('GET /swarm')).json;
    const locking = { ...Spec, EncryptionConfig: { AutoLockManagers: true } };
    assert.equal(
      (await api.call(`POST /swarm/update?version=${Version.Index}`, locking)).status,
      200,
    );
    const { UnlockKey } = (await api.call('GET /swarm/unlockkey')).json;
    const secrets = new RegExp(`SWMTKN|PRIVATE KEY|${RegExp.escape(UnlockKey.slice(9))}`);
    assert.match((await api.call('GET /swarm')).text, secrets);
    {
      await using _ = await served.listen(cluster.path('read-only'), 'read-only');
      const readOnly = dockerClient(cluster.path('read-only'));
      for (const { method, path } of ROUTES) {
        const { status, text } = await readOnly.call(
          `${method} ${path.replace('{id}', node.nodeId).replace(/\{.*\}/, 'INVALID')}?until=1`,
        );
        assert.doesNotMatch(text, secrets, path);
        if (method === 'POST' || method === 'DELETE') assert.equal(status, 403, path);
      }
    }
    assert.equal(existsSync(cluster.path('read-only')), false);
  });

  await t.test('[HTTP4] a locked manager answers 503 until it is unlocked', async () => {
    using client = connect(cluster.nodes.socket('a'));
    const { unlockKey } = await client.authority.GetUnlockKey({});
    await cluster.nodes.stop('a');
    assert.equal(existsSync(cluster.path('a')), false);
    const locked = Promise.withResolvers<void>();
    const started = cluster.start('a', { onLocked: locked.resolve });
    await locked.promise;
    assert.equal(statSync(cluster.path('a')).mode & 0o777, 0o600);
    const { status, json } = await api.call('GET /services');
    assert.equal(status, 503);
    assert.match(json.message, /^Swarm is encrypted and needs to be unlocked/);
    assert.equal((await api.call('GET /info')).json.Swarm.LocalNodeState, 'locked');
    await until('the key is accepted', TIMEOUT_MS, async () => {
      const body = { UnlockKey: unlockKeyText(unlockKey) };
      return (await api.call('POST /swarm/unlock', body)).status === 200;
    });
    await started;
    assert.equal((await api.call('GET /services')).status, 200);
  });
});

longTest('a worker that is promoted and demoted', async (t) => {
  await using cluster = await openCluster();
  const { nodes } = cluster;
  const first = await cluster.start('a');
  await cluster.start('b', { join: await nodes.joinWith('worker', first) });
  const [leader, other] = [dockerClient(cluster.path('a')), dockerClient(cluster.path('b'))];
  async function assertWorker(): Promise<void> {
    await until(
      'it is a worker',
      TIMEOUT_MS,
      async () => (await other.call('HEAD /_ping')).headers['swarm'] === 'active/worker',
    );
    const { status, json } = await other.call('GET /services');
    assert.equal(status, 503);
    assert.match(json.message, /^This node is not a swarm manager. Worker nodes can't be used/);
    const { Swarm } = (await other.call('GET /info')).json;
    assert.deepEqual(
      [Swarm.LocalNodeState, Swarm.ControlAvailable, Swarm.Cluster],
      ['active', false, undefined],
    );
  }

  await t.test('[HTTP4] a worker answers 503', assertWorker);
  await nodes.becomes('b', NodeRole.WORKER);
  await nodes.want('b', NodeRole.MANAGER);
  await nodes.becomes('b', NodeRole.MANAGER);

  await t.test('[HTTP2] a follower relays writes, and the leader validates them', async () => {
    assert.equal((await other.call('POST /services/create', spec('web'))).status, 201);
    assert.equal((await other.call('POST /services/create', spec('web'))).status, 409);
    const invalid = await other.call('POST /services/create', spec('not a name'));
    assert.match(invalid.json.message, /^rpc error: code = InvalidArgument/);
    const { Swarm } = (await other.call('GET /info')).json;
    assert.deepEqual([Swarm.Nodes, Swarm.Managers, Swarm.RemoteManagers.length], [2, 2, 2]);
    assert.match(Swarm.Warnings[0], /two managers/);
  });

  await t.test(
    "[HTTP6] a follower's list includes every write that the leader acknowledged",
    async () => {
      for (let count = 0; count < 20; count += 1) {
        assert.equal((await other.call('GET /configs')).json.length, count);
        assert.equal((await other.call('GET /configs')).json.length, count);
        await leader.call('POST /configs/create', { Name: `c${count}`, Data: 'eA==' });
      }
    },
  );

  await nodes.want('b', NodeRole.WORKER);
  await nodes.becomes('b', NodeRole.WORKER);
  await t.test('[HTTP4] a demoted manager answers 503', assertWorker);
});

test('[HTTP19] a restart refuses new polls, and lets one that has begun finish', async () => {
  await using cluster = await openCluster();
  const node = await cluster.start('a');
  const api = dockerClient(cluster.path('a'));
  const status = async (path: string): Promise<number> => (await api.call(`GET ${path}`)).status;
  assert.equal(await status('/services'), 200);
  const stopped = node.stopFor('restart');
  do assert.equal(await status(`/nodes/${node.nodeId}`), 200);
  while ((await status('/services')) === 200);
  assert.equal(await status('/tasks'), 200);
  assert.equal(await status('/services'), 503);
  await stopped;
  await assert.rejects(status('/_ping'), { code: 'ENOENT' });
});
