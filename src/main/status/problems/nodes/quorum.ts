/** Whether this manager has a leader, and whether the leader reaches the other managers. */
import { nodeName, skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isRestarting } from '../../../../shared/model/nodes/node-status.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { SERVICES } from '../../../../shared/wire/gen/services.ts';
import { NodeRole, RaftMemberStatusReachability } from '../../../../shared/wire/gen/types.ts';
import { ask, ASK_TIMEOUT_MS } from '../ask.ts';
import type { ProblemsContext } from '../context.ts';
import { whyManagerStopped } from './node-faults.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';

const POLL_MS = 2000;
/** Once the leader is known to be missing, a list waits only this long for one. */
const WAIT_WHILE_LOST_MS = 300;
/** A manager that has just joined or restarted is unreachable for a moment. */
const UNREACHABLE_GRACE_MS = 10_000;

const command = skeinCommand('cluster', 'status');

type Context = Pick<
  ProblemsContext,
  'confirmRead' | 'turns' | 'nowMs' | 'clusterId' | 'stoppedTasks' | 'fencedVolumes'
>;

const TASKS_NAMED_MAX = 20;

const fencedProblem = (name: string): Found => ({
  code: 'fenced',
  kind: 'volume',
  objectId: name,
  name,
  reason:
    'its tasks on this host have no network, because neither a leader nor all standbys renew its lease. ' +
    'Lift the fence only if you know that most managers are off',
  command: skeinCommand('volume', 'unfence', name),
});

function effectOf(stopped: readonly string[], hasFences: boolean): string {
  if (stopped.length === 0 && hasFences) return 'no task is replaced and nothing can be changed';
  if (stopped.length === 0)
    return 'running tasks continue, but none is replaced and nothing can be changed';
  const more = stopped.length - TASKS_NAMED_MAX;
  const names = [...stopped.slice(0, TASKS_NAMED_MAX), ...(more > 0 ? [`and ${more} more`] : [])];
  return `no task is replaced and nothing can be changed. Not running on this host: ${names.join(', ')}`;
}

export class QuorumSource implements ProblemSource {
  readonly subject = 'the quorum';
  readonly #context: Context;
  #lostAtMs: number | undefined;
  /** When the last check began, and the last successful one. */
  #checkedAtMs = -Infinity;
  #confirmedAtMs = -Infinity;

  constructor(context: Context) {
    this.#context = context;
  }

  get isLost(): boolean {
    return this.#lostAtMs !== undefined;
  }

  /** Asks for a leader's confirmation. If it comes, the store includes every write from before this call. */
  async check(): Promise<void> {
    const confirmed = this.#confirm();
    if (!this.isLost) return confirmed;
    const { promise, resolve } = Promise.withResolvers<void>();
    const cancel = this.#context.turns.after(WAIT_WHILE_LOST_MS, resolve);
    return Promise.race([confirmed, promise]).finally(cancel);
  }

  async #confirm(): Promise<void> {
    const { confirmRead, turns, nowMs } = this.#context;
    const [startMs, atMs] = [(this.#checkedAtMs = turns.nowMs()), nowMs()];
    const late = new AbortController();
    const cancel = turns.after(ASK_TIMEOUT_MS, () => late.abort());
    const [{ status }] = await Promise.allSettled([confirmRead(late.signal)]);
    cancel();
    if (status === 'fulfilled') {
      this.#confirmedAtMs = Math.max(this.#confirmedAtMs, startMs);
      this.#lostAtMs = undefined;
    } else if (this.#confirmedAtMs <= startMs) this.#lostAtMs ??= atMs;
  }

  poll(): void {
    if (this.#context.turns.nowMs() - this.#checkedAtMs >= POLL_MS) void this.#confirm();
  }

  read(): SourceReport {
    if (this.#lostAtMs === undefined) return { found: [] };
    const fenced = (this.#context.fencedVolumes?.() ?? []).map(fencedProblem);
    const reason =
      'this manager has no contact with a leader. Unless a majority of the managers can reach ' +
      `each other, ${effectOf(this.#context.stoppedTasks?.() ?? [], fenced.length > 0)}`;
    const cluster = {
      kind: 'cluster',
      objectId: this.#context.clusterId,
      name: 'cluster',
    } as const;
    const sinceMs = this.#lostAtMs;
    return {
      found: [
        { code: 'quorum', cause: 'no-leader', ...cluster, sinceMs, reason, command },
        ...fenced,
      ],
    };
  }
}

/** Managers that raft does not reach. One that is down or reports its stop has that problem instead. */
export function unreachableManagers(context: ProblemsContext): ProblemSource {
  let sinceById = new Map<string, number>();
  const read = async (): Promise<SourceReport> => {
    const filters = { roles: [NodeRole.MANAGER] };
    const { nodes } = await ask(context, SERVICES.Control.ListNodes, { filters });
    const unreachable = nodes.filter(
      (node) =>
        node.managerStatus?.reachability === RaftMemberStatusReachability.UNREACHABLE &&
        !isNodeOrEngineDown(node) &&
        whyManagerStopped(node) === undefined &&
        !isRestarting(node),
    );
    const nowMs = context.nowMs();
    sinceById = new Map(unreachable.map(({ id }) => [id, sinceById.get(id) ?? nowMs]));
    const found = unreachable.flatMap((node): Found[] => {
      const sinceMs = sinceById.get(node.id) ?? nowMs;
      if (nowMs - Math.min(sinceMs, millisOf(node.meta.updatedAt)) < UNREACHABLE_GRACE_MS)
        return [];
      const object = { kind: 'node', objectId: node.id, name: nodeName(node) } as const;
      const reason = `the leader cannot reach this manager at ${node.managerStatus?.addr}, so it does not count toward the quorum`;
      return [
        { code: 'quorum', cause: 'manager-unreachable', ...object, sinceMs, reason, command },
      ];
    });
    return { found };
  };
  return { subject: 'the other managers', needsLeader: true, pollMs: POLL_MS, read };
}
