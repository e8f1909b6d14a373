/** A webhook, by default on loopback, that records what it receives. */
import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import { text } from 'node:stream/consumers';

export type Received = {
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
  readonly atMs: number;
};

type Item = {
  readonly key: string;
  readonly code: string;
  readonly kind: string;
  readonly name: string;
  readonly stack: string | null;
  readonly since: string;
  readonly reason?: string | null;
  /** Of an outage. */
  readonly addresses?: readonly string[];
  readonly causedBy?: string | null;
};

export type JsonMessage = {
  readonly id: string;
  readonly type: string;
  readonly manager: string;
  /** Version 0.7 sends none. */
  readonly text?: string;
  readonly firing: readonly Item[];
  readonly resolved: readonly Item[];
};

/** Such as `+node-down h2` for an alert and `-node-down h2` for its recovery. */
export const changesOf = ({ firing, resolved }: JsonMessage): string[] => [
  ...firing.map(({ code, name }) => `+${code} ${name}`),
  ...resolved.map(({ code, name }) => `-${code} ${name}`),
];

export class Webhook implements Disposable {
  readonly received: Received[] = [];
  respond: (response: ServerResponse, request: Received) => void = (response) =>
    void response.end();
  readonly #server = createServer((request, response) => {
    text(request)
      .then((body) => {
        const { url: path = '', headers } = request;
        const received = { path, headers, body, atMs: Date.now() };
        this.received.push(received);
        return this.respond(response, received);
      })
      .catch(() => response.destroy());
  });

  static async start(address = '127.0.0.1'): Promise<Webhook> {
    const webhook = new Webhook();
    await once(webhook.#server.listen(0, address), 'listening');
    return webhook;
  }

  url(path = ''): string {
    const address = this.#server.address();
    return `http://${typeof address === 'object' ? `${address?.address}:${address?.port}` : ''}${path}`;
  }

  /** The JSON messages about problems that were posted to a path. */
  messages(path: string): JsonMessage[] {
    return this.received
      .filter((each) => each.path === path)
      .map(({ body }): JsonMessage => JSON.parse(body))
      .filter(({ type }) => type === 'problems');
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }
}
