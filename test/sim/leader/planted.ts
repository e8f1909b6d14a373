/** Bugs that are planted in the leader to show that the checks find them. */
import type { Bug } from '../planted.ts';

const SERVICES = 'src/main/orchestration/leader/services';
const PLAN = `${SERVICES}/core/plan-slot.ts`;
const RESTART = `${SERVICES}/core/restart.ts`;
const LEDGER = `${SERVICES}/core/ledger.ts`;

export const LEADER_BUGS: Readonly<Record<string, Bug>> = {
  'rejected-replaced-at-once': {
    what: 'a task that cannot be prepared is retried without backoff',
    seed: 2,
    file: RESTART,
    changes: [{ right: 'const ownMs = pauseMs(rows, delayMs);', wrong: 'const ownMs = 0;' }],
  },
  'start-first-never-completes': {
    what: 'an update never completes although its new tasks run',
    seed: 3,
    file: PLAN,
    changes: [
      {
        right: 'Math.min(againMs ?? Infinity, stays ? monitorEndMs : Infinity)',
        wrong: 'againMs ?? Infinity',
      },
    ],
  },
  'global-start-first-loops': {
    what: 'a node’s new task is repeatedly stopped as surplus',
    seed: 16,
    file: PLAN,
    changes: [
      {
        right: 'start(sorted, fresh, stays ? old : undefined);',
        wrong:
          'start(sorted, fresh, stays ? old : undefined);\n  if (stays && rules.isGlobal) ended.push(...end([fresh]));',
      },
    ],
  },
  'update-does-not-revive-ended': {
    what: 'an update skips slots whose task has ended permanently',
    seed: 3,
    file: PLAN,
    changes: [
      {
        right: '(old !== undefined || !isNewestFresh);',
        wrong: 'old !== undefined;',
      },
    ],
  },
  'old-task-ends-with-a-failed-one': {
    what: 'with start-first, a healthy task is stopped when its replacement fails',
    seed: 26,
    file: PLAN,
    changes: [
      {
        right: 'const ended = end([...over, ...surplus]);',
        wrong:
          'const ended = end([...over, ...surplus, ...(old !== undefined && newest !== undefined && hasEnded(newest) ? [old] : [])]);',
      },
    ],
  },
  'paused-node-loses-its-task': {
    what: 'an update stops the task of a paused node, which gets no replacement',
    seed: 26,
    file: `${SERVICES}/core/survey.ts`,
    changes: [
      {
        right: "NodeSpecAvailability.ACTIVE ? 'open' : 'held'",
        wrong: "NodeSpecAvailability.ACTIVE ? 'open' : 'open'",
      },
    ],
  },
  'rollback-tries-for-ever': {
    what: 'a rollback to a spec that also fails restarts its slots forever',
    seed: 79,
    file: `${SERVICES}/core/rules.ts`,
    changes: [
      {
        right: 'return (row, node) => !isDirty(row, node);',
        wrong:
          'const isBack = service.updateStatus?.state === ROLLBACK_STARTED;\n  return (row, node) => !isDirty(row, node) && !(isBack && row.state > TaskState.RUNNING);',
      },
    ],
  },
  'tasks-without-room-hold-an-update-up': {
    what: 'when some tasks of a service fit on no node, the others keep the old version',
    seed: 101,
    file: LEDGER,
    changes: [
      {
        right: 'return hasLostNone ? this.stuck.size : this.stuck.intersection(this.idle).size;',
        wrong: 'return hasLostNone ? 0 : 0;',
      },
    ],
  },
  'update-waits-for-restarts': {
    what: 'a slot whose new task fails holds its permit until one runs',
    seed: 15,
    file: LEDGER,
    changes: [
      {
        right: 'settledMs: hasEnded || isOver || tried.state',
        wrong: 'settledMs: tried.state',
      },
    ],
  },
  'each-retry-counts-as-a-failure': {
    what: 'an update counts every retry of a slot as a failure',
    seed: 13,
    file: LEDGER,
    changes: [
      { right: 'tries.findLast(isEnd)', wrong: 'tries.find(isEnd)' },
      {
        right: '&& !this.failed.has(slot)) this.failed.set(slot, failedId)',
        wrong: ') this.failed.set(failedId, failedId)',
      },
    ],
  },
  'update-without-delay': {
    what: 'the second slot of an update does not wait for its delay',
    seed: 144,
    file: LEDGER,
    changes: [
      {
        right: 'this.#restedFromMs.set(slot, settledMs);',
        wrong: 'if (this.#settled.size > 1) this.#restedFromMs.set(slot, settledMs);',
      },
    ],
  },
  'run-once-runs-again': {
    what: 'a task without restarts is restarted',
    seed: 1,
    file: RESTART,
    changes: [{ right: 'if (condition === NONE || newest', wrong: 'if (newest' }],
  },
  'run-once-moves-from-a-drained-node': {
    what: 'a task without restarts is started again elsewhere when its node is drained',
    seed: 26,
    file: RESTART,
    changes: [
      {
        right: 'return condition === NONE && !mayRunAgain ? NOT_TWICE : AT_ONCE;',
        wrong: 'return AT_ONCE;',
      },
    ],
  },
  'drains-use-up-attempts': {
    what: 'a task that was drained from its node counts as an attempt',
    seed: 46,
    file: RESTART,
    changes: [{ right: 'sameVersion(rows).filter(endedByItself);', wrong: 'sameVersion(rows);' }],
  },
  'device-gone-task-stays': {
    what: 'a task keeps running although its node no longer offers its device',
    seed: 570,
    file: 'src/main/orchestration/leader/constraints/core/violators.ts',
    changes: [
      {
        right: 'return held.every((name) => this.#named.has(name));',
        wrong: 'return held.length >= 0;',
      },
    ],
  },
  'who-leaves-is-missed-late': {
    what: 'a worker that leaves stays up until its heartbeats time out',
    seed: 1,
    file: 'src/main/orchestration/leader/nodes/nodes.ts',
    changes: [
      {
        right: 'await store.update((tx) => setStatus(tx, nodeId, DOWN, NODE_MESSAGE.departed));',
        wrong: '',
      },
    ],
  },
  'start-first-without-monitor-time': {
    what: 'with start-first, the old task is stopped before the new one has passed the monitor period',
    seed: 3,
    file: PLAN,
    changes: [
      {
        right: 'runs ? monitorEndsAtMs(fresh, sorted.nodeOf(fresh), watch) : Infinity',
        wrong: 'runs ? 0 : Infinity',
      },
    ],
  },
  'jobs-never-run': {
    what: 'a job is accepted and gets no tasks',
    seed: 3,
    file: `${SERVICES}/rollout.ts`,
    changes: [
      { right: 'const next = [...held.free(room, 0)];', wrong: 'const next: number[] = [];' },
    ],
  },
  'followers-forget-when-they-heard': {
    what: 'a manager that got a task from the raft log does not know when its status was last reported',
    seed: 130,
    file: 'src/main/cluster/store/rows/task-parts.ts',
    changes: [{ right: 'status.appliedAt = nested(', wrong: 'nested(' }],
  },
  'restart-without-pause': {
    what: 'a task with a restart delay of zero is restarted without the minimum pause',
    seed: 64,
    file: RESTART,
    changes: [
      {
        right: 'startAtMs: endMs + delayMs',
        wrong: 'startAtMs: endMs + (delayMs > 500 ? delayMs : 0)',
      },
    ],
  },
  'stall-not-reported': {
    what: 'an update that cannot proceed does not report why',
    seed: 5,
    file: `${SERVICES}/core/stall.ts`,
    changes: [{ right: 'if (!live.every(isWanted))', wrong: 'if (live.length > 0)' }],
  },
  'stall-leaves-permits-unused': {
    what: 'a stalled update has started fewer slots than its parallelism allows',
    seed: 5,
    file: `${SERVICES}/core/rollout.ts`,
    changes: [
      {
        right: 'Math.max(0, parallelism - busy - resting.length)',
        wrong: 'Math.max(0, 1 - busy - resting.length)',
      },
    ],
  },
  'address-given-twice': {
    what: 'an address that is in use is allocated again',
    seed: 1,
    file: 'src/workers/allocator/core/serial-pool.ts',
    changes: [
      {
        right: 'this.#cursor = found + 1;',
        wrong: 'this.#cursor = found + 1;\n    if (found % 5 === 3) this.#clear(found);',
      },
    ],
  },
  'stop-first-starts-first': {
    what: 'without start-first, a new task is started beside the old one',
    seed: 1,
    file: PLAN,
    changes: [
      {
        right: 'startAtMs <= nowMs && !isHeld && !rules.writesData',
        wrong: 'startAtMs <= nowMs && !rules.writesData',
      },
    ],
  },
  'changed-spec-counts-as-fresh': {
    what: 'a task whose spec differs from the new one is not replaced',
    seed: 1,
    file: 'src/shared/model/services/dirty.ts',
    changes: [{ right: 'return !isSame || endpointDiffers(', wrong: 'return endpointDiffers(' }],
  },
  'failed-counts-as-stopped': {
    what: 'a failed task is treated like one that the leader stopped',
    seed: 3,
    file: `${SERVICES}/core/tasks.ts`,
    changes: [
      {
        right:
          'return state === TaskState.COMPLETE || (state === TaskState.FAILED && !wasInterrupted(row));',
        wrong: 'return state === TaskState.COMPLETE;',
      },
    ],
  },
  'drained-node-keeps-tasks': {
    what: 'a drained node does not count as lost',
    seed: 1,
    file: `${SERVICES}/core/tasks.ts`,
    changes: [{ right: ' || isDrained(node);', wrong: ';' }],
  },
  'delay-ends-with-deleted-task': {
    what: 'deleting a new task ends the delay before the next slot',
    seed: 25,
    file: LEDGER,
    changes: [
      {
        right: 'const first = this.#settled.get(slot);',
        wrong:
          'const first = this.#settled.get(slot);\n    if (first?.taskId !== taskId) this.#restedFromMs.delete(slot);',
      },
    ],
  },
  'finished-task-runs-again': {
    what: 'a task that exited with 0 is restarted under on-failure',
    seed: 73,
    file: RESTART,
    changes: [
      {
        right: '(isJob || condition === ON_FAILURE)) return NEVER;',
        wrong: 'isJob) return NEVER;',
      },
    ],
  },
  'device-never-released': {
    what: 'a task stays pending although its node has a free device',
    seed: 26,
    file: 'src/workers/placement/core/generic-inventory.ts',
    changes: [{ right: 'this.#change(claims, -1);', wrong: '' }],
  },
  'drain-waits-for-backoff': {
    what: 'an old task keeps running on a drained node while its replacement is in backoff',
    seed: 642,
    file: PLAN,
    changes: [{ right: '[...drained, ...reportPause(', wrong: '[...reportPause(' }],
  },
  'draft-keeps-its-node': {
    what: 'an unused draft keeps its place on a node',
    seed: 2,
    file: 'src/main/orchestration/leader/placement/drafts.ts',
    changes: [
      {
        right: 'if (mirror.dropDraft(id)) networks.dropDraft(id);',
        wrong: 'networks.dropDraft(id);',
      },
    ],
  },
  'draft-keeps-its-addresses': {
    what: 'an unused draft keeps its addresses',
    seed: 4,
    file: 'src/main/orchestration/leader/allocation/mirror.ts',
    changes: [{ right: 'if (number !== NOBODY) this.#taskGone(number);', wrong: '' }],
  },
  'failed-write-keeps-drafts': {
    what: 'the drafts of a write that fails are not released',
    seed: 2,
    file: 'src/main/orchestration/leader/services/early-placement.ts',
    changes: [
      {
        right: '      for (const reservation of wave.reservations) reservation.end(unused);\n    }',
        wrong: '    }\n    for (const reservation of wave.reservations) reservation.end(unused);',
      },
    ],
  },
  'draft-on-a-changed-node': {
    what: 'a task is created on a node that has changed since it was chosen',
    seed: 22,
    file: 'src/main/orchestration/leader/placement/drafts.ts',
    changes: [
      { right: 'if (changedNodes.has(nodeId)) return false;', wrong: '' },
      { right: '!known.has(nodeId) && !this.#isAsKnown(head, nodeId)', wrong: 'false' },
    ],
  },
};
