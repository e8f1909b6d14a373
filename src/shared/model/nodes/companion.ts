/** Names and settings of the companion, which runs beside a Docker Engine (docs/operate/swarm.md#the-companion). */

export const COMPANION = {
  /** Of the container, and of the volume with its state. */
  name: 'skein-companion',
  /** TCP. A Skein node on the same host has 7947. */
  meshPort: 7948,
  engineSocket: '/var/run/docker.sock',
  /** How often the leader writes to an idle stream. */
  heartbeatMs: 15_000,
} as const;

/** The hint in every message about a Docker Engine without a companion. */
export const equipHint = (nodeName: string): string =>
  `add one with "skein node equip ${nodeName} --image IMAGE"`;

/** The arguments with which Skein's image installs the companion on the engine at `socket`. */
export const installArguments = (image: string, socket: string): readonly string[] => [
  'companion',
  `--engine-addr=unix://${socket}`,
  `--install=${image}`,
];
