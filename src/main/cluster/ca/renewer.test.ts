/** The renewal loop: in time, when forced, and again and again until it succeeds. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { afterEach, beforeEach, describe, test } from 'node:test';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { Channel } from '../rpc/client.ts';
import { joinApproach, requestCertificate } from './join.ts';
import { certificateRequest } from '../../base/x509/certificates.ts';
import { Cluster, Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { type Log, silentLog } from '../../log.ts';
import { Role } from '../rpc/authorise.ts';
import type { Credentials, Listener } from '../rpc/listener.ts';
import { listenTcp } from '../rpc/listener.ts';
import { openMemoryStore } from '../store/testing/memory-log.ts';
import { clusterRootCa } from './bootstrap.ts';
import type { Headers } from './encrypted-headers.ts';
import type { KeyStore } from './key-files.ts';
import { Renewer } from './renewer.ts';
import { isManagersLast } from './returning.ts';
import { readIdentity, SecurityContext } from './security-context.ts';
import { testCluster } from './testing/identities.ts';
import { SigningAuthority } from './testing/signing-authority.ts';

const cluster = await testCluster();
const manager = await cluster.member('manager1', Role.MANAGER);

const noStore: KeyStore = {
  loadRoot: () => Promise.resolve(undefined),
  saveRoot: () => Promise.resolve(),
  load: () => Promise.resolve(undefined),
  save: () => Promise.resolve(),
};

describe('a renewer', () => {
  const memory = openMemoryStore(realEnv);
  const id = cluster.organization;
  let authority: SigningAuthority;
  let listener: Listener;
  let security: SecurityContext;
  let renewer: Renewer;
  /** Resolves at the next warning, which every failed attempt gives. */
  let failed: () => Promise<unknown>;
  /** Where attempts go; the listener unless a test says otherwise. */
  let address: string;
  let backoffMs: number;
  const env = { ...realEnv };

  const setRole = (role: NodeRole): Promise<void> =>
    memory.store.update((tx) => {
      const node = tx.nodes.get('node1');
      if (node === undefined) tx.nodes.create(Node.create({ id: 'node1', role }));
      else tx.nodes.update({ ...node, role });
    });

  beforeEach(async () => {
    await memory.store.update((tx) => {
      if (tx.clusters.get(id) !== undefined) return;
      tx.clusters.create(Cluster.create({ id, rootCa: clusterRootCa(cluster.root) }));
    });
    await setRole(NodeRole.WORKER);
    const { store } = memory;
    authority = new SigningAuthority(store, id);
    authority.start();
    listener = await listenTcp({
      host: '127.0.0.1',
      port: 0,
      credentials: manager,
      services: authority.services,
      policy: { organization: id, isRemoved: () => false },
      log: silentLog,
    });
    address = listener.address;
    backoffMs = 1;
    const credentials = await cluster.member('node1', Role.WORKER);
    security = new SecurityContext(readIdentity(credentials, Date.now()), noStore);
    const warnings: (() => void)[] = [];
    failed = () => new Promise<void>((resolve) => warnings.push(resolve));
    const log: Log = {
      ...silentLog,
      warn: (_fields, text) => {
        if (text === 'cannot renew the node certificate') warnings.shift()?.();
      },
    };
    env.nowMs = realEnv.nowMs;
    renewer = new Renewer({
      security,
      approach: (_attempt, { credentials: identity }) => ({
        to: 'manager',
        address,
        rootPem: identity.rootPem,
        identity,
      }),
      env,
      log,
      pauses: { forcedDelayMs: 1, backoffMs: () => backoffMs },
    });
  });

  afterEach(async () => {
    await renewer.stop();
    authority.stop();
    await listener.stop(0);
  });

  /** The last request of this node that reached the cluster. */
  const requested = (): Uint8Array | undefined =>
    memory.store.view((view) => view.nodes.get('node1')?.certificate.csr);

  const renewed = (): Promise<Credentials> =>
    new Promise((resolve) => {
      const stop = security.watch(({ credentials }) => {
        stop();
        resolve(credentials);
      });
    });

  test('waits until it is time', async () => {
    const { notBeforeMs, notAfterMs } = security.identity;
    const before = requested();
    renewer.start();
    await renewer.stop();
    assert.deepEqual(requested(), before);
    env.nowMs = () => notBeforeMs + (notAfterMs - notBeforeMs) * 0.81;
    const next = renewed();
    renewer = new Renewer({
      security,
      approach: () => ({
        to: 'manager',
        address,
        rootPem: manager.rootPem,
        identity: security.credentials,
      }),
      env,
      log: silentLog,
    });
    renewer.start();
    await assert.doesNotReject(next);
  });

  test('goes on trying with the expected role until the cluster gives it', async () => {
    renewer.start();
    const first = failed();
    renewer.force(Role.MANAGER);
    await first;
    assert.equal(security.identity.role, Role.WORKER);
    await setRole(NodeRole.MANAGER);
    const next = renewed();
    await next;
    assert.equal(security.identity.role, Role.MANAGER);
  });

  test('keeps the requested role when a renewal is forced, and a forced renewal ends a long backoff', async () => {
    backoffMs = 1_000_000;
    renewer.start();
    const first = failed();
    renewer.force(Role.MANAGER);
    await first;
    const second = failed();
    renewer.force();
    await second;
    assert.equal(security.identity.role, Role.WORKER, 'a certificate of the old role is not taken');
    await setRole(NodeRole.MANAGER);
    const next = renewed();
    renewer.force();
    await next;
    assert.equal(security.identity.role, Role.MANAGER);
  });

  test('a new certificate is kept with the headers that go with it', async () => {
    const saved = Promise.withResolvers<Headers>();
    const store: KeyStore = {
      ...noStore,
      save: async (_certificate, _key, headers) => {
        saved.resolve(typeof headers === 'function' ? headers({ kept: 'yes' }) : {});
      },
    };
    security = new SecurityContext(security.identity, store);
    renewer = new Renewer({
      security,
      approach: () => ({
        to: 'manager',
        address,
        rootPem: manager.rootPem,
        identity: security.credentials,
      }),
      headers: ({ role }, kept) => ({ ...kept, role }),
      env,
      log: silentLog,
      pauses: { forcedDelayMs: 1, backoffMs: () => 1 },
    });
    renewer.start();
    renewer.force();
    assert.deepEqual(await saved.promise, { kept: 'yes', role: Role.WORKER });
  });

  test('[NODE21] an expired manager that loses its new certificate is still accepted, and retries without backoff', async () => {
    await setRole(NodeRole.MANAGER);
    const identity = await cluster.member('node1', Role.MANAGER);
    const leaf = new X509Certificate(identity.certificatePem);
    const accepted: boolean[] = [];
    const save = async (): Promise<void> => {
      accepted.push(memory.store.view((view) => isManagersLast(leaf, view.nodes)));
      if (accepted.length < 3) throw new Error('the disk is full');
    };
    const expired = { ...readIdentity(identity, Date.now()), notAfterMs: Date.now() - 1 };
    security = new SecurityContext(expired, { ...noStore, save });
    const backoffs: number[] = [];
    renewer = new Renewer({
      security,
      approach: () => ({ to: 'manager', address, rootPem: identity.rootPem, identity }),
      env,
      log: silentLog,
      pauses: { forcedDelayMs: 1, backoffMs: (failures) => backoffs.push(failures) },
    });
    renewer.start();
    await renewed();
    assert.deepEqual(accepted, [true, true, true]);
    assert.deepEqual(backoffs, [1, 1]);
    assert.notEqual((await renewed()).keyPem, identity.keyPem);
  });

  const stored = (): Node | undefined => memory.store.view((view) => view.nodes.get('node1'));

  /** Makes it the last certificate that the cluster has issued to the node. */
  const record = ({ certificatePem }: Credentials): Promise<void> =>
    memory.store.update((tx) => {
      const node = tx.nodes.get('node1') ?? assert.fail();
      const certificate = { ...node.certificate, certificate: Buffer.from(certificatePem) };
      tx.nodes.update({ ...node, certificate });
    });

  test("[NODE90] without a token, only the key of a worker's last certificate is certified, and only until that expires", async () => {
    const ask = ({ keyPem }: Credentials) =>
      requestCertificate({
        approach: joinApproach(address, manager.rootPem),
        returning: { nodeId: 'node1', keyPem },
        token: '',
        availability: NodeSpecAvailability.ACTIVE,
        log: silentLog,
        signal: new AbortController().signal,
      });
    const refusal = /A valid join token is necessary/;
    const own = security.credentials;
    await record(own);
    await assert.rejects(ask(await cluster.member('node1', Role.WORKER)), refusal);
    await setRole(NodeRole.MANAGER);
    await assert.rejects(ask(own), refusal);
    await setRole(NodeRole.WORKER);
    await ask(own);

    const before = stored();
    using channel = new Channel(joinApproach(address, manager.rootPem)(1));
    await channel.service('NodeCA').IssueNodeCertificate({ csr: requested() ?? assert.fail() });
    assert.equal(stored(), before, 'a replayed request changes nothing');

    const name = { nodeId: 'node1', organization: id, role: Role.WORKER };
    const time = { nowMs: Date.now() - 7_200_000, expiryMs: 3_600_000 };
    const certificatePem = cluster.root.issue(certificateRequest(own.keyPem), name, time);
    await record({ ...own, certificatePem });
    await assert.rejects(ask(own), refusal);
  });

  test('[NODE89] replaces a certificate that is not valid yet', async () => {
    await record(security.credentials);
    const before = { ...security.identity, notBeforeMs: Date.now() + 86_400_000 };
    security = new SecurityContext(before, noStore);
    const { credentials: identity } = before;
    const approach = () =>
      ({ to: 'manager', address, rootPem: identity.rootPem, identity }) as const;
    renewer = new Renewer({ security, approach, env, log: silentLog });
    renewer.start();
    await new Promise<void>((resolve) => void security.watch(() => resolve()));
    assert.ok(security.identity.notBeforeMs <= Date.now());
  });

  test('tries again after a failure, and stops at once while it waits', async () => {
    address = '127.0.0.1:1';
    backoffMs = 1_000_000;
    renewer.start();
    const first = failed();
    renewer.force();
    await first;
    await renewer.stop();
    assert.equal(security.identity.nodeId, 'node1');
  });
});
