import assert from 'node:assert/strict';
import { test } from 'node:test';
import { byAlphabet } from './alphabet.ts';

test('byAlphabet orders plain and other names as localeCompare does', () => {
  const letters = ['', '_', '-', '.', '0', '9', 'a', 'z', 'B', 'ä'];
  const names = letters.flatMap((first) => letters.map((second) => first + second));
  for (const a of names) {
    for (const b of names) assert.equal(byAlphabet(a, b), a.localeCompare(b, 'en'), `${a} ${b}`);
  }
});
