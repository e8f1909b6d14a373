/** Text from nodes and engines, such as host names and task errors, must not control the user's terminal. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';

const SETS_TITLE = '\u001B]0;title\u0007';
const AS_TEXT = String.raw`\x1b]0;title\x07`;

const stderrOf = (...words: string[]): string =>
  spawnSync(process.execPath, words, { encoding: 'utf8' }).stderr;

test('warnings and progress show control characters as text', () => {
  const script = `
    import { processTerminal } from ${JSON.stringify(import.meta.resolve('./terminal.ts'))};
    processTerminal().err(process.argv[1]);
    processTerminal().redraw(2, process.argv[1]);`;
  assert.equal(
    stderrOf('--input-type=module', '-e', script, SETS_TITLE),
    `${AS_TEXT}\u001B[2A\u001B[0J${AS_TEXT}`,
  );
});

test('errors show control characters as text', () => {
  const skein = join(import.meta.dirname, '../../../../bin/skein.ts');
  const stderr = stderrOf(skein, 'volume', 'update', '--mode', SETS_TITLE, 'data');
  assert.ok(stderr.startsWith('Error: ') && stderr.includes(AS_TEXT), stderr);
});

test('a terminal that reports 0 columns has no known width', () => {
  const script = `
    import { processTerminal } from ${JSON.stringify(import.meta.resolve('./terminal.ts'))};
    for (const width of [0, 120]) {
      for (const stream of [process.stdout, process.stderr]) {
        Object.assign(stream, { isTTY: true, columns: width });
      }
      const { columns, progressColumns, err } = processTerminal();
      err(columns + ' ' + progressColumns + ';');
    }`;
  assert.equal(stderrOf('--input-type=module', '-e', script), 'undefined undefined;120 120;');
});
