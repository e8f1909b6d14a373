/** Formats the status of a manager and its peers for `skein cluster status`. */
import type { ManagerReport } from '../../../shared/wire/gen/operations.ts';
import type { Json } from '../../../shared/spec/message-json.ts';
import { type Column, tableOf } from './table.ts';
import {
  type MemberRow,
  type ClusterStatus,
  isEngine,
  memberState,
} from '../../../shared/client/nodes/cluster-status.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';

const count = (value: number | undefined): string => (value === undefined ? '-' : String(value));

const columns: readonly Column<MemberRow>[] = [
  { title: 'manager', cell: ({ name }) => name },
  { title: 'address', cell: ({ address }) => address },
  { title: 'state', cell: memberState },
  { title: 'term', cell: ({ report }) => count(report?.term) },
  { title: 'commit', cell: ({ report }) => count(report?.commitIndex) },
  { title: 'applied', cell: ({ report }) => count(report?.appliedIndex) },
  { title: 'last', cell: ({ report }) => count(report?.lastIndex) },
  { title: 'lag', cell: ({ lag }) => count(lag) },
  { title: 'log', cell: ({ report }) => (report ? sizeText(report.logBytes, 'spaced') : '-') },
  { title: 'snapshot', cell: ({ report }) => snapshotText(report) },
  { title: 'problem', wraps: 'below', cell: ({ error }) => error },
];

function snapshotText(report: ManagerReport | undefined): string {
  if (report === undefined) return '-';
  const { snapshotIndex, snapshotBytes } = report;
  return snapshotIndex === 0 ? 'none' : `${snapshotIndex} (${sizeText(snapshotBytes, 'spaced')})`;
}

/** The human-readable status, without the problems. `width` is the terminal's, if there is one. */
export function statusText(status: ClusterStatus, width: number | undefined): string {
  const { clusterId, term, leader, members } = status;
  const led = leader === undefined ? 'no leader' : `led by ${leader.name} at ${leader.address}`;
  return `Cluster ${clusterId}, term ${term}, ${led}\n\n${tableOf(members, columns, width)}`;
}

const hex = (raftId: bigint): string => raftId.toString(16);

function memberJson(row: MemberRow): Json {
  const { raftId, nodeId, name, address, report, answers, error, leads, lag } = row;
  return {
    id: nodeId,
    raftId: hex(raftId),
    hostname: name,
    address,
    leader: leads,
    reachable: answers,
    engine: isEngine(row),
    problem: error === '' ? null : error,
    term: report?.term ?? null,
    commitIndex: report?.commitIndex ?? null,
    appliedIndex: report?.appliedIndex ?? null,
    firstIndex: report?.firstIndex ?? null,
    lastIndex: report?.lastIndex ?? null,
    lag: lag ?? null,
    logBytes: report?.logBytes ?? null,
    snapshotIndex: report?.snapshotIndex ?? null,
    snapshotBytes: report?.snapshotBytes ?? null,
  };
}

export function statusJson(status: ClusterStatus): Json {
  const { clusterId, term, leader, needed, answering, members, problem } = status;
  return {
    clusterId,
    term,
    leader: leader === undefined ? null : { id: leader.nodeId, address: leader.address },
    quorum: answering >= needed,
    needed,
    answering,
    problem: problem ?? null,
    members: members.map(memberJson),
  };
}

/** Empty for any other number of managers. */
export const twoManagersWarning = (managers: number): string =>
  managers === 2 ? 'Warning: a cluster of two managers stops if either fails; add a third\n' : '';
