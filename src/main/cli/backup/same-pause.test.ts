import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../shared/model/time.ts';
import { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { choosePause, type History } from './same-pause.ts';

/** Each backup is MINUTE, MINUTE:PAUSE or MINUTE:PAUSE:empty. Its ID is the name and the minute. */
function history(name: string, ...backups: readonly string[]): History {
  const of = { name, recordId: name };
  return {
    ...of,
    backups: backups.map((text) => {
      const [minute, pauseId, empty] = text.split(':');
      const createdAt = timestampOf(Number(minute) * 60_000);
      const isEmpty = empty !== undefined;
      return VolumeBackup.create({ ...of, id: `${name}${minute}`, createdAt, pauseId, isEmpty });
    }),
  };
}

function chosen(volumes: readonly History[], id?: string): string {
  const { backups, notes } = choosePause(volumes, id);
  return [...backups.map((each) => each.id), ...notes].join(' ');
}

test('[BAK20] the newest pause of all volumes is chosen, or the pause of any one backup', () => {
  const volumes = [history('a', '0:x', '60:y', '61:z'), history('b', '59:x', '200:y')];
  assert.match(
    chosen(volumes),
    /^a60 b200 Note: volume a has a newer backup.* --separately --id a61$/,
  );
  assert.equal(chosen(volumes, 'a0'), 'a0 b59');
  assert.equal(chosen(volumes, 'b59'), 'a0 b59');
  assert.throws(() => chosen(volumes, 'a61'), /no backup of b is from the same pause/);
  assert.throws(() => chosen(volumes, 'c1'), /none of them has a backup c1/);
});

test('[BAK20] backups of different pauses are never mixed, and an old common pause is not the default', () => {
  assert.throws(
    () => chosen([history('a', '0:x'), history('b', '0:y')]),
    /no backups from one pause.*--separately/,
  );
  assert.throws(
    () => chosen([history('a', '0:x', '9:y'), history('b', '0:x', '9:z')]),
    /each has a newer backup.*--id a0/,
  );
});

test('[BAK20] backups of an older version are matched by their times, with a note', () => {
  const volumes = [history('a', '0', '4', '100'), history('b', '5', '300')];
  assert.match(chosen(volumes, 'b5'), /^a4 b5 Note: an older version made these backups/);
  for (const id of ['a0', 'a100']) assert.throws(() => chosen(volumes, id), /no backup of b/);
});

test('[BAK20] a pause in which a volume had lost its data is not the default, unless it never had any', () => {
  const data = history('a', '0:x', '9:y');
  assert.match(chosen([data, history('b', '0:x', '9:y:empty')]), /^a0 b0 .* add --id a9$/);
  assert.match(chosen([data, history('b', '0:x', '9:y:empty')], 'a9'), /^a9 b9 .* b was empty/);
  assert.equal(chosen([history('b', '9:y:empty'), data], 'a0'), 'b9 a0');
  assert.equal(chosen([history('b', '9:y:empty'), data]), 'b9 a9');
});
