/** What both ends of a connection between nodes keep to. */
export const PEER = {
  /** Time for a node to say whether a task takes a connection: it may have to ask several. */
  answerMs: 5000,
  /** After this time without a word the node is asked whether it is there, and has as long again to say so. */
  silenceMs: 700,
  /** How often the same is asked while connections go on. */
  checkMs: 5000,
  idleMs: 60_000,
  streamWindow: 1 << 20,
  sessionWindow: 16 << 20,
  streams: 20_000,
  sessionMegabytes: 1024,
  /** One connection carries the requests of all clients, and each may abort its own. */
  resetsPerSecond: 100_000,
} as const;

/** The path of a stream that carries an HTTP request, instead of a connection (http/peer-protocol.ts). */
export const REQUEST_PATH = '/http';
