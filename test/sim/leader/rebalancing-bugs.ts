/** Bugs that are planted in rebalancing to show that the checks find them. */
import type { Bug } from '../planted.ts';

export const REBALANCING_BUGS: Readonly<Record<string, Bug>> = {
  'move-for-one-task': {
    what: 'a task moves to a node that has only one task less, and so moves back and forth',
    seed: 1,
    file: 'src/main/orchestration/leader/rebalance/core/spread.ts',
    changes: [
      { right: '(this.#onHost.get(host) ?? 0) - leaves,', wrong: 'this.#onHost.get(host) ?? 0,' },
    ],
  },
  'move-without-monitor-period': {
    what: 'the old task of a move is stopped as soon as the new one runs',
    seed: 1,
    file: 'src/main/orchestration/leader/services/core/move.ts',
    changes: [{ right: "monitorEndMs <= nowMs ? 'finish' : 'wait'", wrong: "'finish'" }],
  },
};
