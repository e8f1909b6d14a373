/** An HTTP server on a Unix socket that plays a Docker Engine. It answers `/_ping` itself. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

type Handler = (request: IncomingMessage, response: ServerResponse) => void;

export class MockEngine implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), 'skein-mock-engine-'));
  readonly socketPath = join(this.directory, 'docker.sock');
  /** Method and URL of each request. */
  readonly requests: string[] = [];
  apiVersion = '1.51';
  readonly #server: Server;

  private constructor(handler: Handler) {
    this.#server = createServer((request, response) => {
      this.requests.push(`${request.method} ${request.url}`);
      response.setHeader('api-version', this.apiVersion);
      if (request.url === '/_ping') response.end('OK');
      else handler(request, response);
    });
  }

  static async start(handler: Handler): Promise<MockEngine> {
    const engine = new MockEngine(handler);
    await engine.listen();
    return engine;
  }

  async listen(): Promise<void> {
    await once(this.#server.listen(this.socketPath), 'listening');
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    this.#server.closeAllConnections();
    await closed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
    rmSync(this.directory, { recursive: true });
  }
}
