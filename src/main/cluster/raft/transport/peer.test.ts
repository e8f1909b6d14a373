/** A member that is reached, breaks off, comes back or is gone: real connections over a wire. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, afterEach, before, beforeEach, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { createServer } from 'node:tls';
import { until } from '../../../../../test/support/until.ts';
import { RaftMember } from '../../../../shared/wire/gen/raft.ts';
import { Message, MessageType, SnapshotMetadata } from '../../../../shared/wire/gen/raftpb.ts';
import { testCluster } from '../../ca/testing/identities.ts';
import { silentLog } from '../../../log.ts';
import { Role } from '../../rpc/authorise.ts';
import { Channel } from '../../rpc/client.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { Health } from '../../rpc/health.ts';
import { type Credentials, type Listener, listenTcp } from '../../rpc/listener.ts';
import type { Implementation } from '../../rpc/service.ts';
import { Wire } from '../../rpc/testing/managers.ts';
import { CARRIER_LIMITS } from './carrier.ts';
import { Peer, PEER_LIMITS, REMOVED_TEXT } from './peer.ts';
import { raftService, replicationService } from './service.ts';

const TIMEOUT_MS = 60_000;
const ALL_REDIALS_MS = PEER_LIMITS.redialsMax * (PEER_LIMITS.redialPauseMs + 200);

let credentials: Credentials;
let listener: Listener;
/** A member that knows SwarmKit's calls only. */
let plain: Listener;
let wire: Wire;
let peer: Peer;
let received: MessageType[] = [];
let isRemoved = false;
/** What the peer told. */
let reported: string[] = [];
let onGone = Promise.withResolvers<void>();

before(async () => {
  const cluster = await testCluster();
  credentials = await cluster.member('n1', Role.MANAGER);
  const health = new Health(['Raft']);
  health.set('Raft', true);
  const receiver = {
    raftId: () => 2n,
    members: () => [RaftMember.create({ raftId: 1n, nodeId: 'n1', addr: 'h:1' })],
    isRemoved: () => false,
    isHealthy: () => Promise.resolve(true),
    isCopy: () => Promise.resolve(false),
    meet: () => undefined,
    seek: () => undefined,
    receive: ({ type }: Message) => {
      if (isRemoved) throw new RpcError(Code.NOT_FOUND, REMOVED_TEXT);
      received.push(type);
    },
  };
  const listen = (services: readonly Implementation[]): Promise<Listener> =>
    listenTcp({
      host: '127.0.0.1',
      port: 0,
      credentials,
      services,
      policy: { organization: cluster.organization, isRemoved: () => false },
      log: silentLog,
    });
  const swarmKits = [raftService(receiver, silentLog), health.service];
  plain = await listen(swarmKits);
  listener = await listen([...swarmKits, replicationService(receiver, silentLog)]);
});
after(() => Promise.all([listener.stop(0), plain.stop(0)]));

beforeEach(async () => {
  isRemoved = false;
  onGone = Promise.withResolvers();
  wire = await Wire.to(listener.address);
  peer = peerAt(wire.address);
  await reach();
});
afterEach(async () => {
  peer.close();
  await wire[Symbol.asyncDispose]();
});

function peerAt(at: string): Peer {
  const { rootPem, ...identity } = credentials;
  return new Peer({
    raftId: 2n,
    address: at,
    ownAddress: () => 'h:1',
    openSnapshot: () => ({
      metadata: SnapshotMetadata.create({}),
      pieces: [],
      [Symbol.dispose]: () => undefined,
    }),
    connect: (address, onLost) =>
      new Channel({ to: 'manager', address, rootPem, identity }, onLost),
    events: {
      unreachable: () => reported.push('unreachable'),
      snapshot: () => reported.push('snapshot'),
      removed: () => reported.push('removed'),
      gone: (raftId) => {
        reported.push(`${raftId} is gone`);
        onGone.resolve();
      },
    },
    log: silentLog,
  });
}

/** Like raft, sends again after a failure: on a busy machine the first message can time out. */
async function reach(): Promise<void> {
  await until('the member is reached', TIMEOUT_MS, async () => {
    received = [];
    reported = [];
    await deliver();
    return true;
  });
}

