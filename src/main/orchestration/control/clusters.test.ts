import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../../../shared/wire/gen/objects.ts';
import type { ClusterSpec } from '../../../shared/wire/gen/specs.ts';
import type { CAConfig } from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { selfSigned } from '../../base/x509/certificates.ts';
import { parseCertificates } from '../../base/x509/chains.ts';
import { crossSigned } from '../../cluster/ca/cross-sign.ts';
import { RootCa } from '../../cluster/ca/root.ts';
import { NO_AUTHORITIES } from '../../cluster/ca/testing/no-authorities.ts';
import { Code } from '../../../shared/rpc/errors.ts';
import { Bench } from './testing/bench.ts';

const KEY = Buffer.from('KEY-MATERIAL');
const NAMED = { annotations: { name: 'default' } } as const;
const DAY_MS = 86_400_000;

const SECRETS: Init<Cluster> = {
  id: 'c',
  fips: true,
  rootCa: {
    caKey: KEY,
    caCert: Buffer.from('ROOT'),
    caCertHash: 'sha256:1',
    joinTokens: { worker: 'w', manager: 'm' },
    rootRotation: { caCert: Buffer.from('NEXT'), caKey: KEY },
    lastForcedRotation: 3,
  },
  spec: {
    ...NAMED,
    caConfig: { signingCaKey: KEY, signingCaCert: KEY, forceRotate: 3 },
    orchestration: { taskHistoryRetentionLimit: 5 },
  },
  networkBootstrapKeys: [{ key: KEY }],
  unlockKeys: [{ subsystem: 'swarm-manager', key: KEY }],
};

async function benchWith(init: Init<Cluster>): Promise<Bench> {
  const bench = new Bench();
  await bench.write((tx) => tx.clusters.create(Cluster.create(init)));
  return bench;
}

/** Updates with the stored version. */
async function update(bench: Bench, spec: Init<ClusterSpec>, rotation = {}) {
  const clusterVersion = stored(bench).meta.version;
  return bench.call('UpdateCluster', { clusterId: 'c', clusterVersion, spec, rotation });
}

function stored(bench: Bench): Cluster {
  const cluster = bench.memory.store.view((view) => view.clusters.get('c'));
  assert.ok(cluster);
  return cluster;
}

const LOCKED = { ...NAMED, encryptionConfig: { autoLockManagers: true } };

test('[CTL50] no key leaves with the cluster, and join tokens do', async () => {
  const bench = await benchWith(SECRETS);
  const { cluster: got } = await bench.call('GetCluster', { clusterId: 'c' });
  const { clusters } = await bench.call('ListClusters', { filters: { names: ['default'] } });
  const spec = { ...NAMED, caConfig: { forceRotate: 3 } };
  const { cluster: updated } = await update(bench, spec);
  for (const shown of [got, clusters[0], updated]) {
    assert.ok(shown);
    const bytes = Buffer.from(Cluster.encode(shown));
    assert.equal(bytes.includes(KEY), false);
    assert.deepEqual(shown.unlockKeys, []);
    assert.deepEqual(shown.networkBootstrapKeys, []);
    assert.equal(shown.fips, false);
    assert.deepEqual(shown.rootCa.joinTokens, { worker: 'w', manager: 'm' });
    assert.equal(Buffer.from(shown.rootCa.caCert).toString(), 'ROOT');
    assert.equal(Buffer.from(shown.rootCa.rootRotation?.caCert ?? []).toString(), 'NEXT');
    assert.deepEqual(shown.defaultAddressPool, ['10.0.0.0/8']);
    assert.equal(shown.subnetSize, 24);
    assert.equal(shown.vxlanUdpPort, 4789);
  }
  assert.equal(got?.spec.orchestration.taskHistoryRetentionLimit, 5);
});

test('[CTL50] pools that were chosen are shown as they are', async () => {
  const chosen = { defaultAddressPool: ['10.9.0.0/16'], subnetSize: 20, vxlanUdpPort: 5000 };
  const bench = await benchWith({ id: 'c', spec: NAMED, ...chosen });
  const { cluster } = await bench.call('GetCluster', { clusterId: 'c' });
  assert.deepEqual({ ...cluster, ...chosen }, cluster);
});

