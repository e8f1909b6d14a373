import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Config } from '@oclif/core';
import { LogMessage, LogStream, SubscribeLogsMessage } from '../../../shared/wire/gen/logbroker.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { FakeTerminal, openControlSocket } from '../../cli/testing/control-socket.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { Encoded } from '../../../shared/rpc/service.ts';
import { ServiceCreateCommand } from './create.ts';
import { ServiceLogsCommand } from './logs.ts';

const line = (text: string, ms: number): LogMessage =>
  LogMessage.create({
    context: { taskId: 'task', nodeId: 'node' },
    stream: LogStream.LOG_STREAM_STDOUT,
    timestamp: timestampOf(1_800_000_000_000 + ms),
    data: Buffer.from(`${text}\n`),
  });

test('logs --follow goes on when the manager does, or leads no more, with each line once', async () => {
  const answers = [
    { lines: [line('a', 1), line('b', 2)], end: new RpcError(Code.UNAVAILABLE, 'it stops') },
    { lines: [], end: new RpcError(Code.ABORTED, 'broker is not running') },
    // All of one moment: only some of them had come.
    { lines: [line('b', 2), line('c', 2), line('d', 3)], end: undefined },
  ];
  const tails: (number | undefined)[] = [];
  await using socket = await openControlSocket({
    logs: {
      SubscribeLogs: async ({ options }, _caller, sink) => {
        tails.push(options?.tail);
        const { lines, end } = answers.shift() ?? assert.fail();
        if (lines.length > 0) await sink.write({ messages: lines });
        if (end !== undefined) throw end;
      },
    },
  });
  const config = await Config.load(join(import.meta.dirname, '../../../..'));
  const at = ['--socket', socket.path];
  const create = new ServiceCreateCommand([...at, '-d', '--name', 'web', 'alpine'], config);
  create.terminal = new FakeTerminal();
  await create.run();
  const logs = new ServiceLogsCommand([...at, '--follow', '--tail', '5', 'web'], config);
  const terminal = new FakeTerminal();
  logs.terminal = terminal;
  await logs.run();
  assert.equal(
    terminal.stdout,
    ['a', 'b', 'c', 'd'].map((text) => `task@node | ${text}\n`).join(''),
  );
  assert.equal(terminal.stderr, '');
  assert.deepEqual(tails, [-6, 0, 0]);
});

for (const flags of [[], ['--follow']]) {
  test(`logs ${flags.join()} prints the past in time order`, async () => {
    await using socket = await openControlSocket({
      logs: {
        SubscribeLogs: async (_request, _caller, sink) => {
          await sink.write({ messages: [line('b', 2), line('d', 4), line('a', 1), line('c', 3)] });
        },
      },
    });
    const config = await Config.load(join(import.meta.dirname, '../../../..'));
    const at = ['--socket', socket.path];
    const create = new ServiceCreateCommand([...at, '-d', '--name', 'web', 'alpine'], config);
    create.terminal = new FakeTerminal();
    await create.run();
    const logs = new ServiceLogsCommand([...at, '--raw', ...flags, 'web'], config);
    const terminal = new FakeTerminal();
    logs.terminal = terminal;
    await logs.run();
    assert.equal(terminal.stdout, 'a\nb\nc\nd\n');
  });
}

test('a long log is written in large pieces, and a stalled reader holds the manager back', async () => {
  const [batches, lineBytes] = [500, 512];
  const batch = Array.from({ length: 200 }, () => line('x'.repeat(lineBytes - 1), 1));
  let sent = 0;
  await using socket = await openControlSocket({
    logs: {
      SubscribeLogs: async (_request, _caller, sink) => {
        const bytes = new Encoded(SubscribeLogsMessage.encode({ messages: batch }));
        for (; sent < batches; sent += 1) await sink.write(bytes);
      },
    },
  });
  const config = await Config.load(join(import.meta.dirname, '../../../..'));
  const at = ['--socket', socket.path];
  const create = new ServiceCreateCommand([...at, '-d', '--name', 'web', 'alpine'], config);
  create.terminal = new FakeTerminal();
  await create.run();
  const logs = new ServiceLogsCommand([...at, '--raw', 'web'], config);
  const written = { pieces: 0, bytes: 0, sentBefore: 0 };
  logs.terminal = Object.assign(new FakeTerminal(), {
    pour: async (_to: string, { length }: Buffer) => {
      while (written.pieces === 0 && written.sentBefore !== sent) {
        written.sentBefore = sent;
        await sleep(100);
      }
      written.pieces += 1;
      written.bytes += length;
    },
  });
  await logs.run();
  // One sorted part is 328 batches. The connection holds about 50.
  assert.ok(written.sentBefore < 400, `${written.sentBefore} batches were sent`);
  assert.equal(written.bytes, batches * batch.length * lineBytes);
  assert.ok(written.pieces < written.bytes / 50_000, `${written.pieces} writes`);
});
