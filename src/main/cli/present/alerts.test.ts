/** The table of alerts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AlertStatus } from '../../../shared/wire/gen/alerts.ts';
import { alertColumns } from './alerts.ts';

test('a monitor is not listed as never having been sent anything', () => {
  const column = alertColumns(0).find(({ title }) => title === 'LAST SENT') ?? assert.fail();
  const cells = ['monitor', 'slack'].map((type) =>
    column.cell(AlertStatus.create({ alert: { type } })),
  );
  assert.deepEqual(cells, ['not recorded', 'never']);
});
