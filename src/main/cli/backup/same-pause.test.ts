import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../shared/model/time.ts';
import { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { type History, pointsOf } from './same-pause.ts';
import { choosePoint } from './whole-stack.ts';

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

function chosen(histories: readonly History[], id?: string): string | undefined {
  const wanted = histories.map(({ name }) => name);
  const notes: string[] = [];
  const point = choosePoint(
    pointsOf(histories, histories),
    { title: 'volumes', words: wanted, volumes: [], wanted },
    { id, target: '', separately: false, note: (line) => void notes.push(line) },
  );
  return point && [...point.backups.map((each) => each.id), ...notes].join(' ');
}

test('[BAK20] the newest pause of all volumes is chosen, or the pause of any one backup', () => {
  const volumes = [history('a', '0:x', '60:y', '61:z'), history('b', '59:x', '200:y')];
  assert.match(chosen(volumes) ?? '', /^a60 b200 Note: restore point z is newer/);
  assert.equal(chosen(volumes, 'a0'), 'a0 b59');
  assert.equal(chosen(volumes, 'b59'), 'a0 b59');
  assert.throws(() => chosen(volumes, 'a61'), /no complete backup of b/);
  assert.equal(chosen(volumes, 'c1'), undefined);
});

test('[BAK20] backups of different pauses are never mixed', () => {
  assert.equal(chosen([history('a', '0:x'), history('b', '0:y')]), undefined);
  assert.match(chosen([history('a', '0:x', '9:y'), history('b', '0:x', '9:z')]) ?? '', /^a0 b0 /);
});

test('[BAK20] backups of an older version are matched by their times', () => {
  const volumes = [history('a', '0', '4', '100'), history('b', '5', '300')];
  assert.equal(chosen(volumes, 'b5'), 'a4 b5');
  assert.match(chosen(volumes) ?? '', /^a4 b5 /);
  for (const id of ['a0', 'a100'])
    assert.throws(() => chosen(volumes, id), /no complete backup of b/);
});

test('[BAK58] a pause in which a volume had lost its data is not the default, unless it never had any', () => {
  const data = history('a', '0:x', '9:y');
  assert.throws(() => chosen([data, history('b', '0:x', '9:y:empty')]), /--id y".*--id x"/);
  assert.equal(chosen([data, history('b', '0:x', '9:y:empty')], 'a9'), 'a9 b9');
  assert.equal(chosen([history('b', '9:y:empty'), data], 'a0'), 'b9 a0');
  assert.equal(chosen([history('b', '9:y:empty'), data]), 'b9 a9');
});
