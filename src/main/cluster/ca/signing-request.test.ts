import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster } from '../../../shared/wire/gen/objects.ts';
import { ExternalCA } from '../../../shared/wire/gen/types.ts';
import { Role } from '../rpc/authorise.ts';
import { certificateRequest, newKey } from '../../base/x509/certificates.ts';
import { RootCa } from './root.ts';
import { checkForNode, requestForNode, requestForRoot, urlsFor } from './signing-request.ts';

const nowMs = Date.now();
const [root, other] = [await RootCa.create(nowMs), await RootCa.create(nowMs)];
const name = { nodeId: 'n1', organization: 'c', role: Role.MANAGER };
const csr = certificateRequest(await newKey());

test("signing requests for a node and for a root CA have cfssl's format", () => {
  assert.deepEqual(requestForNode(csr, name), {
    certificate_request: csr,
    hosts: ['swarm-manager', 'n1', 'swarm-ca'],
    subject: { CN: 'n1', names: [{ OU: 'swarm-manager', O: 'c' }] },
    profile: '',
  });
  const { profile, subject, extensions } = requestForRoot(root);
  assert.deepEqual([profile, subject], ['CA', { CN: 'swarm-ca', names: [] }]);
  assert.deepEqual(extensions, [{ id: '2.5.29.19', critical: true, value: '30030101ff' }]);
});

test('[CERT3] what was signed counts for that node, key and root alone', async () => {
  const time = { nowMs, expiryMs: 0 };
  const check = (pem: string): void => checkForNode(pem, csr, name, { root, nowMs });
  check(root.issue(csr, name, time));
  const otherKey = certificateRequest(await newKey());
  for (const [pem, expected] of [
    [root.issue(csr, { ...name, nodeId: 'n2' }, time), /a different name or key/],
    [root.issue(csr, { ...name, organization: 'd' }, time), /a different name or key/],
    [root.issue(csr, { ...name, role: Role.WORKER }, time), /a different name or key/],
    [root.issue(otherKey, name, time), /a different name or key/],
    [other.issue(csr, name, time), /signed by unknown authority/],
    ['what', /no certificate found/],
  ] as const) {
    assert.throws(() => check(pem), expected);
  }
});

test("an external CA that names no root certificate signs for the cluster's current root", () => {
  const [own, next] = [root, other].map(({ certificatePem }) => Buffer.from(certificatePem));
  assert.ok(own && next);
  const cluster = Cluster.create({ rootCa: { caCert: own } });
  const cas = [
    { url: 'a' },
    { url: 'b', caCert: next },
    { url: 'c', caCert: Buffer.from(`\n${root.certificatePem}\n`) },
    { url: 'd', caCert: Buffer.from('what') },
  ].map((ca) => ExternalCA.create(ca));
  assert.deepEqual(urlsFor(own, cluster, cas), ['a', 'c']);
  assert.deepEqual(urlsFor(next, cluster, cas), ['b']);
});
