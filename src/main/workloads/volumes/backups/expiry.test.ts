import assert from 'node:assert/strict';
import { test } from 'node:test';
import { restorePoints } from '../../../../shared/model/backups/restore-points.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { VolumeBackup } from '../../../../shared/wire/gen/backups.ts';
import { VolumeRetention } from '../../../../shared/wire/gen/volume_records.ts';
import { expiredPoints } from './expiry.ts';

const MONDAY = Date.UTC(2030, 0, 7);

/**
 * One point a day. After a volume's letter, `-` is a missing backup, `?` an incomplete one and `0` an empty one. `@2` is the release, and `@2!` an unfinished one.
 * `ci:` marks a deployer's point, and `migrate` is a day with a release that ran a job, and no point.
 */
function kept(keep: Partial<VolumeRetention>, ...days: string[]): number[] {
  const backups = days.flatMap((text, day) => {
    if (text === 'migrate') return [];
    const isOfDeployer = text.startsWith('ci: ');
    const [volumes = '', release = '0'] = text.replace('ci: ', '').split(' @');
    const number = Number.parseInt(release, 10);
    const ofRelease = release.endsWith('!') ? { unfinishedRelease: number } : { release: number };
    const words = volumes.split(' ');
    const time = timestampOf(MONDAY + day * 86_400_000);
    const parts = words.map((word) => ({ recordId: word.charAt(0) }));
    return words
      .filter((word) => !word.endsWith('-'))
      .map((word) =>
        VolumeBackup.create({
          recordId: word.charAt(0),
          pauseId: String(day),
          createdAt: time,
          isEmpty: word.endsWith('0'),
          isIncomplete: word.endsWith('?'),
          point: { parts, ...ofRelease, earliest: time, latest: time, isOfDeployer },
        }),
      );
  });
  const points = restorePoints(backups);
  const retentions = new Map([
    ['a', VolumeRetention.create(keep)],
    ['b', VolumeRetention.create({ last: 1 })],
  ]);
  const migrationsMs = days.flatMap((text, day) =>
    text === 'migrate' ? MONDAY + day * 86_400_000 : [],
  );
  const expired = expiredPoints(points, retentions, migrationsMs);
  return points.filter((each) => !expired.includes(each)).map(({ id }) => Number(id));
}

test('[BAK34] a point stays while any of its volumes keeps it', () => {
  const days = Array.from({ length: 30 }, () => 'a b');
  assert.deepEqual(kept({ daily: 2, weekly: 3, monthly: 2 }, ...days), [20, 24, 27, 28, 29]);
});

test('[BAK36] incomplete and partial points displace no complete one, and do not pile up', () => {
  assert.deepEqual(kept({ last: 2 }, 'a', 'a?', 'a'), [0, 2]);
  assert.deepEqual(kept({ last: 2 }, 'a b', 'a b', 'a b-', 'a b?', 'a b-', 'a b?'), [0, 1, 4, 5]);
  assert.deepEqual(kept({ last: 2 }, 'a b', 'a b', 'a', 'a', 'b', 'a'), [0, 1, 3, 4, 5]);
  assert.deepEqual(kept({ last: 1 }, 'a b c-', 'a b c-', 'a b', 'a b'), [1, 3], 'c was removed');
});

test('[BAK17] [BAK37] an empty volume leaves a point complete, and displaces none with its data', () => {
  assert.deepEqual(kept({ last: 1 }, 'a b0', 'a b0', 'a b0'), [2]);
  assert.deepEqual(kept({ last: 1 }, 'a b', 'a', 'a b0', 'a b0'), [0, 3]);
});

test('[BAK37] the last point with all the data outlasts a part that failed until it was removed, or was emptied', () => {
  assert.deepEqual(kept({ last: 1 }, 'a b c', 'a b c-', 'a b c-', 'a b'), [0, 2, 3]);
  assert.deepEqual(kept({ last: 1 }, 'a b c', 'a b', 'a b0 c'), [0, 1, 2]);
});

test('[BAK38] the last complete point of the previous release stays', () => {
  assert.deepEqual(kept({ last: 1 }, 'a b @1', 'a b @1'), [1]);
  assert.deepEqual(
    kept({ last: 1 }, 'a b @1', 'a b @2', 'a b @2', 'a b- @2', 'a b @3', 'a b @3'),
    [2, 5],
  );
});

test("[BAK38] the last point of an unfinished earlier release stays if it is newer than the previous release's last complete point", () => {
  assert.deepEqual(kept({ last: 1 }, 'a @1', 'a @2!', 'a @2!', 'a @3!', 'a @3'), [0, 2, 4]);
  assert.deepEqual(kept({ last: 1 }, 'a @1', 'a @2!', 'a @2', 'a @3'), [2, 3]);
  assert.deepEqual(kept({ last: 1 }, 'a @1', 'a @2!', 'a @2!'), [0, 2]);
});

const flood = (text: string): string[] => Array.from({ length: 20 }, () => `ci: ${text}`);

test("[BAK75] a deployer's points have their own count, and displace no other", () => {
  const scheduled = ['a b @1', 'a b @2', 'a b @2', 'a b @2'];
  for (const keep of [{ last: 1 }, { last: 2 }, { daily: 3 }, { weekly: 1 }, { last: 50 }]) {
    assert.deepEqual(kept(keep, ...scheduled, ...flood('a b @3')), [
      ...kept(keep, ...scheduled),
      19,
      20,
      21,
      22,
      23,
    ]);
  }
  assert.deepEqual(kept({ last: 1 }, 'ci: a b', 'a b', 'a b'), [0, 2]);
});

test("[BAK75] a deployer's last point before a migration outlasts later releases, and lesser points", () => {
  const later = [...flood('a b @2'), ...flood('a b @3')];
  for (const lesser of ['a', 'a b0', 'a b-']) {
    const days = ['ci: a b @1', 'ci: a b @1', `ci: ${lesser} @1`];
    assert.equal(kept({ last: 1 }, ...days, 'migrate', ...later)[0], 1, lesser);
    assert.ok(!kept({ last: 1 }, ...days, ...later).includes(1), lesser);
  }
});
