import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withNeeds } from '../../../shared/model/depends-on.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { MountType } from '../../../shared/wire/gen/types.ts';
import { VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { Bench } from '../../orchestration/control/testing/bench.ts';
import { dataOfJob } from './restored-data.ts';
import { volumeRecords } from './stored.ts';

function service(id: string, needs: string[], sources: string[], readonly = false): Service {
  const mounts = sources.map((source) => ({
    type: MountType.VOLUME,
    source,
    target: `/${source}`,
    readonly,
  }));
  const labels = withNeeds(
    {},
    needs.map((name) => ({ name, condition: 'started' })),
  );
  return Service.create({
    id,
    spec: {
      annotations: { name: id, labels },
      task: { runtime: { case: 'container', value: { mounts } } },
    },
  });
}

test('[BAK65] a job changes only the data that its dependencies and mounts lead to', async () => {
  const bench = new Bench();
  await bench.write((tx) => {
    for (const name of ['rows', 'queue', 'uploads'])
      volumeRecords.create(tx, name, VolumeRecord.create({ name, source: name }));
  });
  const others = [
    service('db', [], ['rows']),
    service('pooler', ['db'], []),
    service('redis', [], ['queue']),
    service('api', ['migrate'], ['uploads']),
  ];
  const dataOf = (job: Service): string[] =>
    bench.context.store
      .view((view) => dataOfJob(view, job, [job, ...others]))
      .map(({ name }) => name);
  assert.deepEqual(dataOf(service('migrate', ['pooler'], [])), ['rows']);
  assert.deepEqual(dataOf(service('migrate', ['db'], ['uploads'])), ['uploads', 'rows']);
  assert.deepEqual(dataOf(service('migrate', ['db'], ['uploads'], true)), ['rows']);
  assert.deepEqual(dataOf(service('migrate', [], [])), ['rows', 'queue']);
});
