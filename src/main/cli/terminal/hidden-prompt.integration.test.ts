/** The hidden prompt on a real terminal. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { missingCommands } from '../../../../test/support/run.ts';
import { until } from '../../../../test/support/until.ts';

const [START, END] = ['\u001B[200~', '\u001B[201~'];
const KEY = `${'hunter0123456789'.repeat(4)}\n`.repeat(100);
const SENT = KEY.replaceAll('\n', '\r');
const [HEAD, TAIL] = [SENT.slice(0, 65 * 50), SENT.slice(65 * 50)];

/** The parts arrive with pauses that are longer than the prompt's wait after Enter. */
const CASES: readonly (readonly [parts: readonly string[], result: string | RegExp])[] = [
  [['wrong\u0015pä$$x\u007F\r'], 'pä$$'],
  [[START + HEAD, `${TAIL}\t\u0004${END}`, '\r'], `${KEY}\t\u0004`],
  [[HEAD, TAIL, '\u0004'], KEY],
  [[`${START}hunter\u0003${SENT}`], /cancelled/],
  [['hunter\u001B[Dx\r'], /a control key/],
  [[`${START}${SENT}${SENT}${END}\r`], /too long/],
];

const PROGRAM = `
  import { writeFileSync } from 'node:fs';
  import { askHidden } from ${JSON.stringify(import.meta.resolve('./hidden-prompt.ts'))};
  for (let at = 0; at < ${CASES.length}; at += 1)
    writeFileSync(String(at), await askHidden('Value ' + at + ': ', 10_000).catch(String));`;

const skip = missingCommands('script').length > 0 && 'needs script';

test(
  '[ENV22] a value arrives whole or not at all, and leaves no input behind',
  { skip },
  async () => {
    await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-prompt-'));
    await writeFile(join(directory.path, 'ask.mjs'), PROGRAM);
    const options = { cwd: directory.path, env: { ...process.env, TERM: 'xterm' } };
    using child = spawn('script', ['-qec', `${process.execPath} ask.mjs`, '/dev/null'], options);
    let shown = '';
    child.stdout.on('data', (data) => (shown += String(data)));
    const closed = once(child, 'close');
    // Input that one prompt left would be a part of the next value.
    for (const [at, [parts]] of CASES.entries()) {
      await until('the prompt is shown', 60_000, () => shown.includes(`\u001B[?2004hValue ${at}:`));
      for (const [index, part] of parts.entries()) {
        if (index > 0) await setTimeout(700);
        child.stdin.write(part);
      }
    }
    await closed;
    for (const [at, [, expected]] of CASES.entries()) {
      const result = await readFile(join(directory.path, String(at)), 'utf8');
      if (typeof expected === 'string') assert.equal(result, expected);
      else assert.match(result, expected);
    }
    assert.ok(!shown.includes('hunter') && shown.trimEnd().endsWith('\u001B[?2004l'), shown);
  },
);
