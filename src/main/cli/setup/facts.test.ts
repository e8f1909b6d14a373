import assert from 'node:assert/strict';
import { test } from 'node:test';
import { factsIn } from './facts.ts';

test("[PRG2] set-up notices Ubuntu 22.04's restic", () => {
  const rsync = 'rsync=rsync  version 3.2.7  protocol version 31';
  const { outdatedPrograms } = factsIn(`${rsync}\nrestic=restic 0.12.1 compiled with go1.18.1`);
  assert.match([...outdatedPrograms.values()].join('\n'), /^restic 0\.12\.1 is too old.*$/);
  assert.deepEqual(factsIn(rsync).outdatedPrograms, new Map());
});
