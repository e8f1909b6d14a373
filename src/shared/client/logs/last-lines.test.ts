import assert from 'node:assert/strict';
import { test } from 'node:test';
import { excerptOf } from './last-lines.ts';

const times = (count: number, line: string): string[] => Array.from({ length: count }, () => line);

test('the excerpt of a long log has the cause that precedes its stack trace', () => {
  const cause = "Error: Cannot find module 'expres'\n";
  const trace = times(80, '    at handleError (loader:1:2)\n');
  assert.deepEqual(excerptOf([...times(50, 'starting\n'), cause, ...trace]), [
    cause,
    '[...]\n',
    ...trace.slice(-30),
  ]);
  assert.deepEqual(excerptOf(trace.slice(40)), trace.slice(40));
  assert.equal(excerptOf(times(500, cause)).length, 41);
});
