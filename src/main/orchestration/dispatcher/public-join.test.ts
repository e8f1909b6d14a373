/** The leader's two checks of a server that joins at a public address. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ENCRYPT_NETWORKS_LABEL, withLabel } from '../../../shared/model/cluster-labels.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { Network } from '../../../shared/wire/gen/objects.ts';
import { IssueNodeCertificateRequest } from '../../../shared/wire/gen/ca.ts';
import { certificateRequest, newKey } from '../../base/x509/certificates.ts';
import { CertificateAuthority } from '../../cluster/ca/service.ts';
import { silentLog } from '../../log.ts';
import { Bench } from './testing/bench.ts';
import { callerOf } from './testing/calls.ts';

const PUBLIC = '203.0.113.2';
const TOKEN = 'SWMTKN-1-worker';
const REFUSAL = /its address is public, and these networks are not encrypted: shop_default\./;

const CASES = [
  ['auto', {}, PUBLIC, 'refused'],
  ['always', {}, PUBLIC, 'refused'],
  ['auto', {}, '10.0.0.2', 'joins'],
  ['auto', { encrypted: 'default' }, PUBLIC, 'joins'],
  ['auto', { 'com.skein.unencrypted': 'true' }, PUBLIC, 'joins'],
  ['never', {}, PUBLIC, 'joins'],
  [undefined, {}, PUBLIC, 'joins'],
] as const;

function addNetwork(bench: Bench, mode: string | undefined, options: Record<string, string>) {
  return bench.write((tx) => {
    const [cluster] = tx.clusters.all();
    assert.ok(cluster);
    const rootCa = { ...cluster.rootCa, joinTokens: { worker: TOKEN, manager: '' } };
    tx.clusters.update({
      ...cluster,
      rootCa,
      spec: withLabel(cluster.spec, ENCRYPT_NETWORKS_LABEL, mode),
    });
    const spec = { annotations: { name: 'shop_default' }, driverConfig: { options } };
    tx.networks.create(Network.create({ id: 'net', spec }));
  });
}

function sessionAt(bench: Bench, address: string) {
  const plugins = [
    { type: FACTS.mesh, name: `${address}:7947` },
    { type: FACTS.tunnel, name: 'vxlan' },
  ];
  return bench.calls.open('n1', 'Session', {
    description: { hostname: 'n1', engine: { plugins } },
  });
}

test('[CTL140] a public address gets no certificate while a network is plain by omission', async () => {
  const csr = Buffer.from(certificateRequest(await newKey()));
  for (const [mode, options, address, expected] of CASES) {
    await using bench = await Bench.open([]);
    await addNetwork(bench, mode, options);
    const { store, env } = bench;
    const clusterId = store.view((view) => [...view.clusters.all()][0]?.id) ?? '';
    const authority = new CertificateAuthority({ store, env, clusterId, log: silentLog });
    authority.start();
    const { handler } =
      authority.services
        .flatMap(({ methods }) => methods)
        .find(({ method }) => method.path.endsWith('/IssueNodeCertificate')) ?? assert.fail();
    const issue = async () =>
      handler(
        IssueNodeCertificateRequest.create({ csr, token: TOKEN }),
        { ...callerOf(''), remoteAddress: `${address}:4242` },
        { signal: new AbortController().signal },
      );
    await (expected === 'refused' ? assert.rejects(issue, REFUSAL) : issue());
    assert.equal(
      store.view((view) => [...view.nodes.all()].length),
      Number(expected === 'joins'),
    );
  }
});

test('[CTL140] a new node with public tunnels gets no session while a network is plain by omission', async () => {
  for (const [mode, options, address, expected] of CASES) {
    await using bench = await Bench.open();
    await addNetwork(bench, mode, options);
    const stream = sessionAt(bench, address);
    if (expected === 'refused') await assert.rejects(stream.ended, REFUSAL);
    else assert.notEqual((await stream.next()).sessionId, '');
  }
});

test('[CTL140] an existing node with a public address keeps its session', async () => {
  await using bench = await Bench.open();
  await sessionAt(bench, PUBLIC).next();
  await addNetwork(bench, 'auto', {});
  assert.notEqual((await sessionAt(bench, PUBLIC).next()).sessionId, '');
});
