/**
 * The local tasks that listen on none of their published ports (MSH3). A client's failed connection only starts the
 * check, so neither a flood nor a visit to a port that the program does not use makes a task count.
 */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Backends } from '../../shared/host/peers/core/backends.ts';
import { HOLD_MS } from '../../shared/host/peers/hold.ts';
import { codeOf } from '../../shared/kit/why.ts';
import type { LocalPort } from '../../shared/lanes/mesh.ts';
import { PortConfigProtocol } from '../../shared/wire/gen/types.ts';

const CONNECT_MS = 1000;

/** A timeout is no refusal: the task may only be busy. */
function isRefused({ host, port }: LocalPort): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: CONNECT_MS }, () => socket.destroy());
    socket.on('timeout', () => socket.destroy());
    socket.on('error', (error) => resolve(codeOf(error) === 'ECONNREFUSED'));
    socket.on('close', () => resolve(false));
  });
}

export class RefusingTasks {
  readonly #backends: Pick<Backends, 'portsOf'>;
  readonly #pause: () => Promise<void>;
  readonly #suspects = new Map<string, { isConfirmed: boolean }>();

  constructor(
    backends: Pick<Backends, 'portsOf'>,
    pause: () => Promise<void> = () => sleep(HOLD_MS, undefined, { ref: false }),
  ) {
    this.#backends = backends;
    this.#pause = pause;
  }

  has(taskId: string): boolean {
    return this.#suspects.get(taskId)?.isConfirmed === true;
  }

  /** Takes the result of each connection to a local task. Resolves when the check that it has started is over. */
  async dialled(taskId: string, isAccepted: boolean): Promise<void> {
    if (isAccepted) this.#suspects.delete(taskId);
    if (isAccepted || this.#suspects.has(taskId)) return;
    const suspect = { isConfirmed: false };
    this.#suspects.set(taskId, suspect);
    const isCurrent = (): boolean => this.#suspects.get(taskId) === suspect;
    do {
      await this.#pause();
      suspect.isConfirmed = isCurrent() && (await this.#refusesAll(taskId));
    } while (suspect.isConfirmed);
    if (isCurrent()) this.#suspects.delete(taskId);
  }

  close(): void {
    this.#suspects.clear();
  }

  async #refusesAll(taskId: string): Promise<boolean> {
    const ports = this.#backends.portsOf(taskId);
    for (const port of ports) {
      if (port.protocol !== PortConfigProtocol.TCP || !(await isRefused(port))) return false;
    }
    return ports.length > 0;
  }
}
