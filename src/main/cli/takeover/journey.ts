/** What a takeover and its reversal share: listing a cluster's managers, and changing their roles. */
import { setTimeout as sleep } from 'node:timers/promises';
import { asFormerManager, isFormerManager } from '../../../shared/model/nodes/engine-managers.ts';
import { isEngineNode } from '../../../shared/model/nodes/engines.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { ClusterSpec } from '../../../shared/wire/gen/specs.ts';
import { type NodeRole, NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { RpcError, retryingConflicts } from '../../../shared/rpc/errors.ts';
import { askForRole, untilRole, type Wait } from '../../../shared/client/nodes/roles.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { lagging } from './core/in-step.ts';

const POLL_MS = 300;
const CALL = { timeoutMs: 5000 } as const;
/** Waits shorter than this are not reported. */
const QUIET_MS = 2000;

export const nameOf = ({ id, description }: Node): string => description?.hostname || id;
const leads = ({ managerStatus }: Node): boolean => managerStatus?.leader === true;

export type JourneyOptions = {
  /** Connected to a Skein manager, which remains a manager throughout the takeover. */
  readonly cluster: Cluster;
  readonly wait: Wait;
  /** Receives a progress line for each step. */
  readonly report: (line: string) => void;
};

export class Journey {
  readonly cluster: Cluster;
  readonly report: (line: string) => void;
  readonly wait: Wait;

  constructor({ cluster, wait, report }: JourneyOptions) {
    this.cluster = cluster;
    this.report = report;
    this.wait = wait;
  }

  /** The node of the manager that answers. */
  async ownNodeId(): Promise<string> {
    return (await this.cluster.operations.Status({}, CALL)).manager.nodeId;
  }

  async nodes(): Promise<readonly Node[]> {
    return (await this.cluster.control.ListNodes({}, CALL)).nodes;
  }

  /** The managers of one kind, with the leader last, so that leadership changes only once. */
  async managers(make: 'engine' | 'skein'): Promise<readonly Node[]> {
    const nodes = await this.nodes();
    return nodes
      .filter((node) => node.managerStatus && isEngineNode(node) === (make === 'engine'))
      .toSorted((a, b) => Number(leads(a)) - Number(leads(b)));
  }

  async changeSpec(change: (spec: ClusterSpec) => ClusterSpec): Promise<void> {
    const { control } = this.cluster;
    await retryingConflicts(async () => {
      const { id, spec, meta } = await theCluster(control);
      await control.UpdateCluster(
        { clusterId: id, clusterVersion: meta.version, spec: change(spec) },
        CALL,
      );
    });
  }

  /** Sets or removes the label by which a node counts as a manager in constraints. */
  async markFormerManager(nodeId: string, isFormer: boolean): Promise<void> {
    const { control } = this.cluster;
    await retryingConflicts(async () => {
      const { node } = await control.GetNode({ nodeId }, CALL);
      if (node === undefined || isFormerManager(node.spec) === isFormer) return;
      const spec = asFormerManager(node.spec, isFormer);
      await control.UpdateNode({ nodeId, nodeVersion: node.meta.version, spec }, CALL);
    });
  }

  /** Resolves when a Skein manager leads and the nodes that were ready have reconnected. */
  async untilSkeinLeads(): Promise<void> {
    const isLeading = async (): Promise<boolean> => (await this.managers('skein')).some(leads);
    if (await isLeading()) return;
    const ready = await this.#readyNodes();
    await this.untilInStep();
    await this.until(async () => {
      if (await isLeading()) return undefined;
      await this.cluster.operations.AskToLead({}, CALL);
      return 'a Docker Engine is still the leader';
    });
    await this.untilInStep();
    await this.#untilReady(ready);
  }

  /** Changes a node's role. Resolves when all managers have caught up and the ready nodes have reconnected. */
  async give(node: Node, role: NodeRole): Promise<void> {
    const { control } = this.cluster;
    const subject = { reference: nameOf(node), node, role, isOwn: false };
    const ready = await this.#readyNodes();
    await this.untilInStep();
    await askForRole(control, subject, this.report);
    await untilRole(this.cluster, subject, this.wait, this.report);
    await this.untilInStep();
    await this.#untilReady(ready);
  }

  /** Resolves when all managers have applied everything committed so far. */
  async untilInStep(): Promise<void> {
    // Fixed at the first answer: under constant writes, a slower manager never has the latest entry.
    let wanted: number | undefined;
    await this.until(async () => {
      await theCluster(this.cluster.control); // a linearizable read, so this manager has caught up
      const status = await this.cluster.operations.Status({ withPeers: true }, CALL);
      const behind = lagging(status, (wanted ??= status.manager.appliedIndex));
      const names = behind.map(({ hostname, member }) => hostname || member.addr);
      return names.length === 0
        ? undefined
        : `managers have not caught up with the raft log: ${names.join(', ')}`;
    });
  }

  /**
   * Polls until `missing` returns undefined, and retries if the manager is unreachable.
   * @throws CommandError on timeout
   */
  async until(missing: () => Promise<string | undefined>): Promise<void> {
    const { timeoutMs, signal } = this.wait;
    const beganMs = realEnv.nowMs();
    let reported = '';
    for (;;) {
      const why = await missing().catch((error: unknown) => {
        if (error instanceof RpcError) return `the manager is not responding (${error.goText})`;
        throw error;
      });
      if (why === undefined) return;
      const waitedMs = realEnv.nowMs() - beganMs;
      if (timeoutMs > 0 && waitedMs >= timeoutMs) {
        throw new CommandError(`timed out: ${why}`, ExitCode.TIMEOUT);
      }
      if (waitedMs > QUIET_MS && why !== reported) this.report(`waiting: ${(reported = why)}`);
      await sleep(POLL_MS, undefined, { signal });
    }
  }

  async #readyNodes(): Promise<ReadonlySet<string>> {
    const nodes = await this.nodes();
    return new Set(
      nodes.filter(({ status }) => status.state === NodeStatusState.READY).map(({ id }) => id),
    );
  }

  /** Waits for nodes that lost their manager to reconnect, which proves that they can reach the new ones. */
  async #untilReady(before: ReadonlySet<string>): Promise<void> {
    await this.until(async () => {
      const away = (await this.nodes()).filter(
        ({ id, status }) => before.has(id) && status.state !== NodeStatusState.READY,
      );
      if (away.length === 0) return undefined;
      return `nodes have not reconnected to a manager yet: ${away.map(nameOf).join(', ')}`;
    });
  }
}
