import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DOCKER_LABEL } from '../../stack/labels.ts';
import { Service } from '../../wire/gen/objects.ts';
import { UpdateStatusUpdateState } from '../../wire/gen/types.ts';
import { diagnoseUpdate } from './diagnose-update.ts';

test('after a paused rollback, the advice is a rollback of the stack if there is one', () => {
  const updateStatus = { state: UpdateStatusUpdateState.ROLLBACK_PAUSED };
  const advice = (labels: Record<string, string>) =>
    diagnoseUpdate(Service.create({ spec: { annotations: { name: 'web', labels } }, updateStatus }))
      ?.command;
  assert.equal(advice({ [DOCKER_LABEL]: 'shop' }), 'skein stack rollback shop');
  assert.equal(advice({}), 'skein service update --force web');
});
