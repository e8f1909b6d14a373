/** Finds out what the file's servers are, and which cluster they form. Changes nothing on them. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type ClusterStatus,
  clusterStatus,
  type MemberRow,
} from '../../../shared/client/nodes/cluster-status.ts';
import { rootCommand, type SshAddress } from '../../cluster/ssh/address.ts';
import type { Remote } from '../../cluster/ssh/dialer.ts';
import { sshFailure } from '../../cluster/ssh/failures.ts';
import { logIn } from '../../cluster/ssh/login.ts';
import { realEnv } from '../../env.ts';
import { asCommandError, CommandError } from '../command-error.ts';
import { withRemote } from '../connection.ts';
import { batched } from '../setup/batched-shell.ts';
import { type Facts, type Identity, inspectBootedHost, inspectHost } from '../setup/facts.ts';
import { type Host, inspectNetwork } from '../setup/host-network.ts';
import { reasonOf } from '../setup/host-setup.ts';
import { listed } from '../setup/node-addresses.ts';
import { unitName } from '../setup/units.ts';
import type { ClusterFile, Server } from './file.ts';

const ELECTION_MS = 20_000;
const POLL_MS = 500;

export type Reachable = Server & { readonly facts: Facts; readonly host: Host };
export type Member = Reachable & { readonly identity: Identity };
type Unreachable = Server & { readonly why: string };

export type Survey = {
  /** They have a node's certificate. */
  readonly members: readonly Member[];
  readonly blank: readonly Reachable[];
  readonly unreachable: readonly Unreachable[];
};

async function inspect(
  server: Server,
  err?: (text: string) => void,
): Promise<Reachable | Unreachable> {
  try {
    const { address } = server;
    const facts =
      err === undefined
        ? await inspectHost(address)
        : await inspectBootedHost(address, (line) => err(`${address.host}: ${line}\n`));
    const host = await inspectNetwork(address);
    return { ...server, facts, host: { ...host, shell: batched(host.shell, host.name) } };
  } catch (error) {
    const known = asCommandError(error);
    if (known === undefined) throw error;
    return { ...server, why: known.lines.join(' ') };
  }
}

/**
 * @param err given for a command's first survey, which waits for cloud-init
 * @throws CommandError for servers of several clusters, or two with one certificate (CFL3)
 */
export async function surveyServers(
  { servers }: ClusterFile,
  err?: (text: string) => void,
): Promise<Survey> {
  const pending: Promise<Reachable | Unreachable>[] = [];
  for (const server of servers) {
    // One login at a time, because ssh may prompt.
    const { failure } = await logIn(server.address);
    const why = failure && (sshFailure(server.address, failure) ?? failure.stderr);
    pending.push(why === undefined ? inspect(server, err) : Promise.resolve({ ...server, why }));
  }
  const found = await Promise.all(pending);
  const reachable = found.filter((each) => 'facts' in each);
  const members = reachable.flatMap((each) => {
    const { identity } = each.facts;
    return identity === undefined ? [] : { ...each, identity };
  });
  if (new Set(members.map(({ identity }) => identity.clusterId)).size > 1) {
    throw listed(
      'the servers belong to different clusters:',
      members.map(({ address, identity }) => `${address.text}: ${identity.clusterId}`),
      'Correct the addresses, or run "skein leave" on a server that should change its cluster',
    );
  }
  for (const [nodeId, same] of Map.groupBy(members, ({ identity }) => identity.nodeId)) {
    if (same.length === 1) continue;
    throw new CommandError(
      `${same.map(({ address }) => address.text).join(' and ')} are both node ${nodeId}: they are one server, or copies of one disk. List only the original`,
    );
  }
  return {
    members,
    blank: reachable.filter(({ facts }) => facts.identity === undefined),
    unreachable: found.filter((each) => 'why' in each),
  };
}

export const unreachableLines = ({ unreachable }: Survey): readonly string[] =>
  unreachable.map(({ address, why }) => `${address.host}: ${why}`);

/** Returns the reason if the manager does not answer. */
async function statusOf({ address, facts }: Member): Promise<ClusterStatus | string> {
  if (!facts.hasDaemon) {
    const start = `systemctl start ${unitName(facts.enabledUnits[0] ?? 'manager')}`;
    return `Skein is not running; run "${rootCommand(address, start)}"`;
  }
  return withRemote({ addresses: [address] }, async ({ operations }) =>
    clusterStatus(await operations.Status({ withPeers: true })),
  ).catch(reasonOf);
}

type Repair = (raftMembers: readonly MemberRow[]) => Promise<void>;

/** If none works, it calls `repair` once, and waits for one that is starting, or for an election. */
async function askManagers(
  { members }: Survey,
  repair: Repair,
): Promise<readonly (readonly [Member, ClusterStatus | string])[]> {
  const managers = members.filter(({ identity }) => identity.role === 'manager');
  const isRunning = managers.some(({ facts }) => facts.hasDaemon);
  let hasRepaired = false;
  let endMs = realEnv.nowMs() + ELECTION_MS;
  for (;;) {
    const answers = await Promise.all(
      managers.map(async (each) => [each, await statusOf(each)] as const),
    );
    const statuses = answers.flatMap(([, status]) => (typeof status === 'string' ? [] : status));
    if (statuses.some(({ works }) => works) || !isRunning) return answers;
    if (!hasRepaired && statuses.length > 0) {
      await repair(statuses.flatMap((status) => status.members));
      hasRepaired = true;
      endMs = realEnv.nowMs() + ELECTION_MS;
    }
    if (realEnv.nowMs() >= endMs) return answers;
    await sleep(POLL_MS);
  }
}

export type Found = Remote & {
  /** The node IDs of all managers, including those that are down. */
  readonly managerIds: readonly string[];
};

/** The file's servers decide which cluster is meant. @throws CommandError */
export async function findCluster(survey: Survey, repair: Repair): Promise<Found> {
  const clusterId = survey.members[0]?.identity.clusterId;
  const answers = await askManagers(survey, repair);
  const causes = [...unreachableLines(survey)];
  const addresses: SshAddress[] = [];
  let managerIds: readonly string[] = [];
  for (const [{ address }, status] of answers) {
    if (typeof status === 'string' || !status.works) {
      const cause = typeof status === 'string' ? status : (status.problem ?? '');
      causes.push(`${address.host}: ${cause.replaceAll('\n', ' ')}`);
      continue;
    }
    const ids = status.members.map(({ nodeId }) => nodeId);
    // A restored cluster has the ID of its original.
    if (addresses.length > 0 && !ids.some((id) => managerIds.includes(id))) {
      throw new CommandError(
        `${addresses[0]?.text} and ${address.text} manage two copies of one cluster, such as a restored one and its original; list the servers of only one`,
      );
    }
    addresses.push(address);
    managerIds = ids;
  }
  if (addresses.length > 0) return { addresses, clusterId, managerIds };
  throw listed(
    'no server in the file is a working manager of the cluster',
    causes,
    'List a running manager. If the managers are lost, see docs/data/cluster-backup.md',
  );
}
