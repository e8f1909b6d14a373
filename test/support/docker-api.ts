/** Docker's API served in the test's own thread, and a small client for any socket that serves it. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import http, { type IncomingHttpHeaders, type IncomingMessage } from 'node:http';
import { createConnection } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { connect } from '../../src/main/api.ts';
import type { Cluster } from '../../src/shared/client/cluster.ts';
import type { NodeState } from '../../src/shared/lanes/http.ts';
import type { Route } from '../../src/workers/http/docker/handler.ts';
import { LocalEngine } from '../../src/workers/http/docker/engine/local-engine.ts';
import { Polls } from '../../src/workers/http/docker/polls.ts';
import { ROUTES } from '../../src/workers/http/docker/routes.ts';
import { dockerServer } from '../../src/workers/http/docker/server.ts';

export type Answer = {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  /** The parsed body, if it is JSON. */
  readonly json: ReturnType<typeof JSON.parse>;
};

/** `request` is a method and a URL, such as `GET /services`. A string body is sent as it is, any other as JSON. */
type Send<T> = (request: string, body?: unknown, headers?: http.OutgoingHttpHeaders) => Promise<T>;

export type DockerClient = {
  readonly call: Send<Answer>;
  /** Resolves when the headers have arrived. Destroy the response to disconnect. */
  readonly open: Send<IncomingMessage>;
};

export function dockerClient(socketPath: string): DockerClient {
  const open: Send<IncomingMessage> = (request, body, headers) =>
    new Promise((resolve, reject) => {
      const [method, path] = request.split(' ');
      const type = body === undefined ? {} : { 'content-type': 'application/json' };
      http
        .request(
          { socketPath, method, path, agent: false, headers: { ...type, ...headers } },
          resolve,
        )
        .on('error', reject)
        .end(typeof body === 'string' ? body : JSON.stringify(body));
    });
  const call: Send<Answer> = async (...request) => {
    const response = await open(...request);
    const { statusCode: status = 0, headers } = response;
    const body = await text(response);
    const isJson = headers['content-type'] === 'application/json' && body !== '';
    return {
      status,
      headers,
      text: body,
      get json(): unknown {
        return isJson ? JSON.parse(body) : undefined;
      },
    };
  };
  return { call, open };
}

export type DockerApiOptions = {
  readonly routes?: readonly Route[];
  readonly readOnly?: boolean;
  /** The socket of an engine or of a mock. By default there is no engine. */
  readonly engine?: string;
  readonly node?: NodeState;
};

export type DockerApi = DockerClient &
  AsyncDisposable & { readonly path: string; readonly cluster: Cluster };

/**
 * Serves the routes against the manager at `controlSocket`, which may be a real one or `openControlSocket()`.
 * Disposal fails if a handler threw an unexpected error.
 */
export async function serveDockerApi(
  controlSocket: string,
  options: DockerApiOptions = {},
): Promise<DockerApi> {
  const { routes = ROUTES, readOnly = false, engine } = options;
  const { node = { role: 'manager', nodeId: 'manager' } } = options;
  const directory = await mkdtemp(join(tmpdir(), 'skein-docker-api-'));
  const path = join(directory, 'docker.sock');
  const cluster = connect(controlSocket);
  const errors: unknown[] = [];
  const server = dockerServer({
    polls: new Polls(),
    routes,
    context: {
      cluster,
      engine: new LocalEngine(() => (engine === undefined ? [] : [engine])),
      skeinVersion: '0.0.0',
      node: () => node,
    },
    readOnly,
    onError: (error) => errors.push(error),
  });
  await once(server.listen(path), 'listening');
  return {
    ...dockerClient(path),
    path,
    cluster,
    [Symbol.asyncDispose]: async () => {
      server.close();
      server.closeAllConnections();
      cluster[Symbol.dispose]();
      await rm(directory, { recursive: true });
      assert.deepEqual(errors, []);
    },
  };
}

/** Sends bytes that need not be HTTP, closes the write side if asked to, and returns all that the server sends. */
export async function rawExchange(
  socketPath: string,
  bytes: string | Buffer,
  halfClose = false,
): Promise<string> {
  const socket = createConnection(socketPath);
  const received = text(socket);
  if (halfClose) socket.end(bytes);
  else socket.write(bytes);
  return received;
}
