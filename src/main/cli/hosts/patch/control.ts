/** What `cluster patch` asks of the cluster. Every change is safe to repeat. */
import type { Cluster } from '../../../../shared/client/cluster.ts';
import { readReports } from '../../../../shared/client/data-notes.ts';
import { activateNode, pauseNode } from '../../../../shared/client/operator.ts';
import { moveTasks, planRebalance } from '../../../../shared/client/rebalance.ts';
import { startsFirst } from '../../../../shared/model/services/routed-updates.ts';
import { Code, hasCode } from '../../../../shared/rpc/errors.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { combined, CommandError } from '../../command-error.ts';
import { drainRecords } from '../../dns/wait.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { VolumeWatch } from '../../volume/follow.ts';
import { CALL } from '../readiness.ts';
import { readState, type State } from './state.ts';

export type Control = {
  readonly clock: Cluster['clock'];
  read(): Promise<State>;
  /** @throws CommandError if the leader refuses it */
  beginMove(volumeId: string, nodeId: string): Promise<void>;
  /** Waits until the node is out of the managed DNS records, and of the resolvers' caches. */
  withdraw(nodeId: string): Promise<void>;
  /** Leaves the volumes on the node. */
  beginDrain(nodeId: string): Promise<void>;
  endDrain(nodeId: string, availability: NodeSpecAvailability): Promise<void>;
  /** Names the services that start first, because a leader of version 0.7 would also move the others (PAT8). */
  rebalance(): Promise<void>;
};

async function withdraw(cluster: Cluster, terminal: Terminal, nodeId: string, timeoutMs: number) {
  const watch = new VolumeWatch(cluster, terminal, { timeoutMs, quiet: false });
  // A node that is not drained yet stays out of the records only while the request is repeated.
  const until = (check: () => Promise<boolean>): Promise<void> =>
    watch.until(async () => {
      await cluster.dns.WithdrawNode({ nodeId }, CALL);
      return check();
    });
  const failures = await drainRecords(cluster, nodeId, { terminal, quiet: false }, { until });
  if (failures.length > 0) throw combined(failures);
}

async function rebalance(cluster: Cluster, terminal: Terminal, timeoutMs: number): Promise<void> {
  const { services } = await cluster.control.ListServices({}, CALL);
  const reports = await readReports(cluster);
  const serviceIds = services.flatMap(({ id, spec }) =>
    startsFirst(spec, reports(spec)) ? id : [],
  );
  if (serviceIds.length === 0) return;
  const { moves } = await planRebalance(cluster, { serviceIds });
  if (moves.length === 0) return;
  terminal.err(`Rebalancing ${[...new Set(moves.map(({ service }) => service))].join(', ')}\n`);
  const failures: CommandError[] = [];
  for await (const event of moveTasks(cluster, moves, { timeoutMs })) {
    if (event.type !== 'failed') continue;
    const { service, toNode } = event.move;
    failures.push(
      new CommandError(`cannot move a task of ${service} to ${toNode}: ${event.cause}`),
    );
  }
  if (failures.length > 0) throw combined(failures);
}

export const controlOf = (cluster: Cluster, terminal: Terminal, timeoutMs: number): Control => ({
  clock: cluster.clock,
  read: () => readState(cluster),
  beginMove: async (id, nodeId) => {
    try {
      await cluster.volumes.Move({ id, nodeId }, CALL);
    } catch (error) {
      throw hasCode(error, Code.FAILED_PRECONDITION) ? new CommandError(error.message) : error;
    }
  },
  withdraw: (nodeId) => withdraw(cluster, terminal, nodeId, timeoutMs),
  beginDrain: async (nodeId) => {
    await cluster.volumes.Drain({ nodeId, leaveVolumes: true }, CALL);
  },
  endDrain: async (nodeId, availability) => {
    await (availability === NodeSpecAvailability.PAUSE ? pauseNode : activateNode)(cluster, nodeId);
  },
  rebalance: () => rebalance(cluster, terminal, timeoutMs),
});
