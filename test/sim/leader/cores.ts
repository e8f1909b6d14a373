/** The real cores of the allocator and of placement, in simulated threads. */
import { inPieces } from '../../../src/main/orchestration/leader/placement/pieces.ts';
import type { OpenThreads } from '../../../src/main/base/threads/thread-options.ts';
import type { FromAllocator, ToAllocator } from '../../../src/shared/lanes/allocation.ts';
import type { Cut } from '../../../src/shared/lanes/listen.ts';
import type { FromPlacement, ToPlacement } from '../../../src/shared/lanes/placement.ts';
import { Allocator } from '../../../src/workers/allocator/core/allocator.ts';
import { Turns as PlacementTurns } from '../../../src/workers/placement/turns.ts';
import { SimulatedThreads, type ThreadWorld } from './threads.ts';

export type Thread = 'allocator' | 'placement';

export type Breakable = Pick<SimulatedThreads<unknown, unknown>, 'breakNext' | 'hang'>;

/** Into pieces so small that the answers for a few tasks are cut too. */
const cut: Cut<FromPlacement> = (messages) => inPieces(messages, 2);

/** @param opened gets the thread, so that faults can be injected */
export const openAllocator =
  (world: ThreadWorld, opened: Map<Thread, Breakable>): OpenThreads<ToAllocator, FromAllocator> =>
  (options) => {
    const threads = new SimulatedThreads(options, world, (lane) => {
      const core = new Allocator();
      return {
        handle: (messages) => {
          for (const answer of core.step(messages)) lane.send(answer);
          return undefined;
        },
      };
    });
    opened.set('allocator', threads);
    return threads;
  };

export const openPlacement =
  (
    world: ThreadWorld,
    opened: Map<Thread, Breakable>,
    clockErrorMs: () => number = () => 0,
  ): OpenThreads<ToPlacement, FromPlacement> =>
  (options) => {
    const threads = new SimulatedThreads({ ...options, cut }, world, (lane) => {
      const core = new PlacementTurns();
      return {
        handle: (messages) => {
          const errorMs = clockErrorMs();
          const againMs = core.handle(messages, lane, world.time.nowMs() + errorMs);
          return againMs === undefined ? undefined : againMs - errorMs;
        },
      };
    });
    opened.set('placement', threads);
    return threads;
  };
