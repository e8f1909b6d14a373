import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  TaskState,
  UpdateConfigFailureAction,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import { Fleet } from './testing/fleet.ts';
import { replicated } from './testing/words.ts';

const { UPDATING, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;
const COMPOSE = { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS };

test('[SVC96] a crash after the default monitor period fails an update that is under way', async () => {
  for (const [labels, monitor, end, expected] of [
    [COMPOSE, undefined, TaskState.FAILED, ROLLBACK_COMPLETED],
    [COMPOSE, undefined, TaskState.COMPLETE, UPDATING],
    [COMPOSE, { seconds: 5 }, TaskState.FAILED, UPDATING],
    [{}, undefined, TaskState.FAILED, UPDATING],
  ] as const) {
    const fleet = new Fleet();
    const failureAction = UpdateConfigFailureAction.ROLLBACK;
    const deploy = async (image: string): Promise<void> => {
      const spec = ServiceSpec.create({
        annotations: { name: 'web', labels },
        mode: replicated(4n),
        update: {
          parallelism: 1,
          delay: { seconds: 60 },
          failureAction,
          ...(monitor && { monitor }),
        },
        task: { runtime: { case: 'container', value: { image } } },
      });
      void fleet.apply(image, spec);
      await fleet.pass(20_000);
    };
    await deploy('v1');
    const { wanted } = fleet;
    await deploy('v2');
    const fresh = fleet.wanted.find((id) => !wanted.includes(id)) ?? assert.fail();
    fleet.endTask(fresh, end, fleet.env.nowMs());
    await fleet.pass(30_000);
    assert.equal(fleet.service?.updateStatus?.state, expected);
    assert.equal(fleet.wanted.filter((id) => wanted.includes(id)).length, 3);
  }
});
