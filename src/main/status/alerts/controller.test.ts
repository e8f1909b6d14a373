import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../shared/model/time.ts';
import { StoredAlert } from '../../../shared/wire/gen/alerts.ts';
import { LeaderLab } from '../../orchestration/leader/testing/lab.ts';
import { allAlerts, putAlert } from '../alert-records/stored.ts';
import { alertsController } from './controller.ts';

test('[ALR62] a mute that a clock from the future has set ends, and the longest other one stays', async () => {
  const lab = new LeaderLab();
  await lab.write((tx) => {
    for (const [name, days] of Object.entries({ usual: 30, future: 101 })) {
      const mutedUntil = timestampOf(lab.time.nowMs() + days * 86_400_000);
      putAlert(tx, { id: name, ...StoredAlert.create({ alert: { name, mutedUntil } }) });
    }
  });
  lab.lead(
    () => [],
    (term) => [alertsController(term, () => new Promise(() => undefined))],
  );
  await lab.pass(10_000);
  const muted = lab.store.view(allAlerts).filter(({ alert }) => alert.mutedUntil !== undefined);
  assert.deepEqual(
    muted.map(({ id }) => id),
    ['usual'],
  );
});
