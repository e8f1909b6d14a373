/**
 * Runs the minimal fake manager (`floor-main.ts`) in its own process, to measure what Node itself
 * needs for the calls.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { foundCluster } from '../../src/main/cluster/ca/bootstrap.ts';
import type { SecurityContext } from '../../src/main/cluster/ca/security-context.ts';
import type { Credentials } from '../../src/main/cluster/rpc/listener.ts';
import { realEnv } from '../../src/main/env.ts';
import type { Undo } from '../../test/support/undo.ts';
import type { Membership } from '../crowd/messages.ts';
import type { FloorAnswer, FloorOrder } from './floor-main.ts';
import { ProcessStat } from './process-stat.ts';
import type { ServiceShape } from './specs.ts';
import type { Subject } from './subject.ts';

const MAIN = fileURLToPath(new URL('./floor-main.ts', import.meta.url));

const unsupported = (): Promise<never> =>
  Promise.reject(new Error('the empty manager only creates and removes tasks'));

const forget = {
  loadRoot: async () => undefined,
  load: async () => undefined,
  saveRoot: async () => undefined,
  save: async () => undefined,
};

/** The identity of a new cluster's manager, kept in memory. */
export const newIdentity = async (): Promise<SecurityContext> =>
  (await foundCluster(forget, realEnv)).security;

/**
 * The fake manager has no store: its tasks count as running once it has acknowledged the last
 * report.
 */
export class FloorManager implements Subject {
  readonly name = 'floor';
  readonly stat: ProcessStat;
  readonly address: string;
  readonly membership: Membership;
  readonly #child: ChildProcess;
  #tasks = 0;

  private constructor(child: ChildProcess, address: string, credentials: Credentials) {
    this.#child = child;
    this.stat = new ProcessStat(child.pid);
    this.address = address;
    this.membership = { by: 'credentials', credentials };
  }

  static async start(host: string, undo: Undo): Promise<FloorManager> {
    const { credentials } = await newIdentity();
    const child = fork(MAIN, [], { execArgv: [] });
    undo.add('end the empty manager', () => child.kill('SIGKILL'));
    const listens = new Promise<FloorAnswer>((resolve, reject) => {
      child.once('message', (message: FloorAnswer) => resolve(message));
      child.once('exit', (code) => reject(new Error(`the empty manager ended with ${code}`)));
    });
    child.send({ t: 'listen', host, credentials } satisfies FloorOrder);
    const answer = await listens;
    return new FloorManager(child, `${host}:${answer.port}`, credentials);
  }

  readonly createNetwork = unsupported;
  readonly removeNetwork = unsupported;
  readonly update = unsupported;

  async create({ name, replicas: tasks }: ServiceShape): Promise<string> {
    this.#tasks += tasks;
    this.#child.send({ t: 'assign', tasks } satisfies FloorOrder);
    return name;
  }

  /** Removes the tasks of all services. */
  async remove(): Promise<void> {
    this.#tasks = 0;
    this.#child.send({ t: 'clear' } satisfies FloorOrder);
  }

  async running(): Promise<number> {
    return this.#tasks;
  }

  stored(): Promise<number> {
    return this.running();
  }
}
