import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Cluster, Node } from '../../../../shared/wire/gen/objects.ts';
import { ClusterSpec } from '../../../../shared/wire/gen/specs.ts';
import { IssuanceStatusState as State, NodeRole } from '../../../../shared/wire/gen/types.ts';
import { clusterRootCa } from '../../../cluster/ca/bootstrap.ts';
import { certificateRequest, newKey } from '../../../base/x509/certificates.ts';
import { parseCertificates, validity } from '../../../base/x509/chains.ts';
import { renewing } from '../../../cluster/ca/core/issuance.ts';
import { RootCa } from '../../../cluster/ca/root.ts';
import { NO_AUTHORITIES } from '../../../cluster/ca/testing/no-authorities.ts';
import type { Controller, Leading } from '../../../cluster/store/controller.ts';
import { LeaderLab } from '../testing/lab.ts';
import { Certificates } from './certificates.ts';
import { ShorterLives } from './shorter-lives.ts';

const HOUR_S = 3600;
const csr = Buffer.from(certificateRequest(await newKey()));
const rootCa = clusterRootCa(await RootCa.create(Date.now()));

const expiringIn = (hours: number, externalCas: readonly { url: string }[] = []): ClusterSpec =>
  ClusterSpec.create({ caConfig: { nodeCertExpiry: { seconds: hours * HOUR_S }, externalCas } });

const signer = (leading: Leading): Controller =>
  new Certificates(leading, {
    wallMs: Date.now,
    shown: () => '',
    authorities: NO_AUTHORITIES,
  });

/** A cluster whose nodes have certificates of a day. */
async function clusterOf(count: number): Promise<LeaderLab> {
  const lab = new LeaderLab();
  await lab.write((tx) => {
    tx.clusters.create(Cluster.create({ id: 'c', rootCa, spec: expiringIn(24) }));
    for (let at = 0; at < count; at += 1) {
      const id = `n${at}`;
      const certificate = { cn: id, role: NodeRole.WORKER, csr, status: { state: State.PENDING } };
      tx.nodes.create(Node.create({ id, spec: { membership: 1 }, certificate }));
    }
  });
  lab.lead((leading) => [signer(leading)]);
  await lab.pass(1000);
  return lab;
}

const nodesOf = (lab: LeaderLab): readonly Node[] =>
  lab.store.view((view) => [...view.nodes.all()]);

const asked = (lab: LeaderLab): number =>
  nodesOf(lab).filter(({ certificate }) => certificate.status.state === State.ROTATE).length;

const set = (lab: LeaderLab, spec: ClusterSpec): Promise<void> =>
  lab.write((tx) => tx.clusters.update({ ...(tx.clusters.get('c') ?? assert.fail()), spec }));

test('[LIFE1] a shorter life counts for certificates that are there: ten nodes a second, each once', async () => {
  const lab = await clusterOf(13);
  lab.lead((leading) => [signer(leading), new ShorterLives(leading)]);
  await set(lab, expiringIn(48));
  await lab.pass(5000);
  assert.equal(asked(lab), 0, 'a longer one counts from the next renewal on');
  await set(lab, expiringIn(1));
  await lab.pass(550);
  assert.equal(asked(lab), 6);
  await lab.pass(1000);
  assert.equal(asked(lab), 13);

  await lab.write((tx) => {
    for (const node of nodesOf(lab)) tx.nodes.update(renewing(node, csr));
  });
  await lab.pass(5000);
  assert.equal(asked(lab), 0);
  for (const { certificate } of nodesOf(lab)) {
    const pem = Buffer.from(certificate.certificate).toString();
    const { notBeforeMs, notAfterMs } = validity(parseCertificates(pem)[0] ?? assert.fail());
    assert.equal(notAfterMs - notBeforeMs, 2 * HOUR_S * 1000);
  }
});

test('[LIFE1] a new leader renews the certificates that outlast a shortened lifetime, unless an external CA signs them', async () => {
  const lab = await clusterOf(2);
  await set(lab, expiringIn(1, [{ url: 'https://ca' }]));
  lab.lead((leading) => [new ShorterLives(leading)]);
  await lab.pass(5000);
  assert.equal(asked(lab), 0);
  await set(lab, expiringIn(1));
  await lab.pass(5000);
  assert.equal(asked(lab), 2);
});
