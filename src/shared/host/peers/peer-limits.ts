/** Timeouts and limits for both ends of a connection between nodes. */
export const PEER = {
  /** How long a node may take to accept a stream: it may have to try several tasks. */
  answerMs: 5000,
  /** A node that has not responded for this long is pinged, with the same timeout. */
  silenceMs: 700,
  /** The ping interval while streams are open. A connection that then stays silent for as long takes no new ones. */
  checkMs: 5000,
  /** To one node. Another is opened only while bulk data delays the others. */
  connections: 4,
  idleMs: 60_000,
  streams: 20_000,
  sessionMegabytes: 1024,
  /** One connection carries the requests of all clients, and each may abort its own. */
  resetsPerSecond: 100_000,
} as const;

/** The path of a stream that carries an HTTP request, instead of a connection (http/peer-protocol.ts). */
export const REQUEST_PATH = '/http';

/** Names a stream's client, for the limits of the task's node. */
export const CALLER_HEADER = 'skein-caller';

/** `ADDRESS:PORT` of a client that the task is to see. */
export const CLIENT_HEADER = 'skein-client';
