/** The sockets on which a node serves Docker's API. They stay open whatever the node's role is. */
import { once } from 'node:events';
import { chmod } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { DockerApiMode } from '../../../../shared/lanes/http.ts';
import type { Component } from '../../../base/kit/components.ts';
import { prepareSocketPath } from '../../../base/kit/socket-path.ts';
import type { Log } from '../../../log.ts';
import type { HttpThread } from './http-thread.ts';

export type DockerApiSettings = {
  readonly socket: string;
  /** The operator did not name the socket, so the node starts without it if it cannot be opened. */
  readonly isDefault: boolean;
  /** Where the machine's Docker Engine may listen, the likeliest first. */
  readonly engineSockets: readonly string[];
};

export type DockerApiOptions = {
  readonly thread: HttpThread;
  readonly log: Log;
  readonly settings: DockerApiSettings;
  /** The engine that runs this node's tasks, if there is one. */
  readonly taskEngine: () => string | undefined;
};

export class DockerApi implements Component {
  readonly name = 'Docker API';
  readonly thread: HttpThread;
  readonly #options: DockerApiOptions;
  readonly #servers = new Set<Server>();

  constructor(options: DockerApiOptions) {
    this.#options = options;
    this.thread = options.thread;
  }

  /** Where the machine's Docker Engine may listen, the likeliest first. */
  get engineSockets(): readonly string[] {
    const { taskEngine, settings } = this.#options;
    const socket = taskEngine();
    return socket === undefined ? settings.engineSockets : [socket];
  }

  async start(): Promise<void> {
    const { settings, log } = this.#options;
    try {
      await this.listen(settings.socket, 'cluster');
    } catch (error) {
      const text = `cannot serve Docker's API at ${settings.socket}: ${whyOf(error)}. Choose another path with --listen-docker-api, or none`;
      if (!settings.isDefault) throw new Error(text, { cause: error });
      log.warn({}, text);
    }
  }

  /**
   * Opens a socket that only this user can use. Disposal removes the file and leaves open connections alone.
   *
   * @throws if the path is too long, in use, or not a socket
   */
  async listen(path: string, mode: DockerApiMode): Promise<AsyncDisposable> {
    await prepareSocketPath(path, 'the socket');
    const server = createServer({ pauseOnConnect: true }, (socket) =>
      this.thread.serve(socket, mode),
    );
    const close = (): Promise<void> => {
      if (this.#servers.delete(server)) server.close();
      return Promise.resolve();
    };
    await once(server.listen({ path }), 'listening');
    server.on('error', (error) =>
      this.#options.log.error({ error, path }, 'cannot accept a connection'),
    );
    this.#servers.add(server);
    try {
      await chmod(path, 0o600);
    } catch (error) {
      await close();
      throw error;
    }
    return { [Symbol.asyncDispose]: close };
  }

  stop(): void {
    for (const server of this.#servers) server.close();
    this.#servers.clear();
  }
}
