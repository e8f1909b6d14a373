import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { Config } from '@oclif/core';
import { encodeRecord } from '../../shared/model/monitoring/request-log.ts';
import { lineFilter, packLines } from '../../shared/model/monitoring/stored-lines.ts';
import { LoggedTask, SearchLogsResponse } from '../../shared/wire/gen/log_store.ts';
import { FakeTerminal, openControlSocket } from '../cli/testing/control-socket.ts';
import { implement } from '../cluster/rpc/service.ts';
import { COMMANDS } from './index.ts';

const RECORD = { method: 'GET', host: 'shop.test', status: 200, bytes: 0, byProxy: false };
const LINES = [1500, 3000, 20, 1000.1, 1000, 5].map((durationMs, number) => ({
  task: LoggedTask.create({ taskId: 'web' }),
  timeUs: number + 1,
  number,
  stderr: false,
  data: Buffer.from(
    encodeRecord({
      ...RECORD,
      path: `/${number}`,
      durationMs,
      client: '',
      userAgent: '',
      error: '',
    }),
  ),
}));

test('[RQL3] --slower-than selects requests before --tail counts them', async () => {
  const storedLogs = implement('StoredLogs', {
    SearchLogs: () => assert.fail(),
    ListEndedTasks: () => assert.fail(),
    SearchRequests: async (request, _caller, sink) => {
      const found = LINES.filter(lineFilter(request));
      const lines = request.hasTail ? found.slice(found.length - request.tail) : found;
      await sink.write(SearchLogsResponse.create());
      await sink.write(SearchLogsResponse.create({ ...packLines(lines), endOfPast: true }));
    },
  });
  await using socket = await openControlSocket({ services: [storedLogs] });
  const config = await Config.load(join(import.meta.dirname, '../../..'));
  const paths = async (...words: readonly string[]): Promise<string> => {
    const argv = ['--socket', socket.path, '--requests', ...words];
    const command = new (await COMMANDS.logs())(argv, config);
    const terminal = (command.terminal = new FakeTerminal());
    await command.run();
    return terminal.stdout.match(/(?<=shop\.test)\S+/g)?.join(' ') ?? '';
  };
  assert.equal(await paths('--slower-than=1s'), '/0 /1 /3');
  assert.equal(await paths('--slower-than=1s', '--tail=2'), '/1 /3');
  assert.equal(await paths('--slower-than=1s', '--tail=0'), '');
  assert.equal(await paths('--tail=2'), '/4 /5');
});
