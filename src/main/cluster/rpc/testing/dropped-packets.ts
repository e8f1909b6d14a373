/** A program for `silence.integration.test.ts`. It changes the firewall, so it needs an empty network namespace. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { Message, MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import { NodeBench } from '../../../orchestration/agent/testing/node-bench.ts';
import { ScriptedManager } from '../../../orchestration/agent/testing/scripted-manager.ts';
import { testCluster } from '../../ca/testing/identities.ts';
import { silentLog as log } from '../../../log.ts';
import { Peer } from '../../raft/transport/peer.ts';
import { Role } from '../authorise.ts';
import { Channel, isHostSilent } from '../client.ts';
import { dial } from '../connection.ts';
import { Health } from '../health.ts';
import { listenTcp } from '../listener.ts';
import { implement } from '../service.ts';

const run = (program: string, ...words: string[]): string =>
  execFileSync(program, words, { encoding: 'utf8' });
const drop = (match: string): string => run('nft', `add rule ip cut in tcp ${match} drop`);
const portOf = (address: string): string => address.slice(address.indexOf(':') + 1);
const ignore = (): void => undefined;

/** Drops the packets of the existing sockets to `address` forever, so that only a new one can succeed. */
function dropSockets(address: string): void {
  const sockets = run('ss', '-Htn', 'dst', address)
    .matchAll(/:(\d+) +127/g)
    .toArray();
  assert.notEqual(sockets.length, 0);
  for (const [, port] of sockets) drop(`sport ${port} tcp dport ${portOf(address)}`);
}

assert.deepEqual(Object.keys(networkInterfaces()), []);
run('ip', 'link', 'set', 'lo', 'up');
run('nft', 'add table ip cut; add chain ip cut in { type filter hook input priority 0; }');
const cluster = await testCluster();
const identity = await cluster.member('m1', Role.MANAGER);
const connect = (address: string, onLost?: () => void): Channel =>
  new Channel({ to: 'manager', address, rootPem: identity.rootPem, identity }, onLost);
const check = (channel: Channel) => channel.service('Health').Check({ service: 'Raft' });
const replication = implement('Replication', {
  Carry: (messages) => Array.fromAsync(messages).then(() => ({})),
});
const listen = (host = '127.0.0.1') =>
  listenTcp({
    host,
    port: 0,
    credentials: identity,
    log,
    services: [new Health(['Raft']).service, replication],
    policy: { organization: cluster.organization, isRemoved: () => false },
    limits: { stopGraceMs: 0 },
  });

async function raftReplacesItsConnection(): Promise<void> {
  await using listener = await listen();
  const { address } = listener;
  const events = {
    unreachable: ignore,
    snapshot: ignore,
    removed: ignore,
    gone: () => assert.fail(),
  };
  const peer = new Peer({
    raftId: 2n,
    address,
    connect,
    events,
    log,
    ownAddress: () => 'h:1',
    openSnapshot: () => assert.fail(),
  });
  using _ = setInterval(() => peer.send(Message.create({ type: MessageType.MsgHeartbeat })), 100);
  while (!peer.active) await sleep(10);
  const since = peer.activeSinceMs;
  dropSockets(address);
  while ((peer.activeSinceMs ?? since) === since) await sleep(10);
  peer.close();
}

async function quietStreamIsProbed(): Promise<void> {
  await using listener = await listen();
  const silence = { checkMs: 100, probeMs: 100, hostMs: 200, processMs: Infinity };
  using channel = connect(listener.address).withTimeouts({ silence });
  const call = await channel.open('/skein.v1.Replication/Carry');
  await check(channel);
  await sleep(1000);
  dropSockets(listener.address);
  await call.ended;
  assert.match(String(call.outcome), /the manager at \S+ does not answer/);
  await check(channel);
}

async function dialTriesNewSockets(): Promise<void> {
  await using listener = await listen();
  run('nft', `add set ip cut ports { type inet_service; elements = { ${listener.port} }; }`);
  drop('dport @ports');
  using hasty = connect(listener.address).withTimeouts({ connectMs: 50 });
  await assert.rejects(check(hasty), isHostSilent);
  using channel = connect(listener.address);
  const checked = check(channel);
  await sleep(10);
  dropSockets(listener.address);
  run('nft', 'flush set ip cut ports');
  await checked;
}

async function dialFollowsNewRoute(): Promise<void> {
  const [host, early, late] = ['198.18.0.1', '198.18.0.2', '198.18.0.3'];
  for (const ip of [host, early, late]) run('ip', 'address', 'add', ip, 'dev', 'lo');
  const routeFrom = (source: string): string =>
    run('ip', ...`route replace table local local ${host} dev lo src ${source}`.split(' '));
  await using listener = await listen(host);
  routeFrom(early);
  run('nft', `add set ip cut unrouted { type inet_service; elements = { ${listener.port} }; }`);
  drop('dport @unrouted');
  const { rootPem } = identity;
  const target = { to: 'manager', address: listener.address, rootPem, identity } as const;
  const dialling = dial(target, new AbortController().signal);
  await sleep(10);
  assert.ok(run('ss', '-Htn', 'dst', listener.address).includes(early));
  routeFrom(late);
  run('nft', 'flush set ip cut unrouted');
  const socket = await dialling;
  assert.equal(socket.localAddress, late);
  socket.destroy();
}

async function agentDoesNotBackOff(): Promise<void> {
  await using dead = await ScriptedManager.start(cluster, 'm2');
  await using alive = await ScriptedManager.start(cluster, 'm3');
  drop(`dport ${portOf(dead.address)}`);
  const known = {
    managers: [dead.address, `127.0.0.2:${portOf(dead.address)}`],
    joinAddress: alive.address,
  };
  await using node = await NodeBench.start({ cluster, nodeId: 'n1', ...known });
  await alive.accept();
  // One delay may follow the second, longer attempt, if this process stalls until the session times out.
  assert.ok(node.delays.length < 2);
}

await Promise.all([
  raftReplacesItsConnection(),
  quietStreamIsProbed(),
  dialTriesNewSockets(),
  dialFollowsNewRoute(),
  agentDoesNotBackOff(),
]);