test('[CTL51] an update is checked and in sequence', async () => {
  const bench = await benchWith({ id: 'c', spec: NAMED });
  const clusterVersion = { index: 0 };
  const base = { clusterId: 'c', clusterVersion };
  for (const [request, code, text] of [
    [{}, Code.INVALID_ARGUMENT, 'invalid argument: the cluster ID must be provided'],
    [
      { clusterId: 'c' },
      Code.INVALID_ARGUMENT,
      'invalid argument: the cluster version must be provided',
    ],
    [base, Code.INVALID_ARGUMENT, 'invalid argument: the cluster spec must be provided'],
    [{ ...base, spec: {} }, Code.INVALID_ARGUMENT, 'modification of cluster name is not allowed'],
    [{ ...base, clusterId: 'x', spec: NAMED }, Code.NOT_FOUND, 'cluster x not found'],
    [
      { ...base, clusterVersion: { index: 99 }, spec: NAMED },
      Code.UNKNOWN,
      'update out of sequence',
    ],
  ] as const) {
    assert.deepEqual(await bench.refusal('UpdateCluster', request), { code, text });
  }
  assert.equal(
    (await bench.refusal('GetCluster', { clusterId: 'x' }))?.text,
    'cluster x not found',
  );
});

test('[CTL52] an update keeps what others own', async () => {
  const bench = await benchWith({ ...SECRETS, spec: LOCKED, rootCa: { caKey: KEY } });
  const before = stored(bench);
  await update(bench, { ...LOCKED, orchestration: { taskHistoryRetentionLimit: 9 } });
  const after = stored(bench);
  assert.equal(after.spec.orchestration.taskHistoryRetentionLimit, 9);
  const { meta: _, spec: __, ...kept } = before;
  assert.deepEqual({ ...after, ...kept }, after);
});

test('[CTL53] join tokens are rotated one by one', async () => {
  const joinTokens = { worker: 'w', manager: 'm' };
  const rootCa = { caCert: Buffer.from('ROOT'), joinTokens };
  const bench = await benchWith({ id: 'c', spec: NAMED, rootCa });
  const { cluster: first } = await update(bench, NAMED, { workerJoinToken: true });
  assert.deepEqual(first?.rootCa.joinTokens, { worker: 'token-ROOT-false-1', manager: 'm' });
  const { cluster: second } = await update(bench, NAMED, { managerJoinToken: true });
  assert.deepEqual(second?.rootCa.joinTokens, {
    worker: 'token-ROOT-false-1',
    manager: 'token-ROOT-false-2',
  });
});

test('[CTL54] managers that lock themselves have a key, others have none', async () => {
  const other = { subsystem: 'other', key: KEY };
  const bench = await benchWith({ id: 'c', spec: NAMED, unlockKeys: [other] });
  const keys = () => stored(bench).unlockKeys.map(({ subsystem, key }) => `${subsystem} ${key[0]}`);
  const plain = [`other ${KEY[0]}`];
  await update(bench, NAMED, { managerUnlockKey: true });
  assert.deepEqual(keys(), plain);
  await update(bench, LOCKED);
  assert.deepEqual(keys(), [...plain, 'swarm-manager 1']);
  await update(bench, LOCKED);
  assert.deepEqual(keys(), [...plain, 'swarm-manager 1']);
  await update(bench, LOCKED, { managerUnlockKey: true });
  assert.deepEqual(keys(), [...plain, 'swarm-manager 2']);
  await update(bench, NAMED);
  assert.deepEqual(keys(), plain);
});

const at = (ms: number) => ({ expiry: { seconds: ms / 1000 } });

