import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../model/time.ts';
import { FailOverVolumeResponse, NamedVolume } from '../../wire/gen/volumes.ts';
import { failoverQuestion } from './failover-question.ts';

/** The advised restores, if each volume's last backup is newer than its copy and belongs to this point. */
function restoresOf(points: Readonly<Record<string, string>>): readonly string[] {
  const all = Object.entries(points).map(([name, id]) =>
    NamedVolume.create({ name, backupAt: timestampOf(3000), backupPoint: { id } }),
  );
  const names = Object.keys(points);
  const position = { earliest: timestampOf(1000), latest: timestampOf(2000) };
  const positions = Object.fromEntries(names.map((name) => [name, position]));
  const plan = FailOverVolumeResponse.create({ names, positions });
  const question = failoverQuestion(all[0] ?? assert.fail(), all, plan, 4000);
  return question.match(/(?<=skein backup restore ).*?(?= --id)/g) ?? [];
}

test('the newer backups of one restore point are restored with one command', () => {
  assert.deepEqual(restoresOf({ db: 'p1', media: 'p1', cache: 'p2' }), ['db media', 'cache']);
  assert.deepEqual(restoresOf({ db: '', media: '' }), ['db', 'media']);
});
