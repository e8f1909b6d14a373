/** Takes a node out of its cluster and Skein off its host. Each step can be repeated (RET2). */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { nodeName, skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { drainNode } from '../../../shared/client/operator.ts';
import { askForRole, untilRole } from '../../../shared/client/nodes/roles.ts';
import { isReady } from '../../../shared/model/states.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole, NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { asCommandError, CommandError } from '../command-error.ts';
import { progressOn } from '../rollout/progress.ts';
import type { Terminal } from '../terminal/terminal.ts';
import { drain } from '../volume/drain.ts';
import { VolumeWatch } from '../volume/follow.ts';
import { waitForServices } from '../rollout/wait.ts';
import { readOrdinary } from '../without-previews.ts';
import type { Locator } from './locate.ts';
import { retireRefusal, strandedData } from './retire-plan.ts';
import { deleteUfwRules } from './ufw-rules.ts';
import { holdAnonymousVolumes, leaveCluster, uninstall, volumesOnHost } from './uninstall.ts';

export type Retirement = {
  readonly node: Node;
  /** Undefined to leave the host as it is. */
  readonly host: { readonly address: SshAddress; readonly hasLeft: boolean } | undefined;
  readonly locator: Locator;
  readonly force: boolean;
  readonly deletesData: boolean;
  /** For each wait, except that for volumes to move. */
  readonly timeoutMs: number;
  readonly terminal: Terminal;
};

/** The replicated services with a task on the node, or with one that an earlier run's drain left without a node. */
async function displacedServices(cluster: Cluster, nodeId: string) {
  const [{ tasks }, { services }, ordinary] = await Promise.all([
    cluster.control.ListTasks({}),
    cluster.control.ListServices({}),
    readOrdinary(cluster),
  ]);
  const wasHere = new Set(tasks.flatMap((task) => (task.nodeId === nodeId ? task.serviceId : [])));
  const ids = new Set(
    tasks
      .filter(
        ({ desiredState, serviceId }) =>
          desiredState <= TaskState.RUNNING && wasHere.has(serviceId),
      )
      .filter((task) => task.nodeId === nodeId || task.status.state !== TaskState.RUNNING)
      .map(({ serviceId }) => serviceId),
  );
  return services
    .filter(ordinary.service)
    .filter(({ id, spec }) => ids.has(id) && spec.mode?.case === 'replicated')
    .map(({ id, spec }) => ({ id, name: spec.annotations.name, acceptsRollback: true }));
}

async function evacuate(
  cluster: Cluster,
  { node, force, timeoutMs, terminal }: Retirement,
): Promise<void> {
  const services = await displacedServices(cluster, node.id);
  if (node.status.state === NodeStatusState.DOWN) await drainNode(cluster, node.id);
  else {
    const options = { nodeId: node.id, name: nodeName(node), timeoutMs: 0, quiet: false };
    await drain(cluster, terminal, {
      ...options,
      leaveVolumes: false,
      detach: false,
      yes: force,
      force,
    });
  }
  if (force) return;
  const stranded = await strandedData(cluster, node, false);
  if (stranded.length > 0) throw retireRefusal(node, ...stranded);
  await waitForServices(cluster, services, { timeoutMs, progress: progressOn(terminal, false) });
}

/** Returns the volumes that were on the host. @param cluster connected to another node */
export async function retire(cluster: Cluster, retirement: Retirement): Promise<readonly string[]> {
  const { node, host, locator, deletesData, timeoutMs, terminal } = retirement;
  const name = nodeName(node);
  const report = (line: string): void => terminal.err(`${line}\n`);
  const others = (await cluster.control.ListNodes({})).nodes.filter(({ id }) => id !== node.id);
  if (host !== undefined && !deletesData) await holdAnonymousVolumes(host.address, node.id);
  report(`${name}: draining`);
  await evacuate(cluster, retirement).catch((error: unknown) => {
    const known = asCommandError(error);
    if (known === undefined) throw error;
    const undo = skeinCommand('node', 'update', '--availability', 'active', name);
    const advice = `Node ${name} is still in the cluster. Correct the cause and run the command again, add --force, or undo the drain with "${undo}"`;
    throw new CommandError([...known.lines, advice], known.exitCode);
  });
  // The old managers of a restored cluster are down and outside raft, and the leader refuses to demote them.
  const isJoining = isReady(node) && node.spec.desiredRole === NodeRole.MANAGER;
  if (node.managerStatus !== undefined || isJoining) {
    report(`${name}: demoting`);
    const subject = { reference: name, node, role: NodeRole.WORKER, isOwn: false };
    await askForRole(cluster.control, subject, report);
    await untilRole(cluster, subject, { timeoutMs, signal: new AbortController().signal }, report);
  }
  let volumes: readonly string[] = [];
  if (host !== undefined) {
    report(`${name}: leaving the cluster and uninstalling Skein`);
    if (!host.hasLeft) await leaveCluster(host.address);
    volumes = await volumesOnHost(host.address);
    await uninstall(host.address, deletesData ? volumes : undefined);
  }
  // The record goes last, so that another run can still find the node. The leader may be changing.
  await new VolumeWatch(cluster, terminal, { timeoutMs, quiet: true }).until(async () => {
    await unless(Code.NOT_FOUND, cluster.control.RemoveNode({ nodeId: node.id, force: true }));
    return true;
  });
  // Only now: a node that still runs must be able to learn of its removal.
  await deleteUfwRules({ node, address: host?.address, others, locator, report });
  return volumes;
}
