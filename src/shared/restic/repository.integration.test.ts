import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { BackupRepository } from '../wire/gen/backups.ts';
import { Repository } from './repository.ts';

test('[BAK72] a write that keeps failing ends the backup with the fix, and passing faults do not', async (t) => {
  await using root = await mkdtempDisposable(join(tmpdir(), 'skein-restic-'));
  const env = { PATH: `${root.path}:${process.env['PATH']}` };
  const backUp = async (files: string, ending: string) => {
    const script = `#!/bin/sh
      [ "$1" != version ] || exec echo restic 0.18.1
      for file in ${files}; do echo "Save(<data/$file>) returned error, retrying after 1s: no room" >&2; done
      ${ending}`;
    await writeFile(join(root.path, 'restic'), script, { mode: 0o700 });
    const repository = new Repository({ env }, BackupRepository.create(), t.signal);
    return repository.backup({ directory: root.path, paths: ['restic'], host: 'h' });
  };
  const succeed = `echo '{"message_type":"summary","snapshot_id":"0123abcd"}'`;
  const fix = /no room\. If the target is full, enlarge it.*skein backup target create/;
  let [nowMs, stepMs] = [0, 0];
  t.mock.method(Date, 'now', () => (nowMs += stepMs));
  assert.equal((await backUp('a a a a a a', succeed)).id, '0123abcd');
  stepMs = 60_000;
  assert.equal((await backUp('a b c d e a', succeed)).id, '0123abcd');
  await assert.rejects(backUp('a a a a a', 'exec sleep 60'), fix);
  await assert.rejects(
    backUp('a', 'echo "Fatal: unable to save snapshot: no room" >&2; exit 1'),
    fix,
  );
});
