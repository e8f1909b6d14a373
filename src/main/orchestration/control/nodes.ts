/** Nodes: get, list, update, remove (CTL20 to CTL26). They are created by joining. */
import { DISK_RECORDS, diskRecordId } from '../../cluster/store/disk-records.ts';
import { X509Certificate } from 'node:crypto';
import { labelsProblems } from '../../../shared/model/checks/name-checks.ts';
import { allowsEngineManagers, HOW_TO_ALLOW } from '../../../shared/model/nodes/engine-managers.ts';
import { FACTS, hasFact } from '../../../shared/model/nodes/facts.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import {
  RemoveNodeResponse,
  type GetNodeRequest,
  type ListNodesRequest,
  type RemoveNodeRequest,
  type UpdateNodeRequest,
} from '../../../shared/wire/gen/control.ts';
import type { Cluster, Node } from '../../../shared/wire/gen/objects.ts';
import {
  type BlacklistedCertificate,
  NodeRole,
  NodeStatusState,
  TaskState,
  TaskStatus,
} from '../../../shared/wire/gen/types.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { Handlers } from '../../cluster/rpc/service.ts';
import { asLogged, isAwaited, writeAwaited } from '../../cluster/store/awaited-nodes.ts';
import { StoreError, type Transaction } from '../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { handOverRecords, heldBy, heldText } from '../../workloads/volumes/held.ts';
import type { ControlContext } from './context.ts';
import { type Facets, isOneOf, listMatching, matchesLabels } from './filters.ts';
import {
  failedPrecondition,
  found,
  refuseProblems,
  required,
} from '../../../shared/rpc/refusals.ts';
import { handOverDirectories } from '../../workloads/volumes/node-data/adopt.ts';

type NodeHandlers = Pick<
  Handlers<'Control'>,
  'GetNode' | 'ListNodes' | 'UpdateNode' | 'RemoveNode'
>;

export function nodeHandlers(context: ControlContext): NodeHandlers {
  return {
    GetNode: async (request) => ({ node: await get(context, request) }),
    ListNodes: async (request) => ({ nodes: await list(context, request) }),
    UpdateNode: async (request) => ({ node: await update(context, request) }),
    RemoveNode: async (request) => remove(context, request),
  };
}

/** A node's name is its host name; plain label filters match its engine's labels. */
const FACETS: Facets<Node> = {
  name: (node) => node.description?.hostname ?? '',
  labels: (node) => node.description?.engine?.labels ?? {},
};

/** The node with its raft status, which is never stored. */
function withManagerStatus({ members }: ControlContext, node: Node): Node {
  return { ...node, managerStatus: members.byNode(node.id) };
}

/**
 * Nodes for a client, as the log has them. An awaited node is written as UNKNOWN first (CTL27): a client that lists
 * and then watches would otherwise get no event when the node returns.
 */
async function read(
  context: ControlContext,
  select: (view: View) => readonly Node[],
): Promise<readonly Node[]> {
  const { store } = context;
  let nodes = store.view(select);
  if (nodes.some(isAwaited)) {
    await writeAwaited(store, nodes);
    nodes = store.view(select);
  }
  // A node that is still awaited has a pending write, which watchers will get.
  return nodes.map((node) => withManagerStatus(context, isAwaited(node) ? node : asLogged(node)));
}

async function get(context: ControlContext, request: GetNodeRequest): Promise<Node> {
  const id = required(request.nodeId, 'the node ID');
  const [node] = await read(context, (view) => [found(view.nodes.get(id), 'node', id)]);
  return found(node, 'node', id);
}

function list(context: ControlContext, { filters }: ListNodesRequest): Promise<readonly Node[]> {
  return read(context, (view) =>
    listMatching(view.nodes, filters, FACETS).filter(
      (node) =>
        filters === undefined ||
        (isOneOf(filters.roles, node.role) &&
          isOneOf(filters.memberships, node.spec.membership) &&
          matchesLabels(node.spec.annotations.labels, filters.nodeLabels)),
    ),
  );
}

function update(context: ControlContext, request: UpdateNodeRequest): Promise<Node> {
  const id = required(request.nodeId, 'the node ID');
  const version = required(request.nodeVersion, 'the node version');
  const spec = required(request.spec, 'the node spec');
  refuseProblems(labelsProblems(['annotations', 'labels'], spec.annotations.labels));
  return context.store.update((tx) => {
    const node = found(tx.nodes.get(id), 'node', id);
    if (node.spec.desiredRole !== spec.desiredRole) {
      if (spec.desiredRole === NodeRole.WORKER) refuseDemotion(context, tx, node);
      else if (spec.desiredRole === NodeRole.MANAGER) refusePromotion(tx, node);
    }
    tx.nodes.update({ ...node, spec, meta: { ...node.meta, version } });
    return found(tx.nodes.get(id), 'node', id);
  });
}

/** @throws RpcError if the cluster cannot do without this manager. */
function refuseDemotion({ members }: ControlContext, view: View, node: Node): void {
  const others = view.nodes
    .find('role', String(NodeRole.MANAGER))
    .filter(({ id, spec }) => id !== node.id && spec.desiredRole === NodeRole.MANAGER);
  if (others.length === 0) {
    throw failedPrecondition('attempting to demote the last manager of the swarm');
  }
  const member = members.byNode(node.id);
  if (member === undefined) {
    // A running node that has not joined raft yet sees the demotion and does not join.
    if (node.status.state === NodeStatusState.READY) return;
    throw new RpcError(Code.NOT_FOUND, "can't find manager in raft memberlist");
  }
  const { allowed, missing } = members.judgeRemoval(member.raftId);
  if (!allowed) {
    throw failedPrecondition(
      `can't remove member from the raft: this would result in a loss of quorum${missing}`,
    );
  }
}

