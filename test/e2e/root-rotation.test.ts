/** A swarm of Docker's replaces its root certificate while nodes of Skein are in it. */
import assert from 'node:assert/strict';
import { after, before, describe, test } from 'node:test';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseCertificates } from '../../src/main/base/x509/chains.ts';
import { RootCa } from '../../src/main/cluster/ca/root.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { until } from '../support/until.ts';

const why = whyNoEngine();
/** Nothing takes long here but on a machine that has much else to do. */
const TIMEOUT_MS = 120_000;
const FLAGS = ['--detach', '--no-resolve-image', '--stop-grace-period=1s'] as const;

describe('docker swarm ca --rotate with nodes of Skein', { skip: why ?? false }, () => {
  let lab: Lab;
  let engine: DockerEngine;

  before(async () => {
    lab = new Lab();
    const started = await lab.startEngine('engine');
    engine = started.engine;
    const { address } = started.namespace;
    await engine.docker('swarm', 'init', `--advertise-addr=${address}`);
    const self = await engine.docker('info', '-f', '{{.Swarm.NodeID}}');
    await engine.docker('node', 'update', '--availability=drain', self);
    const invite = async (role: string) => ({
      address: `${address}:2377`,
      token: await engine.docker('swarm', 'join-token', '-q', role),
    });
    lab.joinManager('skein-manager', await invite('manager'));
    const socket = `--engine-addr=unix://${engine.socketPath}`;
    lab.joinWorker('skein-worker', await invite('worker'), '--executor=docker', socket);
    await until('all nodes are ready', TIMEOUT_MS, assertReady);
  });

  after(() => lab[Symbol.dispose]());

  const lines = async (...args: readonly string[]): Promise<readonly string[]> =>
    (await engine.docker(...args)).split('\n').filter((line) => line !== '');

  /** Every node answers and has a certificate of the newest root, as the engine sees it. */
  async function assertReady(): Promise<true> {
    const nodes = await lines('node', 'ls', '--format={{.Status}} {{.TLSStatus}}');
    assert.deepEqual(nodes, ['Ready Ready', 'Ready Ready', 'Ready Ready']);
    return true;
  }

  /** The containers of `count` tasks, with when they were started. */
  const running = (count: number): Promise<readonly string[]> =>
    until(`${count} tasks run`, TIMEOUT_MS, async () => {
      const ids = await lines('ps', '-q', '--filter=label=com.docker.swarm.service.name=web');
      if (ids.length !== count) return undefined;
      const started = await lines('inspect', '-f', '{{.Id}} {{.State.StartedAt}}', ...ids);
      return started.toSorted();
    });

  /** What the node shows to others, held against the root alone. */
  function assertSignedBy(root: RootCa, node: string): void {
    const file = join(lab.folder(node), 'certificates', 'swarm-node.crt');
    const [leaf = assert.fail()] = parseCertificates(readFileSync(file, 'utf8'));
    assert.equal(root.verify([leaf], Date.now()), root.roots[0]);
  }

  test('completes twice in a row, and restarts no task', async () => {
    const command = ['busybox', 'sleep', '100000'] as const;
    await engine.docker('service', 'create', ...FLAGS, '--name=web', '--replicas=2', ...command);
    const first = await running(2);
    const roots = [await engine.docker('swarm', 'ca')];
    for (let round = 1; round <= 2; round += 1) {
      // Comes back when every node has a certificate of the new root.
      await engine.docker('swarm', 'ca', '--rotate', '--quiet');
      const pem = await engine.docker('swarm', 'ca');
      assert.ok(!roots.includes(pem), 'the root is a new one');
      roots.push(pem);
      await assertReady();
      for (const node of ['manager', 'skein-worker']) assertSignedBy(RootCa.parse(pem), node);
    }
    assert.deepEqual(await running(2), first);
    await engine.docker('service', 'scale', '--detach', 'web=3');
    const more = await running(3);
    assert.equal(more.filter((container) => first.includes(container)).length, 2);
  });
});
