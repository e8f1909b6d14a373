import assert from 'node:assert/strict';
import { test } from 'node:test';
import { STACK_LABEL } from '../../../shared/model/stack-names.ts';
import { isPreviewTask } from '../../../shared/model/tasks/preview-tasks.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { PreviewRecord } from '../../../shared/wire/gen/previews.ts';
import { Bench } from '../../orchestration/dispatcher/testing/bench.ts';
import { withPreviewLimits } from './assigned-task.ts';
import { PREVIEWS } from './stored.ts';

test("[PRV27] a node gets a preview's task with the lowest CPU weight and a limit on processes", async () => {
  await using bench = await Bench.open(['n1']);
  const { sessionId } = await bench.register('n1');
  await bench.write((tx) => PREVIEWS.create(tx, 'p', PreviewRecord.create({ stack: 'shop-pr-1' })));
  const labels = { 'com.skein.cpu-shares': '1024' };
  for (const [id, stack, pidsLimit] of [
    ['unlimited', 'shop-pr-1', -1],
    ['limited', 'shop-pr-1', 5000],
    ['ordinary', 'shop-pr-2', 0],
  ] as const) {
    await bench.createTask(id, {
      serviceId: id,
      serviceAnnotations: { labels: { [STACK_LABEL]: stack } },
      spec: { runtime: { case: 'container', value: { image: 'x', labels, pidsLimit } } },
    });
  }
  const { changes } = await bench.assignments(sessionId).next();
  const sent = changes.map(({ assignment }) => {
    const task = assignment?.item?.case === 'task' ? assignment.item.value : assert.fail();
    const { runtime } = task.spec;
    const container = runtime?.case === 'container' ? runtime.value : assert.fail();
    return [
      task.id,
      [isPreviewTask(task), container.labels['com.skein.cpu-shares'], container.pidsLimit],
    ];
  });
  assert.deepEqual(Object.fromEntries(sent), {
    unlimited: [true, '2', 2048],
    limited: [true, '2', 5000],
    ordinary: [false, '1024', 0],
  });
  const own = { labels: { other: 'label' } };
  const changed = {
    annotations: own,
    spec: { runtime: { case: 'container', value: own } },
  } as const;
  bench.store.view((view) => {
    for (const id of ['limited', 'ordinary'])
      assert.partialDeepStrictEqual(
        withPreviewLimits(view, view.tasks.get(id)!, Task.create(changed)),
        changed,
      );
  });
});