test('[CTL55] barred certificates are forgotten a week after they expired', async () => {
  const bench = await benchWith({ id: 'c', spec: NAMED });
  const expiredAt = bench.nowMs - 7 * DAY_MS;
  await bench.write((tx) => {
    tx.clusters.update({
      ...stored(bench),
      ...Cluster.create({
        id: 'c',
        meta: stored(bench).meta,
        spec: NAMED,
        blacklistedCertificates: { old: at(expiredAt), recent: at(expiredAt + 1000), never: {} },
      }),
    });
  });
  await update(bench, NAMED);
  assert.deepEqual(Object.keys(stored(bench).blacklistedCertificates), ['recent', 'never']);
});

/** A spec that brings a root along. */
const requested = (certificate: string, key: string | undefined) => ({
  ...NAMED,
  caConfig: {
    signingCaCert: Buffer.from(certificate),
    signingCaKey: Buffer.from(key ?? ''),
    forceRotate: 2,
  },
});

const rootCaOf = ({ certificatePem, keyPem }: RootCa): Init<Cluster['rootCa']> => ({
  caCert: Buffer.from(certificatePem),
  caKey: Buffer.from(keyPem ?? ''),
  joinTokens: { worker: 'w', manager: 'm' },
  lastForcedRotation: 2,
});
const pem = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? []).toString();

test('[CTL56] a forced rotation begins with a root that the old one vouches for', async () => {
  const bench = new Bench();
  const old = await RootCa.create(bench.nowMs);
  const external = [{ url: 'https://ca' }];
  const same = { forceRotate: 2, externalCas: external };
  const spec = { ...NAMED, caConfig: same };
  const rootCa = rootCaOf(old);
  await bench.write((tx) => tx.clusters.create(Cluster.create({ id: 'c', spec, rootCa })));
  await update(bench, spec);
  assert.equal(stored(bench).rootCa.rootRotation, undefined);
  await update(bench, { ...NAMED, caConfig: { ...same, forceRotate: 3 } });
  const { rootRotation: first, ...rest } = stored(bench).rootCa;
  assert.equal(pem(rest.caCert), old.certificatePem);
  assert.deepEqual([rest.joinTokens, rest.lastForcedRotation], [{ worker: 'w', manager: 'm' }, 3]);
  const next = RootCa.parse(pem(first?.caCert), pem(first?.caKey));
  const vouched = parseCertificates(pem(first?.crossSignedCaCert));
  assert.equal(old.verify(vouched, bench.nowMs), old.roots[0]);
  assert.ok(vouched[0]?.publicKey.equals(next.roots[0]?.publicKey ?? assert.fail()));
  await update(bench, { ...NAMED, caConfig: { ...same, forceRotate: 3 } });
  assert.deepEqual(stored(bench).rootCa.rootRotation, first, 'it goes on');
  await update(bench, { ...NAMED, caConfig: { ...same, forceRotate: 4 } });
  assert.notDeepEqual(stored(bench).rootCa.rootRotation?.caCert, first?.caCert);
  const [named] = stored(bench).spec.caConfig.externalCas;
  assert.equal(pem(named?.caCert), old.certificatePem, 'it signs for no other root than before');
});

