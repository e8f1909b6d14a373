/** What `peers` compares: a way to run containers, driven through its own command line. */
import type { Host } from './host.ts';

/** It exits at once on SIGTERM, so no stop waits for a grace period. */
export const COMMAND = ['sh', '-c', 'trap "exit 0" TERM; sleep 86400 & wait'] as const;

export type Service = {
  readonly name: string;
  readonly replicas: number;
  /** Default: 0. Only Skein and Swarm take it. */
  readonly restartDelayMs?: number;
};

export type Subject = {
  readonly name: string;
  readonly version: string;
  readonly host: Host;
  /** Its daemon, if it has one besides dockerd. */
  readonly pid?: number;
  /** Each of these resolves when its command exits, which can be before the containers have changed. */
  readonly create: (service: Service) => Promise<unknown>;
  readonly remove: (service: Service) => Promise<unknown>;
  /** Changes an environment variable. Only orchestrators have it, and only they replace a killed container. */
  readonly update?: (service: Service) => Promise<unknown>;
  /** Runs a service from a Compose file with `restart: always`. Only Skein has it. */
  readonly compose?: Pick<Subject, 'create' | 'remove'>;
};
