/**
 * A preview's task as its node gets it (PRV27). Nothing of this is stored, so it restarts no task, and no plan or
 * rollback has to know it.
 */
import { LABELS } from '../../../shared/model/labels/table.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { isOfPreview } from './stored.ts';

/** The lowest that Linux accepts. */
const CPU_SHARES = '2';
/** Threads count too. */
const PROCESSES_MAX = 2048;

/** Both `task` and the result are undefined where that is the stored task. */
export function withPreviewLimits(
  view: View,
  row: TaskRow,
  task: Task | undefined,
): Task | undefined {
  if (!isOfPreview(view, { spec: { annotations: row.shared().serviceAnnotations } })) return task;
  const whole = task ?? row.toTask();
  const { annotations, spec } = whole;
  if (spec.runtime?.case !== 'container') return task;
  const container = spec.runtime.value;
  const value = {
    ...container,
    labels: { ...container.labels, [LABELS.cpuShares.key]: CPU_SHARES },
    pidsLimit: container.pidsLimit > 0 ? container.pidsLimit : PROCESSES_MAX,
  };
  return {
    ...whole,
    annotations: {
      ...annotations,
      labels: { ...annotations.labels, [LABELS.preview.key]: 'true' },
    },
    spec: { ...spec, runtime: { case: 'container', value } },
  };
}
