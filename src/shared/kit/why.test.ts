import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { whyOf } from './why.ts';

const thrown = (run: () => unknown): unknown => {
  try {
    return run();
  } catch (error) {
    return error;
  }
};

test("whyOf gives a system error's description, and any other error's message", () => {
  assert.equal(whyOf(thrown(() => readFileSync('/nowhere'))), 'no such file or directory');
  assert.equal(whyOf(thrown(() => readFileSync('/'))), 'illegal operation on a directory');
  assert.equal(whyOf(new Error('the file is odd')), 'the file is odd');
  assert.equal(whyOf('odd'), 'odd');
});
