/** Managers in this process that have an HTTP listener, and a client of that listener. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { createInterface } from 'node:readline';
import { text as readText } from 'node:stream/consumers';
import type { ConsoleSettings } from '../../src/main/runtime/node/http/console-listener.ts';
import type { Node, NodeOptions } from '../../src/main/runtime/node/node.ts';
import { Code, RpcError } from '../../src/shared/rpc/errors.ts';
import { failureOf } from '../../src/workers/http/api/errors.ts';
import { type Nodes, STEADY_LEADER } from './nodes.ts';

type Start = Partial<NodeOptions> & {
  readonly console?: Partial<ConsoleSettings>;
  /** Of the control plane. */
  readonly port?: number;
};

/** The listener is on a free port of loopback. */
export function startWithConsole(nodes: Nodes, name: string, start: Start = {}): Promise<Node> {
  const { console: settings, port = 0, ...options } = start;
  const listen = { host: '127.0.0.1', port };
  const manager = {
    listen,
    advertise: listen,
    controlSocket: nodes.socket(name),
    tickMs: 50,
    raft: STEADY_LEADER,
    console: { host: '127.0.0.1', port: 0, isDefault: false, ...settings },
  };
  return nodes.start(name, undefined, 0, { manager, ...options });
}

/** `json` has the type that `JSON.parse` returns, so that tests can read any field. */
type Parsed = ReturnType<typeof JSON.parse>;
type Answer = { readonly status: number; readonly text: string; readonly json: Parsed };

/** A stream that a busy manager refuses after a second has status 200, and the error as its only line. */
function lateRefusal(text: string): Answer {
  const json = JSON.parse(text).error;
  const [, code] = Object.entries(Code).find(([name]) => name === json.code) ?? assert.fail(text);
  const { status } = failureOf(new RpcError(code, json.message)) ?? assert.fail(text);
  return { status, text, json };
}

export class HttpApi {
  readonly #options: https.RequestOptions;

  /** With `ca` among the options, it uses TLS. */
  constructor(node: Node, bearer?: string, options: https.RequestOptions = {}) {
    const port = node.console?.port ?? assert.fail('the node has no HTTP listener');
    const headers = { ...(bearer !== undefined && { authorization: `Bearer ${bearer}` }) };
    this.#options = { host: '127.0.0.1', port, method: 'POST', agent: false, ...options };
    this.#options.headers = Object.assign(headers, options.headers);
  }

  /** @param call such as `Control/ListServices` @param body sent as it is if it is a string */
  async open(call: string, body: unknown = {}): Promise<IncomingMessage> {
    const options = { path: `/api/${call}`, ...this.#options };
    const request = (options.ca === undefined ? http : https).request(options);
    request.end(typeof body === 'string' ? body : JSON.stringify(body));
    const [response] = await once(request, 'response');
    return response;
  }

  async call(call: string, body?: unknown): Promise<Answer> {
    const response = await this.open(call, body);
    const text = await readText(response);
    const type = response.headers['content-type'];
    if (type === 'application/x-ndjson' && text.startsWith('{"error":')) return lateRefusal(text);
    const isJson = type === 'application/json';
    return { status: response.statusCode ?? 0, text, json: isJson ? JSON.parse(text) : undefined };
  }

  async *stream(call: string, body?: unknown): AsyncGenerator<Parsed> {
    const response = await this.open(call, body);
    assert.equal(response.statusCode, 200);
    try {
      for await (const line of createInterface({ input: response })) yield JSON.parse(line);
    } finally {
      response.destroy();
    }
  }
}
