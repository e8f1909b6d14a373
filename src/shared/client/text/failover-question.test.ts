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

const statementOf = (backupMs: number | undefined, latestMs?: number): string | undefined => {
  const [backupAt, latest] = [backupMs, latestMs].map((ms) => (ms ? timestampOf(ms) : undefined));
  const volume = NamedVolume.create({ name: 'db', backupAt });
  const positions = { db: { earliest: timestampOf(1000), latest } };
  const plan = FailOverVolumeResponse.create({ names: ['db'], positions });
  return /(is|may be) newer than the copy/.exec(
    failoverQuestion(volume, [volume], plan, 4000),
  )?.[1];
};

test('[VMOV59] a later backup may be newer than a copy whose end is unknown', () => {
  assert.equal(statementOf(3000), 'may be');
  assert.equal(statementOf(3000, 2000), 'is');
  assert.equal(statementOf(1500, 2000), undefined);
  assert.equal(statementOf(500), undefined);
  assert.equal(statementOf(undefined), undefined);
});