/** Sends a message; resolves when it is there, and the peer known to be reached. */
async function deliver(): Promise<void> {
  const count = received.length;
  peer.send(Message.create({ type: MessageType.MsgHeartbeatResp, from: 1n, to: 2n }));
  const isThere = (): boolean => received.length > count && peer.active;
  await until('the message arrives or fails', TIMEOUT_MS, () => isThere() || reported.length > 0);
  assert.deepEqual(reported, []);
}

test('a member whose process ends is gone at once, without a message to it', async () => {
  wire.cut();
  await onGone.promise;
  await sleep(ALL_REDIALS_MS);
  assert.deepEqual(reported, ['2 is gone']);
});

test('a member whose port breaks off every new connection is reported as gone', async () => {
  wire.mode = 'breaks';
  wire.breakAll();
  await onGone.promise;
  assert.deepEqual(reported, ['2 is gone']);
});

test('a member that closes each connection after the handshake is redialed only a few times', async () => {
  let dials = 0;
  const { certificatePem: cert, keyPem: key } = credentials;
  await using server = createServer({ cert, key, ALPNProtocols: ['h2'] }, (socket) => {
    dials += 1;
    socket.once('data', () => socket.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  peer.close();
  peer = peerAt(`127.0.0.1:${Object(server.address()).port}`);
  await until(
    'a connection is made',
    TIMEOUT_MS,
    async () => (await peer.isHealthy()) || dials > 0,
  );
  await sleep(2 * ALL_REDIALS_MS);
  assert.ok(dials <= 2 * (1 + PEER_LIMITS.redialsMax), `${dials} dials`);
});

test('a connection that breaks, but can be made again, says nothing of the member', async () => {
  wire.breakAll();
  await sleep(ALL_REDIALS_MS);
  await deliver();
  assert.deepEqual(reported, []);
});

test('a member that listens and says nothing is slow, not gone', async () => {
  wire.mode = 'silent';
  wire.breakAll();
  await sleep(PEER_LIMITS.sendTimeoutMs + ALL_REDIALS_MS);
  assert.deepEqual(reported, []);
});

test('a peer is not reported as gone when this member itself closes the connection', async () => {
  await deliver();
  peer.reconnect();
  await deliver();
  await sleep(CARRIER_LIMITS.callMs + 100);
  assert.equal(peer.active, true);
  assert.deepEqual(reported, []);
  peer.close();
  wire.cut();
  await sleep(ALL_REDIALS_MS);
  assert.deepEqual(reported, []);
});

test('a member that is reached gets what follows in order', async () => {
  const types = [MessageType.MsgHeartbeatResp, MessageType.MsgAppResp, MessageType.MsgReadIndex];
  for (const type of types) peer.send(Message.create({ type, from: 1n, to: 2n }));
  await until('all have arrived', TIMEOUT_MS, () => received.length > types.length);
  assert.deepEqual(received.slice(1), types);
  await deliver();
});

test('a member that implements only SwarmKit’s calls still gets every message', async () => {
  peer.close();
  peer = peerAt(plain.address);
  for (let i = 0; i < 3; i += 1) await deliver();
  assert.equal(received.length, 4);
  assert.deepEqual(reported, []);
});

test('a member that is removed hears of it by what it sends in one call with others', async () => {
  isRemoved = true;
  peer.send(Message.create({ type: MessageType.MsgHeartbeatResp, from: 1n, to: 2n }));
  await sleep(CARRIER_LIMITS.callMs + 200);
  await until('the call has failed', TIMEOUT_MS, () => reported.length > 0);
  assert.deepEqual(reported, ['removed', 'unreachable']);
  assert.equal(peer.active, false);
});

test('[FLOW4] messages pass a snapshot whose connection has stalled', async () => {
  const snapshot = Message.create({ type: MessageType.MsgSnap, from: 1n, to: 2n });
  peer.send(snapshot);
  await until('a snapshot arrives', TIMEOUT_MS, () => reported.includes('snapshot'));
  assert.ok(received.includes(MessageType.MsgSnap));
  // Only for new connections.
  wire.mode = 'silent';
  received = [];
  reported = [];
  peer.send(snapshot);
  await deliver();
  await deliver();
  assert.deepEqual(received, [MessageType.MsgHeartbeatResp, MessageType.MsgHeartbeatResp]);
});
