/** The console's pages and terminal on a real HTTP server, with a scripted manager behind it. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test, type TestContext } from 'node:test';
import { WebSocket } from 'ws';
import { ConsoleApi } from '../../../../test/support/console-api.ts';
import { until } from '../../../../test/support/until.ts';
import { TERMINAL_SOCKET, TERMINAL_WINDOW_BYTES } from '../../../shared/console/protocol.ts';
import { AccessRequest, AccessResponse } from '../../../shared/wire/gen/access.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import type { Calls } from '../lane-calls.ts';
import { encodeRequest } from '../../../shared/client/over-calls.ts';
import { ConsoleServer } from '../api/server.ts';
import { notFoundPage, WEB_ROUTES, WEB_SOCKETS } from './routes.ts';
import { SilentClients } from '../../../../test/support/silent-clients.ts';

const WAIT_MS = 30_000;
const { Control, Tokens } = SERVICES;

type Exec = (options: Parameters<Calls['call']>[2]) => AsyncIterable<Partial<AccessResponse>>;

async function serve(t: TestContext, exec: Exec = () => assert.fail()) {
  const call: Calls['call'] = async function* (path, _, options) {
    if (path === Tokens.Identify.path) {
      yield encodeRequest(Tokens.Identify.response, { token: { role: 'admin' } });
    } else if (path === Control.GetTask.path) {
      yield encodeRequest(Control.GetTask.response, { task: { id: 't' } });
    } else if (options.input === undefined) yield new Uint8Array();
    else for await (const each of exec(options)) yield encodeRequest(AccessResponse, each);
  };
  const calls = { call, withToken: () => ({ call }) };
  const server = new ConsoleServer({
    routes: WEB_ROUTES,
    sockets: WEB_SOCKETS,
    notFoundPage,
    calls,
    onError: assert.ifError,
  });
  const listener = createServer((socket) => {
    t.after(() => socket.destroy());
    server.serve(socket, undefined);
  });
  t.after(() => (listener.close(), server.close()));
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  const address = listener.address();
  assert.ok(typeof address === 'object');
  const origin = `http://127.0.0.1:${address?.port}`;
  const ticket = async (): Promise<string> =>
    (await new ConsoleApi(origin, 'token').call('ticket', { task: 't' })).ticket;
  return { origin, ticket };
}

async function openTerminal(origin: string, ticket: string) {
  const socket = new WebSocket(origin + TERMINAL_SOCKET, { origin });
  const received = { bytes: 0, messages: [] as unknown[] };
  socket.on('message', (data: Buffer, isBinary) => {
    if (isBinary) received.bytes += data.length;
    else received.messages.push(JSON.parse(data.toString()));
  });
  const closed = once(socket, 'close');
  await once(socket, 'open');
  const send = (message: object): void => socket.send(JSON.stringify(message));
  send({ type: 'start', ticket, columns: 80, rows: 24 });
  return { socket, received, send, closed };
}

test('[CNS1] pages allow no inline script, and only the terminal allows inline styles', async (t) => {
  const { origin } = await serve(t);
  for (const path of ['/', '/services/a', '/terminal']) {
    const response = await fetch(origin + path);
    const policy = response.headers.get('content-security-policy') ?? '';
    assert.match(
      policy,
      /^default-src 'none'; script-src 'self';.* frame-ancestors '(?:none|self)'$/,
    );
    assert.equal(policy.includes('unsafe'), path === '/terminal');
    const [script] = /\/assets\/[^"]+\.js/.exec(await response.text()) ?? assert.fail();
    const { headers, body } = await fetch(origin + script);
    await body?.cancel();
    assert.equal(headers.get('x-content-type-options'), 'nosniff');
    assert.match(headers.get('cache-control') ?? '', /immutable/);
  }
  assert.equal((await fetch(`${origin}/assets/terminal.html`)).status, 404);
});

test('[WEB2] a browser gets a page for an unknown path, and a program needs a token', async (t) => {
  const { origin } = await serve(t);
  const page = await fetch(`${origin}/nope`, { headers: { accept: 'text/html' } });
  assert.deepEqual([page.status, await page.text()], [404, await (await fetch(origin)).text()]);
  assert.equal((await fetch(`${origin}/nope`)).status, 401);
});

test('[CNS11] a terminal needs its own origin and host, and an unused ticket', async (t) => {
  const { origin, ticket } = await serve(t, async function* () {
    yield { exited: true, exitCode: 7 };
  });
  const foreignHost = { origin: 'http://example.test', headers: { host: 'example.test' } };
  for (const options of [{}, { origin: 'http://localhost:1' }, foreignHost]) {
    await assert.rejects(once(new WebSocket(origin + TERMINAL_SOCKET, options), 'open'), /403/);
  }
  const single = await ticket();
  for (const last of [
    { type: 'exit', code: 7 },
    { type: 'error', code: 'PERMISSION_DENIED' },
  ]) {
    const { received, closed } = await openTerminal(origin, single);
    await closed;
    assert.partialDeepStrictEqual(received.messages, [last]);
  }
});

test('[CNS11] output waits for acknowledgements, input does not, and closing cancels', async (t) => {
  const inputs: AccessRequest[] = [];
  let [produced, isCancelled] = [0, false];
  const isOver = (): boolean => isCancelled;
  const { origin, ticket } = await serve(t, async function* ({ input, signal }) {
    signal?.addEventListener('abort', () => (isCancelled = true));
    void (async () => {
      for await (const bytes of input ?? assert.fail()) inputs.push(AccessRequest.decode(bytes));
    })();
    while (!isOver()) {
      produced += 1024;
      yield { data: Buffer.alloc(1024) };
    }
  });
  const { socket, received, send } = await openTerminal(origin, await ticket());
  await until('a window arrives', WAIT_MS, () => received.bytes >= TERMINAL_WINDOW_BYTES);
  send({ type: 'resize', columns: 100, rows: 30 });
  socket.send(Buffer.from('\x03'));
  await until('the input is acknowledged', WAIT_MS, () => received.messages.length > 0);
  assert.deepEqual(received.messages, [{ type: 'ack', bytes: 1 }]);
  assert.deepEqual([inputs[0]?.resize?.columns, inputs[1]?.data[0]], [100, 3]);
  assert.equal(produced, TERMINAL_WINDOW_BYTES);
  send({ type: 'ack', bytes: 2048 });
  await until('more arrives', WAIT_MS, () => received.bytes === TERMINAL_WINDOW_BYTES + 2048);
  socket.terminate();
  await until('the call is cancelled', WAIT_MS, isOver);
});

test('[WEB7] silent connections keep out no token, and close no terminal', async (t) => {
  const { origin, ticket } = await serve(t, async function* ({ signal }) {
    yield { data: Uint8Array.of(1) };
    await once(signal ?? assert.fail(), 'abort');
  });
  const { socket, received } = await openTerminal(origin, await ticket());
  await until('the terminal has started', WAIT_MS, () => received.bytes > 0);
  using silent = await SilentClients.open(1100, {
    host: '127.0.0.1',
    port: Number(new URL(origin).port),
  });
  assert.equal((await fetch(origin)).status, 200);
  assert.ok(await ticket());
  assert.ok(silent.open <= 1024);
  assert.equal(socket.readyState, WebSocket.OPEN);
});
