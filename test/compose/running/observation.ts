/** What is observed of a running application, in terms that mean the same under Compose and on Skein. */

/** Observations follow each of these. A run ends with either `stop` or `down`. */
export const PHASES = ['first deploy', 'crash', 'second deploy', 'stop', 'down'] as const;
export type Phase = (typeof PHASES)[number];

export type Kind =
  /** Whether the command succeeded. */
  | 'deploy'
  /** How often the service's containers started in this phase. */
  | 'runs'
  | 'running'
  | 'order'
  | 'hostname'
  /** Which service answers at a name. */
  | 'name'
  /** The visitor's address, as the service sees it. */
  | 'address'
  | 'variable'
  | 'content'
  | 'mode'
  | 'owner'
  | 'execute'
  | 'write'
  /** How many of the marks that a service wrote in a phase are there. */
  | 'data';

export type Observation = {
  readonly phase: Phase;
  readonly service: string;
  readonly kind: Kind;
  /** A path, a name or a variable; empty if the kind says it all. */
  readonly subject: string;
  /** The service that has to run for this, and when: the writer of data, or the owner of a name. */
  readonly source?: { readonly service: string; readonly phase: Phase };
  readonly value: string;
};

/** The subject of `data` in the container's own file system. */
export const OWN_FILES = '/tmp';

/** The subjects of `address`. */
export const ENTRIES = { local: 'at a node with a task', remote: 'at another node' } as const;
export const OTHER_ADDRESS = 'another address';
