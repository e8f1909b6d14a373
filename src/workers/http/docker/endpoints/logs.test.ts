import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { serveDockerApi } from '../../../../../test/support/docker-api.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import {
  LogMessage,
  LogStream,
  type SubscribeLogsRequest,
} from '../../../../shared/wire/gen/logbroker.ts';

const line = (text: string, stream: LogStream = LogStream.LOG_STREAM_STDOUT) =>
  LogMessage.create({
    context: { serviceId: 's', nodeId: 'n', taskId: 't' },
    timestamp: { seconds: 1_700_000_000, nanos: 5000 },
    stream,
    data: Buffer.from(text),
    attrs: [
      { key: 'app', value: 'a b,c=d&e' },
      { key: 'com.docker.swarm.task.id', value: 'forged' },
    ],
  });

async function setUp(t: TestContext, { tty = false, fails = false } = {}) {
  const requests: SubscribeLogsRequest[] = [];
  const cancelled = Promise.withResolvers<void>();
  const manager = await openControlSocket({
    logs: {
      SubscribeLogs: async (request, _caller, sink) => {
        requests.push(request);
        sink.signal.addEventListener('abort', () => cancelled.resolve());
        await sink.write({ messages: [line('out\n'), line('err\n', LogStream.LOG_STREAM_STDERR)] });
        if (fails) throw new RpcError(Code.UNKNOWN, 'node n is not available');
        if (request.options?.follow) await cancelled.promise;
      },
    },
  });
  const api = await serveDockerApi(manager.path);
  t.after(async () => {
    await api[Symbol.asyncDispose]();
    await manager[Symbol.asyncDispose]();
  });
  const { service } = await api.cluster.control.CreateService({
    spec: {
      annotations: { name: 'web' },
      task: { runtime: { case: 'container', value: { image: 'nginx', tty } } },
      mode: { case: 'replicated', value: { replicas: 1n } },
    },
  });
  return { api, requests, cancelled: cancelled.promise, id: service!.id };
}

function framesOf(bytes: Buffer): [number, string][] {
  if (bytes.length === 0) return [];
  const end = 8 + bytes.readUInt32BE(4);
  return [
    [bytes.readUInt32LE(0), bytes.toString('utf8', 8, end)],
    ...framesOf(bytes.subarray(end)),
  ];
}

test('logs are framed by stream, with the time and the escaped details before each line', async (t) => {
  const { api, requests, id } = await setUp(t);
  const response = await api.open(
    'GET /services/web/logs?stdout=1&stderr=True&timestamps=1&details=1&tail=3&since=12.5',
  );
  assert.equal(response.headers['content-type'], 'application/vnd.docker.multiplexed-stream');
  const prefix =
    '2023-11-14T22:13:20.000005000Z app=a+b%2Cc%3Dd%26e,' +
    'com.docker.swarm.node.id=n,com.docker.swarm.service.id=s,com.docker.swarm.task.id=t';
  assert.deepEqual(framesOf(await buffer(response)), [
    [1, `${prefix} out\n`],
    [2, `${prefix} err\n`],
  ]);
  assert.deepEqual(requests[0]!.selector!.serviceIds, [id]);
  assert.deepEqual(requests[0]!.options, {
    streams: [1, 2],
    follow: false,
    tail: -4,
    since: { seconds: 12, nanos: 500_000_000 },
  });
});

test('a service with a terminal has no frames', async (t) => {
  const { api } = await setUp(t, { tty: true });
  const { headers, text } = await api.call('GET /services/web/logs?stdout=1&stderr=1');
  assert.equal(headers['content-type'], 'application/vnd.docker.raw-stream');
  assert.equal(text, 'out\nerr\n');
});

test('an incomplete log ends with an error frame', async (t) => {
  const { api } = await setUp(t, { fails: true });
  const frames = framesOf(await buffer(await api.open('GET /services/web/logs?stdout=1')));
  assert.deepEqual(frames.at(-1), [
    3,
    'Error grabbing logs: rpc error: code = Unknown desc = node n is not available\n',
  ]);
});

test('a client that disconnects cancels the subscription', async (t) => {
  const { api, cancelled, requests } = await setUp(t);
  const response = await api.open('GET /services/web/logs?stdout=1&follow=1');
  // Leaving the loop destroys the response.
  for await (const chunk of response) if (chunk.length > 0) break;
  await cancelled;
  assert.equal(requests.length, 1);
});

test("invalid log requests get Docker's statuses and texts", async (t) => {
  const { api, requests } = await setUp(t);
  for (const [url, status, message] of [
    ['/services/web/logs', 500, 'Bad parameters: you must choose at least one stream'],
    ['/services/web/logs?stdout=1&tail=bad', 500, 'tail value must be a positive integer or "all"'],
    [
      '/services/web/logs?stdout=1&since=bad',
      500,
      'could not parse since timestamp: strconv.ParseInt: parsing "bad": invalid syntax',
    ],
    ['/services/missing/logs?stdout=1', 404, 'service missing not found'],
    ['/tasks/missing/logs?stdout=1', 404, 'task missing not found'],
  ]) {
    const answer = await api.call(`GET ${url}`);
    assert.deepEqual([answer.status, answer.json], [status, { message }]);
  }
  assert.deepEqual(requests, []);
});
