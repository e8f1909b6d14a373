import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createSecureServer } from 'node:http2';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TLSSocket } from 'node:tls';
import { Code } from '../../../shared/rpc/errors.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { certificateRequest, newKey } from '../../base/x509/certificates.ts';
import { realEnv } from '../../env.ts';
import { silentLog } from '../../log.ts';
import { type Caller, Role } from '../rpc/authorise.ts';
import { dial, LINK } from '../rpc/connection.ts';
import { frame } from '../rpc/frames.ts';
import { type Credentials, listenTcp } from '../rpc/listener.ts';
import { implement } from '../rpc/service.ts';
import { linksComponent } from './component.ts';
import { ManagerLinks } from './manager-links.ts';
import { OLD_ROOT_MS } from './old-root.ts';
import { linkChange, type Linked, linked } from './testing/linked.ts';

const CALL = { timeoutMs: 30_000 };

const answering = (text: string, callers: Caller[] = []) =>
  implement('CA', {
    GetRootCACertificate: (_, caller) => {
      callers.push(caller);
      return { certificate: Buffer.from(text) };
    },
  });

/** Never answers. */
function hanging() {
  const [entered, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const service = implement('CA', {
    GetRootCACertificate: (_request, _caller, { signal }) => {
      signal.addEventListener('abort', () => ended.resolve());
      entered.resolve();
      return new Promise<never>(() => undefined);
    },
  });
  return { service, entered: entered.promise, ended: ended.promise };
}

const ask = async ({ links }: Linked, nodeId: string): Promise<string> =>
  Buffer.from(
    (await links.client(nodeId, 'CA').GetRootCACertificate({}, CALL)).certificate,
  ).toString();

function rawLink({ listener, cluster }: Linked, identity?: Credentials): Promise<TLSSocket> {
  const where = { address: listener.address, rootPem: cluster.root.certificatePem };
  const target = { ...where, ...(identity && { identity }), protocols: [LINK.protocol] };
  return dial({ to: 'manager', ...target }, new AbortController().signal);
}

const closed = (socket: TLSSocket): Promise<unknown> =>
  new Promise((resolve) => socket.resume().once('close', resolve));

async function nodeOf({ cluster }: Linked, randBelow = realEnv.randBelow): Promise<ManagerLinks> {
  const credentials = await cluster.member('n', Role.WORKER);
  const identity = { nodeId: 'n', organization: cluster.organization, roles: [], credentials };
  return new ManagerLinks({ services: [], identity: () => identity, randBelow, log: silentLog });
}

test('[LNK1] a manager calls the services that a node announced', async () => {
  await using bench = await linked();
  const callers: Caller[] = [];
  await bench.add('a', [answering('from a', callers)]);
  await bench.add('b', []);
  assert.deepEqual([await ask(bench, 'a'), await ask(bench, 'a')], ['from a', 'from a']);
  assert.partialDeepStrictEqual(callers[0], { nodeId: 'manager', roles: [Role.MANAGER] });
  const [only, ...others] = bench.links.list('CA');
  assert.partialDeepStrictEqual(only, { nodeId: 'a', services: ['CA'] });
  assert.deepEqual([others, bench.links.list().length], [[], 2]);
  await assert.rejects(ask(bench, 'b'), /node b \(Skein .*\) does not support this/);
});

test('[LNK2] a manager refuses links from removed nodes, other clusters and clients without a certificate', async () => {
  await using bench = await linked({ isRemoved: (nodeId) => nodeId === 'gone' });
  const gone = await bench.cluster.member('gone', Role.WORKER);
  const foreign = await bench.cluster.member('foreign', Role.WORKER, 'other');
  let changes = 0;
  bench.links.watch(() => (changes += 1));
  for (const identity of [gone, foreign, undefined]) {
    const socket = await rawLink(bench, identity);
    socket.write(frame(Buffer.from('\n\x011')));
    await closed(socket);
  }
  assert.equal(changes, 0);
  const opened = linkChange(bench.links, 'fine');
  (await rawLink(bench, await bench.cluster.member('fine', Role.WORKER))).write(
    frame(Buffer.from('\n\x011')),
  );
  await opened;
});

for (const [who, role, organization] of [
  ['a worker', Role.WORKER, undefined],
  ["another cluster's manager", Role.MANAGER, 'other'],
] as const) {
  test(`[LNK2] a node does not serve ${who}`, async (t) => {
    await using bench = await linked();
    let received = 0;
    await using impostor = await listenTcp({
      host: '127.0.0.1',
      port: 0,
      credentials: await bench.cluster.member('impostor', role, organization),
      policy: { organization: bench.cluster.organization, isRemoved: () => false },
      services: [],
      onLink: (socket) => socket.on('data', () => (received += 1)),
      log: silentLog,
    });
    const bounds: number[] = [];
    const retried = Promise.withResolvers<void>();
    const node = await nodeOf(bench, (bound) => {
      if (bounds.push(bound) === 6) retried.resolve();
      return 0;
    });
    t.after(() => node.stop());
    node.setManagers([impostor.address]);
    await retried.promise;
    assert.deepEqual([received, bounds], [0, [500, 1000, 2000, 4000, 8000, 8000]]);
  });
}

test('[LNK3] a link and its calls end when the manager leaves the list of the node', async () => {
  await using bench = await linked();
  let isManager = true;
  for (const [nodeId, addresses] of [
    ['a', []],
    ['b', [bench.listener.address]],
  ] as const) {
    const { service, entered, ended } = hanging();
    isManager = true;
    const node = await bench.add(nodeId, [service], { isManager: () => isManager });
    const failed = assert.rejects(ask(bench, nodeId), { code: Code.UNAVAILABLE });
    await entered;
    isManager = addresses.length === 0;
    node.setManagers(addresses);
    await Promise.all([failed, ended]);
    assert.equal(bench.links.get(nodeId), undefined);
  }
});

test('[LNK3] a new root closes the links, a renewal of the manager does not, and nodes dial again', async () => {
  await using bench = await linked();
  await bench.add('a', [answering('a')], { randBelow: () => 0 });
  const listeners: (() => void)[] = [];
  const security = {
    credentials: { certificatePem: '', keyPem: '', rootPem: 'old' },
    watch: (listener: () => void) => (listeners.push(listener), () => undefined),
  };
  const store = { watch: () => () => undefined };
  await linksComponent(bench.links, { store, security }).start?.();
  listeners[0]?.();
  assert.equal(await ask(bench, 'a'), 'a');
  security.credentials.rootPem = 'new';
  listeners[0]?.();
  assert.equal(bench.links.get('a'), undefined);
  while (bench.links.get('a') === undefined) await linkChange(bench.links, 'a');
  assert.equal(await ask(bench, 'a'), 'a');
});

/** Node `a`, with a call that stays open until `finish`. Later calls are answered at once. */
async function withOpenCall(bench: Linked) {
  const { root, organization } = bench.cluster;
  const [entered, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let calls = 0;
  const service = implement('CA', {
    GetRootCACertificate: async () => {
      const number = (calls += 1);
      entered.resolve();
      if (number === 1) await released.promise;
      return { certificate: Buffer.from(`call ${number}`) };
    },
  });
  let credentials = await bench.cluster.member('a', Role.WORKER);
  const node = await bench.add('a', [service], {
    identity: () => ({ nodeId: 'a', organization, roles: [Role.WORKER], credentials }),
  });
  const open = bench.links.client('a', 'CA').GetRootCACertificate({});
  await entered.promise;
  async function reconnect(change: Partial<Credentials>): Promise<void> {
    credentials = { ...credentials, ...change };
    const opened = linkChange(bench.links, 'a');
    node.reconnect();
    await opened;
  }
  async function renew(): Promise<void> {
    const keyPem = await newKey();
    const name = { nodeId: 'a', organization, role: Role.WORKER };
    const time = { nowMs: Date.now(), expiryMs: 200 * 86_400_000 };
    await reconnect({ keyPem, certificatePem: root.issue(certificateRequest(keyPem), name, time) });
  }
  async function finish(): Promise<string> {
    released.resolve();
    return Buffer.from((await open).certificate).toString();
  }
  return { node, open, reconnect, renew, finish };
}

test('[LNK66] a call outlasts the renewal of its node, and the earlier link then closes', async () => {
  await using bench = await linked();
  const { renew, finish } = await withOpenCall(bench);
  await renew();
  assert.equal(await ask(bench, 'a'), 'call 2');
  const earlierClosed = linkChange(bench.links, 'a');
  assert.equal(await finish(), 'call 1');
  await earlierClosed;
  assert.equal(await ask(bench, 'a'), 'call 3');
});

test('[LNK3] [LNK66] a replaced link ends with its node, its manager or its certificate', async (t) => {
  const endings: readonly ((bench: Linked, node: ManagerLinks) => unknown)[] = [
    ({ links }) => links.close('a'),
    (_, node) => node.setManagers([]),
    ({ links }) => {
      t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 100 * 86_400_000 });
      assert.ok(links.get('a'));
    },
  ];
  for (const end of endings) {
    await using bench = await linked();
    const { node, open, renew } = await withOpenCall(bench);
    await renew();
    end(bench, node);
    await assert.rejects(open, { code: Code.UNAVAILABLE });
  }
});

