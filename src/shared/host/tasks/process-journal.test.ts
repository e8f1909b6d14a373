import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Journal } from './process-journal.ts';

test('a followed log keeps nothing for each write, and ends when it is aborted', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-journal-'));
  const journal = new Journal(directory.path);
  const stop = new AbortController();
  const options = { follow: true, tail: 'all', sinceMs: 0, stdout: true, stderr: true } as const;
  const records = journal.read(options, stop.signal);
  for (let write = 0; write < 5; write++) {
    const next = records.next();
    await nextTurn();
    journal.append('stdout', [Buffer.from(`line ${write}`)], 1000);
    assert.equal(
      Buffer.from((await next).value.data)
        .toString()
        .trim(),
      `line ${write}`,
    );
  }
  assert.equal(getEventListeners(stop.signal, 'abort').length, 1);
  const last = records.next();
  await nextTurn();
  stop.abort();
  assert.equal((await last).done, true);
  assert.equal(getEventListeners(stop.signal, 'abort').length, 0);
});
