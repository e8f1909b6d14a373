/** Secrets and configs are on a worker for as long as its tasks need them, and no longer. */
import assert from 'node:assert/strict';
import type { Dependencies } from '../../../src/main/orchestration/agent/dependencies.ts';
import type { MemoryTasks } from '../../../src/main/orchestration/agent/testing/memory-tasks.ts';
import type { TaskShared, View } from '../../../src/main/cluster/store/view.ts';
import { hasEnded, isWanted } from '../../../src/shared/model/states.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';

type Worker = { readonly tasks: MemoryTasks; readonly held: Dependencies };

/** @param isAtRest what tasks have come to is known to the leader */
export function checkPayloads({ tasks, held }: Worker, view: View, isAtRest: boolean): void {
  const has = new Set([...held.secrets(), ...held.configs()].map(({ id }) => id));
  const named = new Set<string>();
  let isSure = true;
  for (const id of tasks.ids()) {
    const row = view.tasks.get(id);
    // One that is no longer stored goes soon, and what only it needs with it.
    if (row === undefined) isSure = false;
    const isOver = (tasks.status(id)?.state ?? 0) > TaskState.RUNNING;
    // One that is to stop has what it began with.
    const isNeedy = !isOver && row !== undefined && isWanted(row) && !hasEnded(row);
    for (const payload of row === undefined ? [] : payloadsOf(row.shared())) {
      assert.ok(!isNeedy || has.has(payload), `${id} has no ${payload}`);
      if (!isOver || !isAtRest) named.add(payload);
    }
  }
  if (!isSure) return;
  for (const payload of has) assert.ok(named.has(payload), `nobody needs ${payload} any more`);
}

function payloadsOf({ spec: { runtime } }: TaskShared): readonly string[] {
  if (runtime?.case !== 'container') return [];
  const { secrets, configs } = runtime.value;
  return [...secrets.map(({ secretId }) => secretId), ...configs.map(({ configId }) => configId)];
}
