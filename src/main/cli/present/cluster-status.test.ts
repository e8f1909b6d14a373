import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  type ManagerReport,
  type PeerReport,
  StatusResponse,
} from '../../../shared/wire/gen/operations.ts';
import { RaftMember } from '../../../shared/wire/gen/raft.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { statusJson, statusText } from './cluster-status.ts';
import { clusterStatus } from '../../../shared/client/nodes/cluster-status.ts';

const member = (n: number): RaftMember =>
  RaftMember.create({ raftId: BigInt(n), nodeId: `node${n}`, addr: `10.0.0.${n}:2377` });

const report = (n: number, rest: Init<ManagerReport> = {}): Init<ManagerReport> => ({
  ...member(n),
  clusterId: 'cluster1',
  hostname: `m${n}`,
  term: 4,
  leader: 1n,
  commitIndex: 90,
  appliedIndex: 90,
  firstIndex: 31,
  lastIndex: 91,
  snapshotIndex: 50,
  snapshotBytes: 2048,
  logBytes: 65_536,
  ...rest,
});

const peer = (n: number, rest?: Init<ManagerReport>): Init<PeerReport> => ({
  member: member(n),
  hostname: `m${n}`,
  manager: report(n, rest),
});

const missing = (n: number): Init<PeerReport> => ({
  member: member(n),
  hostname: `m${n}`,
  error: `10.0.0.${n}:2377 refused the connection`,
});

const FIREWALL =
  'If they are running, allow TCP port 2377 between the nodes in the firewalls of the hosts and the provider.';

const statusOf = (own: Init<ManagerReport>, ...peers: Init<PeerReport>[]) =>
  clusterStatus(StatusResponse.create({ manager: own, peers }));

test('the cluster status shows the leader, and how far each manager lags', () => {
  const status = statusOf(report(2), peer(1), peer(3, { lastIndex: 80, appliedIndex: 79 }));
  assert.deepEqual(
    status.members.map(({ name, leads, lag }) => [name, leads, lag]),
    [
      ['m1', true, 0],
      ['m2', false, 0],
      ['m3', false, 11],
    ],
  );
  assert.deepEqual([status.works, status.problem], [true, undefined]);
  assert.equal(
    statusText(status, undefined),
    `Cluster cluster1, term 4, led by m1 at 10.0.0.1:2377

MANAGER   ADDRESS         STATE      TERM   COMMIT   APPLIED   LAST   LAG   LOG      SNAPSHOT     PROBLEM
m1        10.0.0.1:2377   leader     4      90       90        91     0     64 KiB   50 (2 KiB)
m2        10.0.0.2:2377   follower   4      90       90        91     0     64 KiB   50 (2 KiB)
m3        10.0.0.3:2377   follower   4      90       79        80     11    64 KiB   50 (2 KiB)
`,
  );
});

test('a new manager that does not know the other members yet reports no election', () => {
  for (const leader of [0n, 1n])
    assert.match(
      statusOf(report(2, { leader, lastIndex: leader === 0n ? 0 : 1 })).problem ?? '',
      /has just joined/,
    );
});

const engine = (n: number): Init<PeerReport> => ({
  member: member(n),
  hostname: `m${n}`,
  engine: true,
});

test('Docker Engines that take part count, and one may lead', () => {
  const led = { leader: 4n };
  const others = [peer(2, led), peer(3, led), engine(4), engine(5), engine(6)];
  const mixed = statusOf(report(1, led), ...others);
  assert.deepEqual([mixed.works, mixed.problem, mixed.answering], [true, undefined, 6]);
  const text = statusText(mixed, undefined);
  assert.match(text, /led by m4 at 10\.0\.0\.4:2377/);
  assert.match(text, /^m4 +10\.0\.0\.4:2377 +leader, a Docker Engine +- /m);
  assert.match(text, /^m5 +10\.0\.0\.5:2377 +answers, a Docker Engine +- /m);

  const last = statusOf(report(1, { leader: 0n }), missing(2), missing(3), engine(4), missing(5));
  assert.match(last.problem ?? '', /^No quorum: 2 of 5 managers are reachable, and 3 are needed/);
  assert.doesNotMatch(last.problem ?? '', /Missing:.*m4/);
  const stale = statusOf(report(1, { term: 3, leader: 4n }), peer(2, { leader: 2n }), engine(4));
  assert.equal(stale.leader?.name, 'm2');
});

test('an unreachable manager is only a warning while a majority is reachable', () => {
  const { works, problem } = statusOf(report(1), peer(2), missing(3));
  assert.deepEqual(
    [works, problem],
    [true, `1 of 3 managers are unreachable; one more failure loses quorum. ${FIREWALL}`],
  );
  const five = statusOf(report(1), peer(2), peer(3), peer(4), missing(5));
  assert.equal(
    five.problem,
    `1 of 5 managers are unreachable; the cluster tolerates 1 more. ${FIREWALL}`,
  );
});

test('without a quorum, the cluster status names the unreachable managers and says what to do', () => {
  const alone = statusOf(report(1, { leader: 0n }), missing(2), missing(3));
  assert.equal(alone.works, false);
  assert.equal(
    alone.problem,
    `No quorum: 1 of 3 managers is reachable, and 2 are needed. Tasks keep running, but nothing can be changed. Tasks with automatic failover may be fenced; see "skein problems".
Unreachable: m2 (10.0.0.2:2377 refused the connection), m3 (10.0.0.3:2377 refused the connection).
${FIREWALL}
Otherwise, restart 1 of them. If they are permanently lost, restart this manager with --force-new-cluster: it becomes the only manager and keeps its cluster state.`,
  );
  const pair = statusOf(report(1, { leader: 0n }), missing(2));
  assert.match(pair.problem ?? '', /\nOtherwise, restart them\./);
  const json = statusJson(alone);
  assert.ok(typeof json === 'object' && json !== null && 'quorum' in json);
  assert.deepEqual([json['quorum'], json['leader'], json['needed']], [false, null, 2]);
});

test('managers that still have a leader are told to open the port, and not to restart', () => {
  const { works, problem = '' } = statusOf(report(2), missing(1), missing(3));
  assert.ok(!works && problem.endsWith(FIREWALL));
  assert.doesNotMatch(problem, /restart|force-new-cluster|nothing can be changed/i);
});

test('a leader is one that says so in the newest term', () => {
  const old = statusOf(report(1, { term: 3 }), peer(2, { leader: 3n }), peer(3, { leader: 3n }));
  assert.deepEqual([old.leader?.name, old.term], ['m3', 4]);
  const nobody = statusOf(report(2), peer(3), missing(1));
  assert.equal(nobody.works, false, 'what others say of one that does not answer is old');
  assert.match(nobody.problem ?? '', /^There is no leader: an election is in progress/);
});

test('a manager that is no member says so', () => {
  const joining = statusOf(report(4, { raftId: 0n, leader: 0n }));
  assert.match(joining.problem ?? '', /^This manager is not a member yet/);
  const removed = statusOf(report(1), peer(2, { removedMembers: [1n] }), peer(3));
  assert.match(removed.problem ?? '', /^This manager was removed/);
  const replaced = statusOf(report(1), peer(2), { member: member(3), manager: report(9) });
  assert.equal(replaced.members[2]?.error, '10.0.0.3:2377 now belongs to another manager');
});
