/** The leader and the quorum, from the reports of one manager and its peers. */
import type { ManagerReport, PeerReport, StatusResponse } from '../../wire/gen/operations.ts';
import { byAlphabet } from '../../kit/alphabet.ts';

/** A member of the group, with what is known of it. */
export type MemberRow = {
  readonly raftId: bigint;
  readonly nodeId: string;
  readonly name: string;
  readonly address: string;
  /** Absent when it did not answer, and of a Docker Engine, which cannot tell. */
  readonly report: ManagerReport | undefined;
  /** Whether it takes part in the group. */
  readonly answers: boolean;
  /** Why it did not answer. */
  readonly error: string;
  readonly leads: boolean;
  /** Entries of the leader's log that it lacks. */
  readonly lag: number | undefined;
};

export type ClusterStatus = {
  readonly clusterId: string;
  /** The newest term that anybody knows. */
  readonly term: number;
  readonly members: readonly MemberRow[];
  readonly leader: MemberRow | undefined;
  /** Members that must answer for anything to be decided. */
  readonly needed: number;
  readonly answering: number;
  /** What is wrong and what to do. */
  readonly problem: string | undefined;
  /** Whether anything can be decided. */
  readonly works: boolean;
};

const SHORT_ID = 12;
const nameOf = (hostname: string, nodeId: string): string =>
  hostname === '' ? nodeId.slice(0, SHORT_ID) : hostname;

type Known = Omit<MemberRow, 'leads' | 'lag'>;

function ownRow(own: ManagerReport): Known {
  const { raftId, nodeId, hostname, addr } = own;
  const name = nameOf(hostname, nodeId);
  return { raftId, nodeId, name, address: addr, report: own, answers: true, error: '' };
}

function peerRow({ member, manager, error, hostname, engine }: PeerReport): Known {
  const { raftId, nodeId, addr } = member;
  const known = { raftId, nodeId, name: nameOf(hostname, nodeId), address: addr };
  if (manager === undefined || manager.raftId === raftId) {
    return { ...known, report: manager, answers: engine || manager !== undefined, error };
  }
  const other = manager.raftId === 0n ? 'a joining manager' : 'another manager';
  return { ...known, report: undefined, answers: false, error: `${addr} now belongs to ${other}` };
}

/** Who says so itself, in the newest term. An engine says nothing: there the word of others counts. */
function leaderOf(rows: readonly Known[]): Known | undefined {
  const engines = new Set(rows.flatMap((row) => (isEngine(row) ? [row.raftId] : [])));
  const claim = rows
    .flatMap(({ report }) => report ?? [])
    .filter(({ raftId, leader }) => leader !== 0n && (leader === raftId || engines.has(leader)))
    .reduce<ManagerReport | undefined>(
      (best, next) => (best === undefined || next.term > best.term ? next : best),
      undefined,
    );
  return claim && rows.find(({ raftId }) => raftId === claim.leader);
}

/** An engine does not tell how far it is: there the leader's word counts. */
function lagOf({ raftId, report }: Known, leader: ManagerReport | undefined): number | undefined {
  const last =
    report?.lastIndex ?? leader?.followers.find((log) => log.raftId === raftId)?.matchIndex;
  if (leader === undefined || last === undefined) return undefined;
  return Math.max(0, leader.lastIndex - last);
}

export const isEngine = ({ answers, report }: Known): boolean => answers && report === undefined;

export function clusterStatus({ manager: own, peers }: StatusResponse): ClusterStatus {
  const known = own.raftId === 0n ? peers.map(peerRow) : [ownRow(own), ...peers.map(peerRow)];
  const leading = leaderOf(known);
  const members = known
    .map((row) => ({
      ...row,
      leads: leading !== undefined && row.raftId === leading.raftId,
      lag: lagOf(row, leading?.report),
    }))
    .toSorted((a, b) => byAlphabet(a.name, b.name) || byAlphabet(a.address, b.address));
  const status = {
    clusterId: own.clusterId,
    term: Math.max(own.term, ...known.map(({ report }) => report?.term ?? 0)),
    members,
    leader: members.find(({ leads }) => leads),
    needed: Math.floor(members.length / 2) + 1,
    answering: members.filter(({ answers }) => answers).length,
  };
  const stopped = whyStopped(status, own);
  return { ...status, works: stopped === undefined, problem: stopped ?? warning(status) };
}

type Counted = Pick<ClusterStatus, 'members' | 'leader' | 'needed' | 'answering'>;

/** Why nothing can be decided, or not by this manager. */
function whyStopped(status: Counted, own: ManagerReport): string | undefined {
  const { members, leader, needed, answering } = status;
  if (own.raftId === 0n) {
    return 'This manager is not a member yet: it is waiting for the other managers to add it.';
  }
  if (members.some(({ report }) => report?.removedMembers.includes(own.raftId))) {
    return 'This manager was removed from the cluster and can no longer make changes.';
  }
  if (answering < needed) return lostQuorum(status, own);
  if (leader !== undefined) return undefined;
  const hasUnknownLeader =
    own.leader !== 0n && !members.some(({ raftId }) => raftId === own.leader);
  if (hasUnknownLeader || own.lastIndex === 0)
    return "This manager has just joined, and is still copying the cluster's state. Try again in a few seconds.";
  return 'There is no leader: an election is in progress. Try again in a few seconds.';
}

function firewallAdvice(members: readonly MemberRow[]): string {
  const missing = members.filter(({ answers }) => !answers);
  const ports = new Set(missing.map(({ address }) => address.split(':').at(-1)));
  return `If they are running, allow TCP port ${[...ports].join(', ')} between the nodes in the firewalls of the hosts and the provider.`;
}

function warning({ members, needed, answering }: Counted): string | undefined {
  if (answering === members.length) return undefined;
  const more =
    answering === needed
      ? 'one more failure loses quorum'
      : `the cluster tolerates ${answering - needed} more`;
  return `${members.length - answering} of ${members.length} managers are unreachable; ${more}. ${firewallAdvice(members)}`;
}

function lostQuorum({ members, needed, answering }: Counted, own: ManagerReport): string {
  const missing = members.filter(({ answers }) => !answers);
  const short = needed - answering;
  const who = short === missing.length ? 'them' : `${short} of them`;
  // A leader steps down within seconds unless a majority answers it.
  const isLed = own.leader !== 0n;
  const effect = isLed
    ? 'There is still a leader. If that lasts, a firewall blocks only new connections, and the next election will fail.'
    : 'Tasks keep running, but nothing can be changed. Tasks with automatic failover may be fenced; see "skein problems".';
  const recovery =
    `Otherwise, restart ${who}. If they are permanently lost, restart this manager with ` +
    '--force-new-cluster: it becomes the only manager and keeps its cluster state.';
  return [
    `No quorum: ${answering} of ${members.length} managers ` +
      `${answering === 1 ? 'is' : 'are'} reachable, and ${needed} are needed. ${effect}`,
    `Unreachable: ${missing.map(({ name, error }) => `${name} (${error})`).join(', ')}.`,
    firewallAdvice(members),
    ...(isLed ? [] : [recovery]),
  ].join('\n');
}

export function memberState(row: MemberRow): string {
  const { report, leads, answers } = row;
  if (!answers) return 'unreachable';
  if (report === undefined) return `${leads ? 'leader' : 'answers'}, a Docker Engine`;
  if (leads) return 'leader';
  return report.leader === 0n ? 'without leader' : 'follower';
}