test("[CTL58] without the root's key, a rotation needs a reachable external CA that cross-signs the next root", async () => {
  const bench = new Bench();
  const old = await RootCa.create(bench.nowMs);
  const next = await RootCa.create(bench.nowMs);
  const rootCa = { ...rootCaOf(old), caKey: new Uint8Array() };
  await bench.write((tx) => tx.clusters.create(Cluster.create({ id: 'c', spec: NAMED, rootCa })));
  const refusal = async (caConfig: Init<CAConfig>) => {
    const clusterVersion = stored(bench).meta.version;
    const spec = { ...NAMED, caConfig: { forceRotate: 2, ...caConfig } };
    return (await bench.refusal('UpdateCluster', { clusterId: 'c', clusterVersion, spec }))?.text;
  };
  const externalCas = [{ url: 'https://ca' }];
  const unreached = /^there must be at least one valid, reachable external CA .* the (\w+) CA/;
  const what = async (caConfig: Init<CAConfig>) =>
    unreached.exec((await refusal(caConfig)) ?? '')?.[1];
  assert.equal(await what({ externalCas }), 'current');
  assert.equal(await what({ forceRotate: 3 }), 'current');
  assert.match((await refusal({ externalCas: [{ url: 'http://ca' }] })) ?? '', /use an https URL/);

  const places: unknown[] = [];
  let signed = '';
  bench.authorities = {
    sign: async () => signed,
    isReached: async ({ urls, rootPem }) => places.push([...urls, rootPem]) > 0,
  };
  const signingCaCert = Buffer.from(next.certificatePem);
  const both = [...externalCas, { url: 'https://next', caCert: signingCaCert }];
  assert.match(
    (await refusal({ externalCas: both, signingCaCert })) ?? '',
    /^rotating from one ext/,
  );
  assert.deepEqual(places, [
    ['https://ca', old.certificatePem],
    ['https://next', next.certificatePem],
  ]);
  const signingCaKey = Buffer.from(next.keyPem ?? '');
  signed = next.certificatePem;
  assert.match(
    (await refusal({ externalCas, signingCaCert, signingCaKey })) ?? '',
    /^unable to generate a cross-signed certificate .*: certificate signed by unknown authority$/,
  );
  signed = crossSigned(next.certificatePem, {
    certificatePem: old.certificatePem,
    keyPem: old.keyPem ?? '',
  });
  assert.equal(await refusal({ externalCas, signingCaCert, signingCaKey }), undefined);
  assert.equal(pem(stored(bench).rootCa.rootRotation?.crossSignedCaCert), signed);

  const own = { signingCaCert: Buffer.from(old.certificatePem), signingCaKey: rootCaOf(old).caKey };
  bench.authorities = NO_AUTHORITIES;
  assert.equal(await refusal({ ...own, externalCas: [] }), undefined, 'the key is there again');
  assert.equal(stored(bench).rootCa.rootRotation, undefined);
});

test('[CTL57] a root that is brought along is one that can follow, and comes with its key', async () => {
  const bench = new Bench();
  const old = await RootCa.create(bench.nowMs);
  const [next, other] = [await RootCa.create(bench.nowMs), await RootCa.create(bench.nowMs)];
  const dying = await RootCa.create(bench.nowMs - 7000 * DAY_MS);
  const reissued = selfSigned(old.keyPem ?? '', 'swarm-ca', {
    notBeforeMs: bench.nowMs,
    notAfterMs: bench.nowMs + 1000 * DAY_MS,
  });
  const rootCa = rootCaOf(old);
  await bench.write((tx) => tx.clusters.create(Cluster.create({ id: 'c', spec: NAMED, rootCa })));
  const signer = { certificatePem: old.certificatePem, keyPem: old.keyPem ?? '' };
  for (const [spec, text] of [
    [requested('', next.keyPem), /^if a signing CA key is provided, the signing CA cert must also/],
    [
      requested(next.certificatePem, ''),
      /^there must be at least one valid, reachable external CA/,
    ],
    [requested(next.certificatePem, other.keyPem), /^certificate key mismatch$/],
    [requested('what', next.keyPem), /^no certificate found/],
    [requested(next.certificatePem + other.certificatePem, next.keyPem), /multiple certificates$/],
    [requested(crossSigned(next.certificatePem, signer), next.keyPem), /not a self-signed root CA/],
    [requested(dying.certificatePem, dying.keyPem), /^CA certificate expires too soon$/],
    [requested(reissued, old.keyPem), /^Cannot update to a cert with an identical key$/],
  ] as const) {
    const clusterVersion = stored(bench).meta.version;
    const refused = await bench.refusal('UpdateCluster', { clusterId: 'c', clusterVersion, spec });
    assert.equal(refused?.code, Code.INVALID_ARGUMENT, String(text));
    assert.match(refused.text, text);
  }
  await update(bench, requested(next.certificatePem, next.keyPem));
  const { rootCa: rotating, spec } = stored(bench);
  assert.equal(pem(rotating.rootRotation?.caCert), next.certificatePem);
  assert.deepEqual([spec.caConfig.signingCaCert.length, spec.caConfig.signingCaKey.length], [0, 0]);
  await update(bench, requested(old.certificatePem, old.keyPem));
  assert.equal(stored(bench).rootCa.rootRotation, undefined);
});
