/** The limits of Docker's API (docs/contributing/internal-limits.md). */
import { budgetBytes } from '../../../shared/host/memory-budget.ts';

export const LIMITS = {
  /** Of a request that Skein answers. Bodies for the engine are streamed and have no limit. */
  bodyBytes: 4 << 20,
  /** The URL and the headers together. dockerode repeats a whole service spec in the URL. */
  headBytes: 1 << 20,
  readOnlyHeadBytes: 256 << 10,
  /** For the URL and the headers to arrive, and again for a body that Skein reads. */
  receiveMs: 60_000,
  idleMs: 600_000,
  /** Read-only sockets have their own count, so their clients cannot lock out an operator. */
  connections: 1024,
  /** Connections past that limit that stay open until they have read their refusal. */
  refusals: 64,
  /** Requests that wait behind the current one of their connection. */
  pipelined: 8,
  /** Half of the manager's, for the same reason as the separate count of connections. */
  readOnlyEventStreams: 128,
  /** Responses that are built from the store at once. Each needs several times its size in memory. */
  readOnlyReads: 4,
  /** Large responses that their clients have not read yet, together. */
  unreadBytes: Math.min(128 << 20, 4 * budgetBytes('api')),
  largeResponseBytes: 256 << 10,
  /** For a client to read more of a large response. */
  sendMs: 60_000,
  jsonDepth: 64,
  /** All cached responses together. */
  cacheBytes: 32 << 20,
} as const;
