/** Bugs in the handling of restarts and outages, planted to show that the checks of `outages.ts` find them. */
import type { Bug } from '../planted.ts';

const NODES = 'src/main/orchestration/leader/nodes';
const HOLDS = `${NODES}/core/holds.ts`;

export const OUTAGE_BUGS: Readonly<Record<string, Bug>> = {
  'own-agent-is-a-witness': {
    what: 'the manager’s own agent counts as proof that its network works',
    seed: 7,
    file: `${NODES}/core/registry.ts`,
    changes: [
      { right: 'let responsive = 0;', wrong: 'let responsive = this.#nodes.has(ownId) ? 2 : 0;' },
    ],
  },
  'one-of-two-is-most': {
    what: 'the tasks of one dead worker of two are held',
    seed: 46,
    file: HOLDS,
    changes: [
      { right: 'silent >= 2 && silent > responsive', wrong: 'silent >= 1 && silent >= responsive' },
    ],
  },
  'stragglers-are-evicted': {
    what: 'the hold ends when the first node returns',
    seed: 7,
    file: HOLDS,
    changes: [{ right: 'this.#returnedMs + HOLDS.stragglerMs', wrong: 'this.#returnedMs' }],
  },
  'hold-never-ends': {
    what: 'the tasks of dead nodes are held for ever',
    seed: 2,
    file: HOLDS,
    changes: [{ right: 'nowMs >= sinceMs + HOLDS.outageMs', wrong: 'false' }],
  },
  'first-node-takes-all': {
    what: 'waiting tasks all go to the first node that returns',
    seed: 60,
    file: HOLDS,
    changes: [{ right: 'gatherMs: 20_000', wrong: 'gatherMs: 0' }],
  },
  'new-leader-forgets-a-restart': {
    what: 'a new leader gives a restarting node only the usual time',
    seed: 1,
    file: `${NODES}/nodes.ts`,
    changes: [{ right: 'if (isRestarting(node))', wrong: 'if (false)' }],
  },
  'awaited-node-gets-tasks': {
    what: 'placement ignores that a node is awaited',
    seed: 2,
    file: 'src/shared/model/nodes/node-status.ts',
    changes: [
      {
        right: 'node.status.state === NodeStatusState.READY &&',
        wrong:
          '(node.status.state === READY || node.status.message === NODE_MESSAGE.leaderChange) &&',
      },
    ],
  },
  'late-node-stays-ready': {
    what: 'followers never learn that a node has not returned',
    seed: 2,
    file: `${NODES}/nodes.ts`,
    changes: [{ right: 'enqueue(LATE);', wrong: ';' }],
  },
  'evicted-without-a-replacement': {
    what: 'a task is stopped although its replacement has no node',
    seed: 2,
    file: 'src/main/orchestration/leader/services/core/unreachable.ts',
    changes: [{ right: 'return isUnresponsive(node) &&', wrong: 'return false &&' }],
  },
};
