/** What `cluster patch` asks of the cluster. Every change is safe to repeat. */
import type { Cluster } from '../../../../shared/client/cluster.ts';
import { activateNode, pauseNode } from '../../../../shared/client/operator.ts';
import { moveTasks, planRebalance } from '../../../../shared/client/rebalance.ts';
import { LABELS } from '../../../../shared/model/labels/table.ts';
import { PATCH_STOPPED } from '../../../../shared/model/nodes/patching.ts';
import { Code, hasCode, retryingConflicts, unless } from '../../../../shared/rpc/errors.ts';
import type { CallOptions } from '../../../../shared/rpc/service.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { combined, CommandError } from '../../command-error.ts';
import { drainRecords } from '../../dns/wait.ts';
import type { Terminal } from '../../terminal/terminal.ts';
import { VolumeWatch } from '../../volume/follow.ts';
import { CALL } from '../readiness.ts';
import { readState, type State } from './state.ts';
import { isTransient } from './waits.ts';

/** A third of the silence after which the managers report an unfinished patch. */
const RENEW_MS = 20_000;
const MARK = LABELS.patching.key;

/** Renews a node's label until it is disposed of. */
export type Mark = Disposable & {
  /** Also tells the managers that the run has stopped, unless another run has written the label. */
  stop(timeoutMs: number): Promise<void>;
};

export type Control = {
  readonly clock: Cluster['clock'];
  read(): Promise<State>;
  /** @throws CommandError if the leader refuses it */
  beginMove(volumeId: string, nodeId: string): Promise<void>;
  /** False if the move has ended, or the volume's home has already changed. */
  cancelMove(volumeId: string): Promise<boolean>;
  /** Labels the node as being patched (PAT13). */
  mark(nodeId: string): Promise<Mark>;
  unmark(nodeId: string): Promise<void>;
  /** Waits until the node is out of the managed DNS records, and of the resolvers' caches. */
  withdraw(nodeId: string): Promise<void>;
  /** Leaves the volumes on the node, and the tasks that are reached at its address. */
  beginDrain(nodeId: string): Promise<void>;
  endDrain(nodeId: string, availability: NodeSpecAvailability): Promise<void>;
  /** The leader moves only the services that start first (PAT8). */
  rebalance(): Promise<void>;
};

/** @param change gets the label's value; undefined stands for no label */
const changeMark = (
  { control }: Cluster,
  nodeId: string,
  change: (value: string | undefined) => string | undefined,
  call: CallOptions = CALL,
): Promise<void> =>
  retryingConflicts(async () => {
    const { node } = (await unless(Code.NOT_FOUND, control.GetNode({ nodeId }, call))) ?? {};
    if (node === undefined) return;
    const { annotations } = node.spec;
    const { [MARK]: old, ...others } = annotations.labels;
    const value = change(old);
    if (value === old) return;
    const labels = value === undefined ? others : { ...others, [MARK]: value };
    const spec = { ...node.spec, annotations: { ...annotations, labels } };
    await control.UpdateNode({ nodeId, nodeVersion: node.meta.version, spec }, call);
  });

async function mark(cluster: Cluster, nodeId: string): Promise<Mark> {
  const { clock } = cluster;
  const written = new Set<string | undefined>();
  const now = (): string => {
    const value = new Date(clock.nowMs()).toISOString();
    written.add(value);
    return value;
  };
  await changeMark(cluster, nodeId, now);
  const stop = new AbortController();
  const renew = async (): Promise<void> => {
    while (!stop.signal.aborted) {
      try {
        await clock.sleep(RENEW_MS, stop.signal);
        // A run that has taken over may have finished the server.
        await changeMark(cluster, nodeId, (value) =>
          stop.signal.aborted ? value : value && now(),
        );
      } catch (error) {
        // The managers may be rebooting.
        if (!stop.signal.aborted && !isTransient(error)) throw error;
      }
    }
  };
  void renew();
  const stopped = (value?: string) => (written.has(value) ? PATCH_STOPPED : value);
  return {
    [Symbol.dispose]: () => stop.abort(),
    stop: (timeoutMs) => {
      stop.abort();
      return changeMark(cluster, nodeId, stopped, { timeoutMs });
    },
  };
}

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
  const { moves } = await planRebalance(cluster);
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
  cancelMove: async (id) =>
    (await unless(Code.FAILED_PRECONDITION, cluster.volumes.Cancel({ id }, CALL))) !== undefined,
  mark: (nodeId) => mark(cluster, nodeId),
  unmark: (nodeId) => changeMark(cluster, nodeId, () => undefined),
  withdraw: (nodeId) => withdraw(cluster, terminal, nodeId, timeoutMs),
  beginDrain: async (nodeId) => {
    await cluster.volumes.Drain({ nodeId, leaveVolumes: true, keepAddresses: true }, CALL);
  },
  endDrain: async (nodeId, availability) => {
    await (availability === NodeSpecAvailability.PAUSE ? pauseNode : activateNode)(cluster, nodeId);
  },
  rebalance: () => rebalance(cluster, terminal, timeoutMs),
});