/**
 * Refuses to promote a Docker Engine unless the cluster allows it. Its raft join would be refused,
 * and it would then run no tasks either.
 *
 * Skein's nodes list their runtimes among their plugins; engines have no plugins of that type.
 * @throws RpcError FailedPrecondition for an engine, or a node that has not registered yet.
 */
function refusePromotion(view: View, { id, description }: Node): void {
  const [cluster] = view.clusters.all();
  if (allowsEngineManagers(cluster?.spec)) return;
  if (description === undefined) {
    throw failedPrecondition(
      `cannot promote node ${id}: it has not registered yet; try again when it is ready. A ` +
        `Docker Engine cannot be a manager of this cluster unless it is allowed (${HOW_TO_ALLOW})`,
    );
  }
  if (hasFact({ description }, FACTS.runtime)) return;
  throw failedPrecondition(
    `node ${description.hostname || id} is a Docker Engine, which cannot be a manager of ` +
      `this cluster unless it is allowed; promote a node that runs Skein, or allow it (${HOW_TO_ALLOW})`,
  );
}

/**
 * Revokes the node's certificate, orphans its tasks and deletes it, in one transaction. If the
 * tasks do not fit in one transaction, they are orphaned first.
 */
async function remove(
  context: ControlContext,
  request: RemoveNodeRequest,
): Promise<RemoveNodeResponse> {
  const id = required(request.nodeId, 'the node ID');
  const { force } = request;
  try {
    await context.store.update((tx) => removeIn(context, tx, id, force));
  } catch (error) {
    if (!(error instanceof StoreError) || error.code !== 'TOO_LARGE') throw error;
    await orphanInBatches(context, id);
    await context.store.update((tx) => removeIn(context, tx, id, force));
  }
  return RemoveNodeResponse.create();
}

function removeIn(context: ControlContext, tx: Transaction, id: string, force: boolean): void {
  const node = found(tx.nodes.get(id), 'node', id);
  refuseRemoval(context, node, force);
  const held = force ? [] : heldBy(tx, id);
  if (held.length > 0) {
    throw failedPrecondition(
      `cannot remove node ${node.description?.hostname ?? id}: ${heldText(held)}`,
    );
  }
  handOverRecords(tx, id);
  handOverDirectories(tx, id);
  for (const task of liveTasks(tx, id)) orphan(context, tx, task);
  bar(tx, node);
  DISK_RECORDS.remove(tx, diskRecordId(id));
  tx.nodes.remove(id);
}

/** @throws RpcError FailedPrecondition for a manager, or a READY node without `force`. */
function refuseRemoval({ members }: ControlContext, node: Node, force: boolean): void {
  if (members.byNode(node.id) !== undefined) {
    throw failedPrecondition(
      `node ${node.id} is a cluster manager and is a member of the raft cluster. ` +
        'It must be demoted to worker before removal',
    );
  }
  if (!force && node.status.state === NodeStatusState.READY) {
    throw failedPrecondition(`node ${node.id} is not down and can't be removed`);
  }
}

function liveTasks(view: View, nodeId: string): readonly TaskRow[] {
  return view.tasks.byNode(nodeId).filter((task) => task.state < TaskState.COMPLETE);
}

function orphan({ env }: ControlContext, tx: Transaction, task: Pick<TaskRow, 'id'>): void {
  const status = TaskStatus.create({
    timestamp: timestampOf(env.nowMs()),
    state: TaskState.ORPHANED,
    message: 'Task belonged to a node that has been deleted',
  });
  tx.tasks.patch(task.id, { status });
}

function orphanInBatches(context: ControlContext, nodeId: string): Promise<void> {
  const ids = context.store.head((view) => liveTasks(view, nodeId).map(({ id }) => ({ id })));
  return context.store.batch(ids, (tx, task) => {
    const row = tx.tasks.get(task.id);
    if (row !== undefined && row.state < TaskState.COMPLETE) orphan(context, tx, task);
  });
}

/** Revokes the node's certificate for the rest of its lifetime. */
function bar(tx: Transaction, node: Node): void {
  const cluster = onlyCluster(tx);
  tx.clusters.update({
    ...cluster,
    blacklistedCertificates: {
      ...cluster.blacklistedCertificates,
      [node.id]: revokedUntil(node.certificate.certificate),
    },
  });
}

function onlyCluster(view: View): Cluster {
  for (const cluster of view.clusters.all()) return cluster;
  throw new RpcError(Code.INTERNAL, 'could not find cluster object');
}

/** If the certificate is unreadable, the entry has no expiry and is kept forever. */
function revokedUntil(certificate: Uint8Array): BlacklistedCertificate {
  if (certificate.length === 0) return { expiry: undefined };
  try {
    const { validToDate } = new X509Certificate(certificate);
    return { expiry: timestampOf(validToDate.getTime()) };
  } catch {
    return { expiry: undefined };
  }
}
