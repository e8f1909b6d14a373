/** Changes a node's role, and waits for the change while reporting what blocks it. */
import type { Node } from '../../wire/gen/objects.ts';
import { NodeRole } from '../../wire/gen/types.ts';
import { Code, RpcError, DialError, retryingConflicts, unless } from '../../rpc/errors.ts';
import type { Cluster, Control } from '../cluster.ts';
import { judgeCatchUp, judgeRoleChange, type RoleChange } from './role-change.ts';
import { Changes, POLL_MS } from '../changes.ts';
import { ClientError } from '../errors.ts';

/** Waits shorter than this are not reported. */
const QUIET_MS = 1500;
/** After this long, a normal step is reported with its possible causes. */
const SLOW_MS = 20_000;
const CALL = { timeoutMs: 5000 } as const;

/** A timeout of 0 means no limit. */
export type Wait = { readonly timeoutMs: number; readonly signal: AbortSignal };

export type Subject = {
  /** The name or ID that the user gave. */
  readonly reference: string;
  readonly node: Pick<Node, 'id'>;
  readonly role: NodeRole;
  /** Whether the manager that answers is on this node. */
  readonly isOwn: boolean;
};

const wordOf = (role: NodeRole): string => (role === NodeRole.MANAGER ? 'manager' : 'worker');

/**
 * @param report receives lines for the user
 * @throws RpcError if the cluster refuses
 */
export async function askForRole(
  control: Control,
  { reference, node: { id }, role }: Subject,
  report: (line: string) => void,
): Promise<void> {
  await retryingConflicts(async () => {
    const { nodes } = await control.ListNodes({ filters: { idPrefixes: [id] } }, CALL);
    const [node] = nodes;
    if (node === undefined) throw new ClientError('not-found', `node ${reference} not found`);
    if (node.spec.desiredRole === role) {
      if (judgeRoleChange(nodes, id, role).state === 'done') {
        report(`Node ${reference} is already a ${wordOf(role)}`);
      }
      return;
    }
    const spec = { ...node.spec, desiredRole: role };
    await control.UpdateNode({ nodeId: id, nodeVersion: node.meta.version, spec }, CALL);
  });
}

/** @throws ClientError if the role change fails or times out */
export async function untilRole(
  cluster: Cluster,
  subject: Subject,
  { timeoutMs, signal }: Wait,
  report: (line: string) => void,
): Promise<void> {
  const { clock } = cluster;
  const { reference, role } = subject;
  const word = wordOf(role);
  const beganMs = clock.nowMs();
  let reported = '';
  using changes = await Changes.open(cluster, { kinds: ['node'] }, signal);
  for (;;) {
    const change = await check(cluster, subject);
    if (change.state === 'done') return;
    if (change.state === 'over') {
      throw new ClientError('failed', `cannot make node ${reference} a ${word}: ${change.why}`);
    }
    const waitedMs = clock.nowMs() - beganMs;
    if (timeoutMs > 0 && waitedMs >= timeoutMs) {
      throw new ClientError(
        'timeout',
        `node ${reference} is not a ${word} yet: ${change.why}. The role change continues in ` +
          'the cluster',
      );
    }
    const text = waitedMs < SLOW_MS ? (change.step ?? change.why) : change.why;
    if (waitedMs > QUIET_MS && text !== reported) {
      reported = text;
      report(`${reference}: ${reported}`);
    }
    // Raft membership and reachability are not in the store, so no event announces them.
    await changes.next(POLL_MS);
  }
}

/** A demoted manager stops responding, which is how a command connected to it detects success. */
async function check(
  { control, operations }: Cluster,
  { node, role, isOwn }: Subject,
): Promise<RoleChange> {
  try {
    const { nodes } = await control.ListNodes({}, CALL);
    const change = judgeRoleChange(nodes, node.id, role);
    if (change.state !== 'done' || role !== NodeRole.MANAGER) return change;
    const status = await unless(Code.UNIMPLEMENTED, operations.Status({ withPeers: true }, CALL));
    return status === undefined ? change : judgeCatchUp(status, node.id);
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    // The leader refuses the demoted manager's calls until that has stopped.
    const isWorkers =
      error.code === Code.FAILED_PRECONDITION || error.code === Code.PERMISSION_DENIED;
    const demoted = isOwn && role === NodeRole.WORKER;
    if (demoted && (isWorkers || error instanceof DialError)) return { state: 'done' };
    // The leader may be changing.
    return { state: 'waiting', why: `the manager is not responding (${error.goText})` };
  }
}
