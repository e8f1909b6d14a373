/** Sits in front of Pebble, to record requests, and to drop or replace responses. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import type { Pebble } from './pebble.ts';

export type Answer = {
  readonly status: number;
  readonly headers: OutgoingHttpHeaders;
  readonly body: string;
};

export type Exchange = {
  readonly path: string;
  /** The decoded payload of a signed request. */
  readonly payload: string;
  readonly forward: () => Promise<Answer>;
};

export const jsonAnswer = (
  status: number,
  body: object,
  headers: OutgoingHttpHeaders = {},
): Answer => ({
  status,
  headers: { 'content-type': 'application/json', ...headers },
  body: JSON.stringify(body),
});

export class AcmeProxy implements Disposable {
  readonly #pebble: Pebble;
  readonly #server: https.Server;
  readonly paths: string[] = [];
  /** Returns undefined to close the connection without a response. */
  handle = ({ forward }: Exchange): Promise<Answer | undefined> => forward();

  constructor(pebble: Pebble) {
    this.#pebble = pebble;
    const tls = { cert: readFileSync(pebble.caFile), key: readFileSync(pebble.keyFile) };
    this.#server = https.createServer(tls, (request, response) => {
      this.#answer(request).then(
        (answer) =>
          answer
            ? response.writeHead(answer.status, answer.headers).end(answer.body)
            : response.destroy(),
        () => response.destroy(),
      );
    });
  }

  /** Resolves with the directory's URL. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    const address = this.#server.address();
    return `https://127.0.0.1:${typeof address === 'object' ? address?.port : ''}/dir`;
  }

  async #answer(request: IncomingMessage): Promise<Answer | undefined> {
    const { url: path = '', method, headers } = request;
    const body = await text(request);
    this.paths.push(path);
    // Pebble builds its URLs from the Host header, so they lead back here.
    const forward = async (): Promise<Answer> => {
      const url = new URL(path, this.#pebble.directoryUrl);
      const options = { method, headers, ca: readFileSync(this.#pebble.caFile), agent: false };
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        https.request(url, options, resolve).on('error', reject).end(body);
      });
      return {
        status: response.statusCode ?? 0,
        headers: response.headers,
        body: await text(response),
      };
    };
    const payload = Buffer.from(
      /"payload":"([^"]*)"/.exec(body)?.[1] ?? '',
      'base64url',
    ).toString();
    return this.handle({ path, payload, forward });
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }
}
