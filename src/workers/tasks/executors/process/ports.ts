/**
 * Maps a task's ports to host ports (SPEC.md, rules PRC9 and PRC10). Replicas share the host's ports, so each is
 * assigned its own numbers, which it reads from its environment.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type ListenOptions, type Server } from 'node:net';
import { join } from 'node:path';
import { portOptionsOf } from '../../../../shared/model/networks/port-options.ts';
import { routedPorts } from '../../../../shared/model/routes/routed-ports.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import {
  PortConfigProtocol,
  PortConfigPublishMode,
  PortConfig,
} from '../../../../shared/wire/gen/types.ts';
import { TemporaryError } from '../../../../shared/host/tasks/errors.ts';

/** Below the kernel's ephemeral range, and the range that the allocator assigns to services. */
const RANGE = { first: 20_000, count: 10_000 } as const;
const TRIES = 1000;
const LOOPBACK = '127.0.0.1';

const isOurs = (port: number): boolean => port >= RANGE.first && port < RANGE.first + RANGE.count;

/** A port of the service, and the address on which the process must listen for it. */
export type TaskPort = {
  readonly target: number;
  readonly name: string;
  readonly host: string;
  readonly port: number;
  /** False if the port is only for UDP. */
  readonly isTcp: boolean;
};

const NAME = 'ports.json';

async function listening(where: ListenOptions): Promise<Server | undefined> {
  const server = createServer((socket) => socket.destroy());
  return new Promise((resolve) => {
    server.once('error', () => resolve(undefined));
    server.listen(where, () => resolve(server));
  });
}

const closed = (server: Server): Promise<void> =>
  new Promise((resolve) => void server.close(() => resolve()));

export class TaskPorts {
  /** By port: a socket that reserves it among this host's workers while this process lives. */
  readonly #claims = new Map<number, Server>();

  /** Returns the task's stored ports, or assigns free ones. */
  async assign(task: Task, directory: string): Promise<readonly TaskPort[]> {
    const known = readPorts(directory);
    if (known.length > 0) {
      for (const { port } of known) if (isOurs(port)) await this.#claim(port);
      return known;
    }
    const ports: TaskPort[] = [];
    const routed = routedPorts(task.serviceAnnotations.labels).map((targetPort) =>
      PortConfig.create({ targetPort }),
    );
    const configs = [...(task.endpoint?.ports ?? []), ...routed];
    for (const port of configs) {
      if (ports.some(({ target }) => target === port.targetPort)) continue;
      const { targetPort: target, name } = port;
      const isTcp = configs.some(
        (other) => other.targetPort === target && other.protocol === PortConfigProtocol.TCP,
      );
      ports.push({ target, name, isTcp, ...(await this.#place(task, port)) });
    }
    if (ports.length > 0) writeFileSync(join(directory, NAME), JSON.stringify(ports));
    return ports;
  }

  release(ports: readonly TaskPort[]): void {
    for (const { port } of ports) {
      this.#claims.get(port)?.close();
      this.#claims.delete(port);
    }
  }

  async #place(task: Task, config: PortConfig): Promise<Pick<TaskPort, 'host' | 'port'>> {
    const { publishMode, publishedPort, targetPort } = config;
    if (publishMode === PortConfigPublishMode.HOST) {
      const { address } = portOptionsOf(task.serviceAnnotations.labels, config);
      const host = address === '' ? '0.0.0.0' : address;
      return { host, port: publishedPort === 0 ? targetPort : publishedPort };
    }
    for (let tries = 0; tries < TRIES; tries += 1) {
      const port = RANGE.first + Math.floor(Math.random() * RANGE.count);
      if (this.#claims.has(port) || !(await this.#claim(port))) continue;
      const trial = await listening({ host: '0.0.0.0', port });
      if (trial !== undefined) {
        await closed(trial);
        return { host: LOOPBACK, port };
      }
      this.#claims.get(port)?.close();
      this.#claims.delete(port);
    }
    throw new TemporaryError('this host has no free port for the task');
  }

  async #claim(port: number): Promise<boolean> {
    if (this.#claims.has(port)) return true;
    // An abstract socket: the kernel releases it when its process exits.
    const claim = await listening({ path: `\0skein-task-port-${port}` });
    if (claim === undefined) return false;
    claim.unref();
    this.#claims.set(port, claim);
    return true;
  }
}

export function readPorts(directory: string): readonly TaskPort[] {
  const path = join(directory, NAME);
  if (!existsSync(path)) return [];
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- written by `assign` alone
  return JSON.parse(readFileSync(path, 'utf8')) as TaskPort[];
}

/** Variables that tell a program where to listen. */
export function portVariables(ports: readonly TaskPort[]): string[] {
  const [first] = ports;
  const each = ports.flatMap(({ target, name, host, port }) => [
    `SKEIN_PORT_${target}=${port}`,
    `SKEIN_ADDR_${target}=${host}:${port}`,
    ...(name === '' ? [] : [`SKEIN_PORT_${name.toUpperCase().replace(/[^A-Z0-9]/g, '_')}=${port}`]),
  ]);
  return first === undefined ? [] : [`PORT=${first.port}`, ...each];
}

/** Whether any process on this host listens on the TCP port. It does not connect. */
export function isListening(port: number): boolean {
  const LISTEN = '0A';
  const hex = port.toString(16).toUpperCase().padStart(4, '0');
  return ['/proc/net/tcp', '/proc/net/tcp6'].some(
    (path) =>
      existsSync(path) &&
      readFileSync(path, 'utf8')
        .split('\n')
        .some((line) => {
          const [, local = '', , state] = line.trim().split(/\s+/);
          return state === LISTEN && local.endsWith(`:${hex}`);
        }),
  );
}
