/**
 * The interface of a *subject*: one of the systems that `peers` compares, driven through its own
 * CLI.
 */
import type { Host } from './host.ts';

/** The containers' command. It exits at once on SIGTERM, so no stop waits for a grace period. */
export const COMMAND = ['sh', '-c', 'trap "exit 0" TERM; sleep 86400 & wait'] as const;

export type Service = {
  readonly name: string;
  readonly replicas: number;
  /** The restart delay; default 0. Only Skein and Swarm use it. */
  readonly restartDelayMs?: number;
};

export type Subject = {
  readonly name: string;
  readonly version: string;
  readonly host: Host;
  /** The process ID of its daemon, if it has one besides dockerd. */
  readonly pid?: number;
  /**
   * `create`, `remove` and `update` resolve when their command exits, which can be before the
   * containers have changed.
   */
  readonly create: (service: Service) => Promise<unknown>;
  readonly remove: (service: Service) => Promise<unknown>;
  /**
   * Starts a rolling update by changing an environment variable. Undefined for `docker run`, which
   * is no orchestrator and so replaces no killed container either.
   */
  readonly update?: (service: Service) => Promise<unknown>;
  /** Runs a service from a Compose file with `restart: always`. Only Skein has it. */
  readonly compose?: Pick<Subject, 'create' | 'remove'>;
};
