import assert from 'node:assert/strict';
import { test } from 'node:test';
import { harmless } from './log-lines.ts';

test('on a terminal a line has its colours, and nothing else that a terminal obeys', () => {
  const rows = [
    ['plain\ttext é\n', 'plain\ttext é\n'],
    ['\u001B[1;31mred\n', '\u001B[1;31mred\u001B[0m\n'],
    ['\u001B]0;title\u0007x\n', '\\x1b]0;title\\x07x\n'],
    ['\u001B[2Jgone\n', '\\x1b[2Jgone\n'],
    ['password: \rnothing\r\n', 'password: \\x0dnothing\n'],
    ['\u009B31m\n', '\\x9b31m\n'],
  ] as const;
  for (const [line, shown] of rows) assert.equal(harmless(line), shown);
});
