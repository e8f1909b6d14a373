import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { Cluster, Node } from '../../../../shared/wire/gen/objects.ts';
import {
  IssuanceStatusState as State,
  NodeRole,
  NodeStatusState,
} from '../../../../shared/wire/gen/types.ts';
import { clusterRootCa } from '../../../cluster/ca/bootstrap.ts';
import { certificateRequest, newKey } from '../../../base/x509/certificates.ts';
import { issuerInfo, parseCertificates } from '../../../base/x509/chains.ts';
import { RootCa } from '../../../cluster/ca/root.ts';
import { rotatingTo } from '../../../cluster/ca/rotation.ts';
import { NO_AUTHORITIES } from '../../../cluster/ca/testing/no-authorities.ts';
import { LeaderLab } from '../testing/lab.ts';
import { Certificates } from './certificates.ts';
import { RootRotations } from './root-rotations.ts';

const { READY, DOWN } = NodeStatusState;
const csr = Buffer.from(certificateRequest(await newKey()));

/** A cluster whose nodes have certificates of the old root, and renew when they are asked. */
class World {
  readonly lab = new LeaderLab();
  readonly old: RootCa;
  readonly next: RootCa;
  /** What the manager that leads shows. */
  shown = '';

  private constructor(old: RootCa, next: RootCa) {
    this.old = old;
    this.next = next;
  }

  static async of(nodes: Readonly<Record<string, NodeStatusState>>): Promise<World> {
    const nowMs = Date.now();
    const world = new World(await RootCa.create(nowMs), await RootCa.create(nowMs));
    const rootCa = clusterRootCa(world.old);
    await world.lab.write((tx) => {
      tx.clusters.create(Cluster.create({ id: 'c', rootCa }));
      for (const [id, state] of Object.entries(nodes)) {
        const role = id.startsWith('m') ? NodeRole.MANAGER : NodeRole.WORKER;
        const certificate = { cn: id, role, csr, status: { state: State.PENDING } };
        const spec = { membership: 1, desiredRole: role } as const;
        tx.nodes.create(Node.create({ id, role, spec, status: { state }, certificate }));
      }
    });
    world.lab.lead((leading) => [
      new Certificates(leading, {
        wallMs: Date.now,
        shown: () => world.shown,
        authorities: NO_AUTHORITIES,
      }),
      new RootRotations(leading),
    ]);
    await world.live(100);
    return world;
  }

  node(id: string): Node {
    return this.lab.store.view((view) => view.nodes.get(id)) ?? assert.fail();
  }

  get rootCa(): Cluster['rootCa'] {
    return this.lab.store.view((view) => view.clusters.get('c'))?.rootCa ?? assert.fail();
  }

  rotate(): Promise<void> {
    return this.lab.write((tx) => {
      const cluster = tx.clusters.get('c') ?? assert.fail();
      tx.clusters.update({ ...cluster, rootCa: rotatingTo(cluster.rootCa, { root: this.next }) });
    });
  }

  /** Time in which nodes that are there renew as they are told, and tell what they have. */
  async live(ms: number, stepMs = 100): Promise<void> {
    for (let passed = 0; passed < ms; passed += stepMs) {
      await this.lab.write((tx) => {
        for (const node of [...tx.nodes.all()].filter(({ status }) => status.state === READY)) {
          tx.nodes.update(lived(node));
        }
      });
      await this.lab.pass(stepMs);
    }
  }
}

function lived(node: Node): Node {
  const { status, certificate } = node.certificate;
  if (status.state === State.ROTATE) {
    return {
      ...node,
      certificate: { ...node.certificate, status: { state: State.RENEW, err: '' } },
    };
  }
  if (certificate.length === 0) return node;
  const [leaf = assert.fail(), issuer] = parseCertificates(Buffer.from(certificate).toString());
  const { subject, publicKey } = issuerInfo(leaf, issuer ?? leaf);
  const reported =
    issuer === undefined
      ? { certIssuerSubject: subject }
      : { certIssuerSubject: subject, certIssuerPublicKey: publicKey };
  return { ...node, description: Node.create({ description: { tlsInfo: reported } }).description };
}

test('[ROOT1] a rotation brings every node to the new root, and then the old one and the tokens are void', async () => {
  const world = await World.of({ m1: READY, w1: READY, w2: READY });
  const { joinTokens } = world.rootCa;
  await world.rotate();
  await world.live(10_000);
  const { rootCa } = world;
  assert.equal(rootCa.rootRotation, undefined);
  assert.equal(Buffer.from(rootCa.caCert).toString(), world.next.certificatePem);
  assert.notEqual(rootCa.joinTokens.worker, joinTokens.worker);
  assert.notEqual(rootCa.joinTokens.manager, joinTokens.manager);
  for (const id of ['m1', 'w1', 'w2']) {
    const chain = parseCertificates(Buffer.from(world.node(id).certificate.certificate).toString());
    for (const root of [world.old, world.next]) assert.ok(root.verify(chain, Date.now()));
  }
});

test('[ROOT3] a root rotation waits for a manager that is down, but not for a worker, which renews when it returns', async () => {
  const world = await World.of({ m1: READY, m2: DOWN, w1: DOWN });
  await world.rotate();
  await world.live(10_000);
  assert.ok(world.rootCa.rootRotation, 'a manager is away');
  const back = (id: string) =>
    world.lab.write((tx) =>
      tx.nodes.update({ ...world.node(id), status: { ...world.node(id).status, state: READY } }),
    );
  await back('m2');
  await world.live(10_000);
  assert.equal(world.rootCa.rootRotation, undefined);

  // What managers have by now is what tells the one that comes back whom to trust.
  world.shown = Buffer.from(world.node('m1').certificate.certificate).toString();
  await back('w1');
  await world.live(2000);
  const text = Buffer.from(world.node('w1').certificate.certificate).toString();
  const chain = parseCertificates(text);
  assert.ok(chain[0]?.verify(new X509Certificate(world.next.certificatePem).publicKey));
  assert.ok(world.old.verify(chain, Date.now()));
});

test('[ROOT2] a root rotation renews thirty nodes at a time, and a node that does not renew holds up no other', async () => {
  const names = Array.from({ length: 70 }, (_, i) => `w${i}`);
  const world = await World.of(Object.fromEntries(names.map((name) => [name, READY])));
  const count = (): number =>
    names.filter((id) => world.node(id).certificate.status.state === State.ROTATE).length;
  await world.rotate();
  await world.lab.pass(5000);
  assert.equal(count(), 30);
  await world.lab.pass(15_000);
  assert.equal(count(), 60);
  await world.live(40_000, 2000);
  assert.equal(world.rootCa.rootRotation, undefined);
});
