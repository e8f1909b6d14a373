import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import { fc } from '../../../../test/support/fast-check.ts';
import { harmless } from './terminal-text.ts';

test('control characters are escaped, and a style ends with its line', () => {
  const rows = [
    ['plain\ttext é\n', 'plain\ttext é\n'],
    ['\u001B[1;31mred\n', '\u001B[1;31mred\u001B[0m\n'],
    ['\u001B[8mhidden\nshown\n', '\u001B[8mhidden\u001B[0m\nshown\n'],
    [
      '\u001B[31mred\u001B[0m and \u001B[1mbold',
      '\u001B[31mred\u001B[0m and \u001B[1mbold\u001B[0m',
    ],
    ['\u001B]0;title\u0007x\n', '\\x1b]0;title\\x07x\n'],
    ['\u001B[2Jgone\n', '\\x1b[2Jgone\n'],
    ['password: \rnothing\r\n', 'password: \\x0dnothing\n'],
    ['\u009B31m\u007F\n', '\\u009b31m\\u007f\n'],
    ['a\u202Eb\u2066c\u061C', 'a\\u202eb\\u2066c\\u061c'],
  ] as const;
  for (const [line, shown] of rows) {
    assert.equal(harmless(line), shown);
    assert.equal(harmless(shown), shown);
  }
});

test('JSON stays valid and keeps its value', async () => {
  const unit = fc.constantFrom(
    ...'\u001B [31m \u009B \u007F \u202E \u2028 \\ " \r \n 日'.split(' '),
  );
  await fc.assert(
    fc.property(fc.dictionary(fc.string({ unit }), fc.string({ unit })), (value) => {
      const shown = harmless(JSON.stringify(value));
      assert.doesNotMatch(shown, /[\p{Cc}\p{Bidi_Control}]/u);
      assert.deepEqual(JSON.parse(shown), { ...value });
    }),
    { seed: 1 },
  );
});

test('only terminal.ts writes to standard output and standard error', () => {
  const root = `${import.meta.dirname}/../../..`;
  const writers = globSync('**/*.ts', { cwd: root })
    .filter((path) => !/\.test\.ts$|\/testing\//.test(path))
    .filter((path) =>
      /\bstd(?:out|err)\.write\(|output: process\.std|\bconsole\.\w+\(/.test(
        readFileSync(`${root}/${path}`, 'utf8'),
      ),
    );
  // start.ts prints the version before anything else is loaded.
  assert.deepEqual(writers.toSorted(), ['main/cli/terminal/terminal.ts', 'main/start.ts']);
});
