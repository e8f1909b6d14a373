/** The parts of a manager that metrics are read from. */
import type { SecurityContext } from '../../cluster/ca/security-context.ts';
import type { NodeLinks } from '../../cluster/link/node-links.ts';
import type { Log } from '../../log.ts';
import type { ProblemsContext } from '../problems/context.ts';
import type { ProblemFeed } from '../problems/feed.ts';
import type { RaftGroup } from '../../cluster/raft/group.ts';
import type { Listener } from '../../cluster/rpc/listener.ts';
import type { Store } from '../../cluster/store/transaction.ts';
import type { ClusterUsage } from '../../workloads/telemetry/usage/service.ts';

export type MetricsSources = {
  readonly store: Pick<Store, 'view'>;
  readonly group: () => Pick<RaftGroup, 'report' | 'isReachable' | 'known' | 'connect'>;
  readonly security: Pick<SecurityContext, 'identity'>;
  readonly listeners: () => readonly Pick<Listener, 'callsInLine'>[];
  readonly links: Pick<NodeLinks, 'get' | 'list' | 'client'>;
  readonly usage: Pick<ClusterUsage, 'current'>;
  readonly problems: Pick<ProblemFeed, 'list' | 'conditions'>;
  readonly call: ProblemsContext['call'];
  readonly log: Log;
};
