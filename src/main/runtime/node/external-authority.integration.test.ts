/** A cluster whose certificates somebody else signs: real nodes, and an authority on an address of this machine. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { rootOf } from '../../../../test/support/expired.ts';
import { CALL, Nodes, TIMEOUT_MS } from '../../../../test/support/nodes.ts';
import { until } from '../../../../test/support/until.ts';
import type { Cluster } from '../../../shared/wire/gen/objects.ts';
import { type CAConfig, NodeRole } from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { BackupFile } from '../../cluster/backup/backup-file.ts';
import { restore } from '../restore/restore.ts';
import { writeFrom } from '../../cluster/backup/testing/write-from.ts';
import { RootCa } from '../../cluster/ca/root.ts';
import { TestAuthority } from '../../cluster/ca/testing/cfssl.ts';
import { realEnv } from '../../env.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import type { Node } from './node.ts';

const HOUR_MS = 3_600_000;

class World extends Nodes {
  async cluster(): Promise<Cluster> {
    const { clusters } = await this.ask((control) => control.ListClusters({}, CALL));
    return clusters[0] ?? assert.fail();
  }

  async update(caConfig: Init<CAConfig>): Promise<void> {
    const { id: clusterId, meta, spec } = await this.cluster();
    const desired = { ...spec, caConfig: { ...spec.caConfig, ...caConfig } };
    const request = { clusterId, clusterVersion: meta.version, spec: desired };
    await this.ask((control) => control.UpdateCluster(request, CALL));
  }

  async force(caConfig: Init<CAConfig> = {}): Promise<void> {
    const { forceRotate } = (await this.cluster()).spec.caConfig;
    await this.update({ ...caConfig, forceRotate: forceRotate + 1 });
  }

  async joins(name: string, at: Node): Promise<Node> {
    const node = await this.start(name, await this.joinWith('worker', at));
    await node.ready;
    return node;
  }

  /** Resolves when every node has a certificate of the new root. */
  async rotated(before: Cluster): Promise<void> {
    await until('the root is another', TIMEOUT_MS, async () => {
      const { rootCa } = await this.cluster();
      return rootCa.rootRotation === undefined && rootCa.caCertHash !== before.rootCa.caCertHash;
    });
  }
}

/** A backup lacks the key that only the authority has. */
async function restores(world: World, { keyPem }: RootCa): Promise<void> {
  const path = world.stateDir('backup');
  using channel = new Channel({ to: 'socket', path: world.socket('one') });
  await writeFrom(channel.service('Operations').Backup({}), path);
  using file = new BackupFile(path);
  const where = { file, stateDir: world.stateDir('again'), availability: 0, env: realEnv } as const;
  await assert.rejects(restore(where), /does not contain the root CA key.*--ca-key/);
  const other = await RootCa.create(Date.now());
  await assert.rejects(restore({ ...where, rootKeyPem: other.keyPem }), /with a different root CA/);
  await restore({ ...where, rootKeyPem: keyPem });
}

async function worldOf(t: { after: (fn: () => Promise<void>) => void }): Promise<World> {
  const directory = await mkdtemp(join(tmpdir(), 'skein-external-'));
  const world = new World(directory);
  t.after(async () => {
    for (const name of world.nodes.keys()) await world.stop(name);
    await rm(directory, { recursive: true });
  });
  return world;
}

test('[CERT1] an authority outside signs for those who join and renew; what is in its way is told', async (t) => {
  const world = await worldOf(t);
  const one = await world.start('one');
  await one.ready;
  await using authority = await TestAuthority.start(rootOf(one));
  await assert.rejects(world.update({ externalCas: [{ url: 'http://ca' }] }), /use an https URL/);
  await world.update({ externalCas: [{ url: authority.url }] });

  const two = await world.joins('two', one);
  assert.deepEqual(authority.signed, [{ profile: '', name: two.nodeId, by: one.nodeId }]);

  // The first one is near its end.
  authority.lives.unshift({ fromMs: -100 * HOUR_MS, toMs: HOUR_MS });
  const three = await world.joins('three', one);
  const ofThree = (): number => authority.signed.filter(({ name }) => name === three.nodeId).length;
  await until('it renews by itself', TIMEOUT_MS, () => ofThree() === 2);

  await authority.close();
  const four = world.joins('four', one);
  const reported = await until(
    'the cluster tells what the node waits for',
    TIMEOUT_MS,
    async () => {
      const { nodes } = await world.ask((control) => control.ListNodes({}, CALL));
      return nodes.map(({ certificate }) => certificate.status.err).find((err) => err !== '');
    },
  );
  assert.match(
    reported,
    /^cannot reach the external CA https:\S+: connect ECONNREFUSED 127\.0\.0\.1:\d+$/,
  );
  await authority.listen();
  await four;

  authority.refusal = 'not on a Sunday';
  await assert.rejects(
    world.joins('five', one),
    /refused: the external CA https:\S+ refused to sign: not on a Sunday/,
  );
});

test('[CERT2] the root goes from the cluster to an authority outside, and back', async (t) => {
  const world = await worldOf(t);
  const one = await world.start('one');
  await one.ready;
  await world.joins('two', one);
  const root = await RootCa.create(Date.now());
  await using authority = await TestAuthority.start(root);
  // Managers have no other certificate yet.
  authority.roots.push(...rootOf(one).roots);
  const caCert = Buffer.from(root.certificatePem);
  const first = await world.cluster();
  await assert.rejects(world.update({ signingCaCert: caCert }), /reachable external CA .* desired/);
  const externalCas = [{ url: authority.url, caCert }];
  await world.update({ signingCaCert: caCert, externalCas });
  await world.rotated(first);
  assert.deepEqual(
    new Set(authority.signed.map(({ name }) => name)),
    new Set([...world.nodes.values()].map(({ nodeId }) => nodeId)),
  );
  const second = await world.cluster();
  assert.equal(Buffer.from(second.rootCa.caCert).toString(), root.certificatePem);
  await world.becomes('two', NodeRole.WORKER);

  await restores(world, root);
  await assert.rejects(world.update({ externalCas: [] }), /reachable external CA .* current/);
  await world.force();
  assert.deepEqual(authority.signed.at(-1), { profile: 'CA', name: 'swarm-ca', by: one.nodeId });
  await world.rotated(second);
  const count = authority.signed.length;
  await world.joins('three', one);
  assert.equal(authority.signed.length, count, 'the cluster signs for itself again');
});