test('[LNK67] a call outlasts a change of the root', async () => {
  await using bench = await linked();
  const { reconnect, finish } = await withOpenCall(bench);
  bench.links.rootChanged();
  await reconnect({ rootPem: `${bench.cluster.root.certificatePem}\n` });
  const earlierClosed = linkChange(bench.links, 'a');
  assert.equal(await finish(), 'call 1');
  await earlierClosed;
  assert.equal(await ask(bench, 'a'), 'call 2');
});

for (const end of ['manager', 'node']) {
  test(`[LNK67] the ${end} closes a link of the old root after an hour, despite its calls`, async (t) => {
    await using bench = await linked();
    const { open, reconnect } = await withOpenCall(bench);
    t.mock.timers.enable({ apis: ['setTimeout'] });
    if (end === 'manager') bench.links.rootChanged();
    else await reconnect({ rootPem: `${bench.cluster.root.certificatePem}\n` });
    t.mock.timers.tick(OLD_ROOT_MS);
    t.mock.timers.reset();
    await assert.rejects(open, { code: Code.UNAVAILABLE });
  });
}

test('[LNK4] an oversized or malformed greeting closes the link', async () => {
  await using bench = await linked();
  const identity = await bench.cluster.member('a', Role.WORKER);
  for (const bytes of [Buffer.alloc(5000), Buffer.from([0xff]), Buffer.from('\n\x02\x1b[')]) {
    const socket = await rawLink(bench, identity);
    socket.write(frame(bytes));
    await closed(socket);
    assert.deepEqual(bench.links.list(), []);
  }
});

