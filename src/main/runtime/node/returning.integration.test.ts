/** Nodes that were away until their certificates had expired. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { expire, postdate, rootOf } from '../../../../test/support/expired.ts';
import { longTest } from '../../../../test/support/long.ts';
import { Nodes, STEADY_LEADER, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { freePort } from '../../../../test/support/cluster.ts';
import { until } from '../../../../test/support/until.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { nearestValidMs } from '../../base/x509/chains.ts';
import { KeyFiles } from '../../cluster/ca/key-files.ts';
import { ExpiredError } from '../../cluster/ca/security-context.ts';

/** A cluster of such managers, each at the address that it had when it comes back. */
async function managersOf(t: TestContext, names: readonly string[]) {
  const directory = await mkdtemp(join(tmpdir(), 'skein-returning-'));
  const cluster = new Nodes(directory, STEADY_LEADER);
  t.after(async () => {
    for (const name of cluster.nodes.keys()) await cluster.stop(name);
    await rm(directory, { recursive: true });
  });
  const [first = assert.fail(), ...others] = names;
  const firstManager = await cluster.start(first, undefined, await freePort());
  await firstManager.ready;
  const root = rootOf(firstManager);
  const joins = await cluster.joinWith('manager', firstManager);
  for (const name of others) await cluster.start(name, joins, await freePort());
  for (const name of names) await cluster.becomes(name, NodeRole.MANAGER);
  const ports = new Map(
    [...cluster.nodes].map(([name, { manager }]) => [name, Number(manager?.address.split(':')[1])]),
  );
  // `KeyFiles.load` would complete a running node's save, which then fails.
  const leafOf = async (name: string): Promise<X509Certificate> =>
    new X509Certificate(
      await readFile(join(cluster.stateDir(name), 'certificates/swarm-node.crt')),
    );
  return {
    cluster,
    /** All of them, until their certificates have expired; resolves when they have others. */
    sleep: async (sleepers: readonly string[], age = expire): Promise<void> => {
      for (const name of sleepers) await cluster.stop(name);
      for (const name of sleepers) await age(cluster.stateDir(name), root);
      const expired = await Promise.all(sleepers.map(leafOf));
      await Promise.all(sleepers.map((name) => cluster.start(name, undefined, ports.get(name))));
      for (const name of sleepers) {
        await until(`${name} has another certificate and key`, TIMEOUT_MS, async () => {
          const leaf = await leafOf(name);
          const nowMs = Date.now();
          const isNewKey = !expired.some((old) => old.publicKey.equals(leaf.publicKey));
          return isNewKey && nearestValidMs(leaf, nowMs) === nowMs;
        });
      }
    },
  };
}

longTest(
  '[NODE21] managers that slept until their certificates had expired renew them: one of three, and all three',
  async (t) => {
    const names = ['one', 'two', 'three'];
    const { cluster, sleep } = await managersOf(t, names);
    const ids = (): readonly (string | undefined)[] =>
      names.map((name) => cluster.nodes.get(name)?.nodeId);
    const before = ids();
    await sleep(['three']);
    await sleep(names);
    for (const name of names) await cluster.becomes(name, NodeRole.MANAGER);
    assert.deepEqual(ids(), before);
  },
);

test('[NODE20] a cluster that slept until all its certificates had expired comes up as it was', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'skein-returning-'));
  const cluster = new Nodes(directory);
  t.after(async () => {
    for (const name of cluster.nodes.keys()) await cluster.stop(name);
    await rm(directory, { recursive: true });
  });
  const firstManager = await cluster.start('one');
  await firstManager.ready;
  const root = rootOf(firstManager);
  const joins = await cluster.joinWith('worker', firstManager);
  const { nodeId } = await cluster.start('two', joins);
  await cluster.becomes('two', NodeRole.WORKER);
  for (const name of ['two', 'one']) {
    await cluster.stop(name);
    await expire(cluster.stateDir(name), root);
  }
  const keys = new KeyFiles(join(cluster.stateDir('two'), 'certificates'));
  const old = await keys.load();

  const again = await cluster.start('one');
  assert.equal(again.nodeId, firstManager.nodeId);
  await assert.rejects(cluster.start('two'), ExpiredError);
  const token = joins?.token ?? '';
  const two = await cluster.start('two', { address: again.manager?.address ?? '', token });
  assert.equal(two.nodeId, nodeId);
  await cluster.becomes('two', NodeRole.WORKER);
  const { nodes } = await cluster.ask((control) => control.ListNodes({}));
  assert.equal(nodes.length, 2, 'nobody joined anew');
  await until('it has a key of its own again', TIMEOUT_MS, async () => {
    return (await keys.load())?.keyPem !== old?.keyPem;
  });
});

longTest(
  '[NODE89] [NODE90] nodes whose certificates are from the future renew them: one manager of three, and all with a worker',
  async (t) => {
    const names = ['one', 'two', 'three'];
    const { cluster, sleep } = await managersOf(t, names);
    const joins = await cluster.joinWith('worker', cluster.nodes.get('one') ?? assert.fail());
    const { nodeId } = await cluster.start('worker', joins);
    await cluster.becomes('worker', NodeRole.WORKER);
    await sleep(['three'], postdate);
    await sleep([...names, 'worker'], postdate);
    for (const name of names) await cluster.becomes(name, NodeRole.MANAGER);
    await cluster.becomes('worker', NodeRole.WORKER);
    assert.equal(cluster.nodes.get('worker')?.nodeId, nodeId);
  },
);
