/** The proxy's limits on clients. docs/reference/limits.md lists those that users meet. */
import { hostLimits } from '../../shared/host/peers/port-limits.ts';
import { budgetBytes } from '../../shared/host/memory-budget.ts';
import { ROUTE_LIMITS } from '../../shared/model/routes/route-syntax.ts';

export type EdgeLimits = Readonly<ReturnType<typeof edgeLimits>>;

export function edgeLimits() {
  const { connections } = hostLimits();
  return {
    /** For the TLS handshake, and again for a request's headers. */
    headersMs: 10_000,
    headerBytes: 32 << 10,
    /** A connection without a request. */
    idleMs: 75_000,
    /** A client that sends no more of its body, or reads no more of the response. */
    stallMs: 60_000,
    /** A task's response headers, unless the route has a timeout. */
    responseMs: 60_000,
    /** A gRPC stream sends its headers with its first message, and gRPC clients set their own deadlines. */
    h2cResponseMs: ROUTE_LIMITS.timeoutHours * 3_600_000,
    /** A request that no task can take yet. */
    holdMs: 10_000,
    held: 5000,
    /** How often a GET or HEAD request is sent to tasks that then fail. */
    sends: 3,
    streams: 250,
    pipelined: 32,
    /** For all connections and requests, with their buffers. */
    memoryBytes: budgetBytes('proxy'),
    /** One client address can take two thirds of what the others have left. */
    connections,
    /** In progress. One service can take two thirds of what the others have left. */
    requests: connections,
  };
}
