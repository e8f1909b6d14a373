import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LogMessage } from '../../wire/gen/logbroker.ts';
import { LogLines } from './log-lines.ts';

const message = (taskId: string, text: string): LogMessage =>
  LogMessage.create({ context: { taskId }, data: Buffer.from(text) });

test('a line in parts is one line, whatever other tasks write meanwhile', () => {
  const lines = new LogLines();
  const parts = [
    message('a', '{"long":'),
    message('b', 'short\n'),
    message('a', '"json"}\n'),
    message('a', 'begun'),
    message('b', 'no end'),
  ];
  const taken = parts.flatMap((part) => lines.take(part) ?? []);
  assert.deepEqual(
    taken.map(({ of, bytes }) => [of.context.taskId, bytes.toString()]),
    [
      ['b', 'short\n'],
      ['a', '{"long":"json"}\n'],
    ],
  );
  assert.deepEqual(
    [...lines.rest()].map(({ bytes }) => bytes.toString()),
    ['begun\n', 'no end\n'],
  );
  assert.deepEqual([...lines.rest()], []);
});