test('[LNK5] asking many nodes returns the answers and names the silent nodes', async () => {
  const engine = Node.create({
    description: { hostname: 'db1', engine: { engineVersion: '28.5.2' } },
  });
  await using bench = await linked({ node: (id) => (id === 'engine' ? engine : undefined) });
  await bench.add('a', [answering('a')]);
  await bench.add('slow', [hanging().service]);
  const { answers, silent } = await bench.links.askAll(
    ['a', 'slow', 'engine', 'absent'],
    'CA',
    (client, options, nodeId) => client.GetRootCACertificate({}, nodeId === 'a' ? CALL : options),
    { timeoutMs: 50 },
  );
  assert.deepEqual([...answers.keys()], ['a']);
  assert.equal(silent.get('slow')?.message, 'node slow did not answer in time');
  assert.match(
    silent.get('engine')?.message ?? '',
    /^node db1 is a Docker Engine without a connected companion; .*"skein node equip db1 /,
  );
  assert.match(silent.get('absent')?.message ?? '', /^node absent is not connected/);
});

test('[LNK6] a node holds one idle connection to a manager without links', async (t) => {
  await using bench = await linked();
  const { certificatePem: cert, keyPem: key } = await bench.cluster.member('old', Role.MANAGER);
  const old = createSecureServer({ cert, key }).listen(0, '127.0.0.1');
  await once(old, 'listening');
  const address = old.address();
  assert.ok(typeof address === 'object' && address !== null);
  let connections = 0;
  old.on('connection', () => (connections += 1));
  const node = await nodeOf(bench, () => 0);
  t.after(() => (node.stop(), void old.close()));
  node.setManagers([`127.0.0.1:${address.port}`]);
  const [session] = await once(old, 'session');
  await sleep(100);
  assert.equal(connections, 1);
  session.close();
  await once(old, 'session');
  assert.equal(connections, 2);
});
