import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LoggedTask } from '../../wire/gen/log_store.ts';
import { lineFilter } from './stored-lines.ts';

function isFound(text: string, line: string): boolean {
  const rest = { task: LoggedTask.create(), timeUs: 1, number: 1, stderr: false };
  return lineFilter({ sinceUs: 0, untilUs: 0, text })({ ...rest, data: Buffer.from(line) });
}

test('[LST1] a search finds the text that a reader sees, and the raw text', () => {
  const line = '\x1b[1;31mERROR\x1b[0m: grö\x1b[4mße';
  for (const text of ['ERROR: größe', 'ERROR', '\x1b[1;31m']) assert.ok(isFound(text, line), text);
  for (const text of ['error', 'ERROR größe']) assert.ok(!isFound(text, line), text);
});
