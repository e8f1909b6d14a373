/**
 * The local tasks that listen on none of their published ports, or have closed one (MSH61). A client's failed connection
 * only starts the check, so neither a flood nor a visit to a port that the program does not use makes a task count.
 */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Backends } from '../../shared/host/peers/core/backends.ts';
import { HOLD_MS } from '../../shared/host/peers/hold.ts';
import { codeOf } from '../../shared/kit/why.ts';
import type { LocalPort } from '../../shared/lanes/mesh.ts';
import { PortConfigProtocol } from '../../shared/wire/gen/types.ts';

const CONNECT_MS = 1000;

type Target = Pick<LocalPort, 'protocol' | 'target'>;

const isTcp = ({ protocol }: Target): boolean => protocol === PortConfigProtocol.TCP;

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
  /** By task ID: the target ports that were found to refuse. */
  readonly #suspects = new Map<string, Set<number>>();
  readonly #accepted = new WeakSet<LocalPort>();

  constructor(
    backends: Pick<Backends, 'portsOf'>,
    pause: () => Promise<void> = () => sleep(HOLD_MS, undefined, { ref: false }),
  ) {
    this.#backends = backends;
    this.#pause = pause;
  }

  has(taskId: string, port: Target): boolean {
    return this.#suspects.get(taskId)?.has(port.target) === true && isTcp(port);
  }

  /** Takes the result of each connection to a local task. Resolves when the check that it has started is over. */
  async dialled(taskId: string, port: Target, isAccepted: boolean): Promise<void> {
    if (!isTcp(port)) return;
    if (isAccepted) {
      const used = this.#backends
        .portsOf(taskId)
        .find((one) => isTcp(one) && one.target === port.target);
      if (used !== undefined) this.#accepted.add(used);
      this.#suspects.get(taskId)?.delete(port.target);
    }
    if (isAccepted || this.#suspects.has(taskId)) return;
    this.#suspects.set(taskId, new Set());
    while (this.#suspects.has(taskId)) {
      await this.#pause();
      const ports = await this.#refusingPorts(taskId);
      if (this.#suspects.delete(taskId) && ports.length > 0)
        this.#suspects.set(taskId, new Set(ports.map((one) => one.target)));
    }
  }

  close(): void {
    this.#suspects.clear();
  }

  async #refusingPorts(taskId: string): Promise<readonly LocalPort[]> {
    const ports = this.#backends.portsOf(taskId);
    const refusing: LocalPort[] = [];
    for (const port of ports) if (isTcp(port) && (await isRefused(port))) refusing.push(port);
    return refusing.filter((port) => refusing.length === ports.length || this.#accepted.has(port));
  }
}
