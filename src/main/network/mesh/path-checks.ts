/**
 * Checks that other nodes accept new connections (PEER9, PEER11). Open connections prove nothing about that, because a
 * firewall that is enabled later lets them continue. They still carry traffic, so only the leader gets these results.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { probeTcp } from '../../../shared/host/tcp-probe.ts';
import type { ServiceClient } from '../../../shared/rpc/service.ts';
import { type PathTarget, SilentPath } from '../../../shared/wire/gen/routes.ts';
import { type FeedScope, follow } from '../../cluster/link/feed.ts';
import { realEnv } from '../../env.ts';
import { CHECK_PERIOD_MS } from './core/path-targets.ts';

/** A lost packet is sent twice more in this time. */
const PROBE_TIMEOUT_MS = 4000;
/** By then, a node that has crashed is back or down. */
const MISSES_MIN = 2;

type Failure = { readonly target: PathTarget; readonly misses: number };

const keyOf = ({ peerId, port }: PathTarget): string => `${peerId} ${port}`;

export class PathChecks {
  readonly #onChange: () => void;
  /** Kept across sessions, so that a problem stays listed under a new leader. */
  #failures: ReadonlyMap<string, Failure> = new Map();

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  /** The paths that are silent for traffic, and the others on which new connections fail. */
  addTo(silent: readonly SilentPath[]): readonly SilentPath[] {
    const known = new Set(silent.map(keyOf));
    const closed = [...this.#failures.values()]
      .filter(({ target, misses }) => misses >= MISSES_MIN && !known.has(keyOf(target)))
      .map(({ target }) => SilentPath.create(target));
    return [...silent, ...closed];
  }

  async follow(scope: FeedScope, routes: ServiceClient<'Routes'>): Promise<void> {
    const outcome = await follow(scope, 'check the ports of other nodes', async ({ signal }) => {
      const list = () => routes.ListPathTargets({}, { signal, timeoutMs: CHECK_PERIOD_MS });
      const pause = (ms: number) => sleep(ms, undefined, { signal });
      // After an election, the other nodes need time to register, and must not all check at once.
      await pause(CHECK_PERIOD_MS);
      await pause(realEnv.randBelow((await list()).periodMs));
      for (;;) {
        const { targets, periodMs } = await list();
        await Promise.all([this.check(targets), pause(periodMs)]);
      }
    });
    if (outcome === 'unsupported') await this.check([]);
  }

  /** Connects once to each target, and forgets all others. */
  async check(targets: readonly PathTarget[]): Promise<void> {
    const results = await Promise.all(targets.map((target) => probeTcp(target, PROBE_TIMEOUT_MS)));
    const failed = targets.filter((_, at) => results[at] === 'silent' || results[at] === 'refused');
    this.#failures = new Map(
      failed.map((target) => {
        const misses = (this.#failures.get(keyOf(target))?.misses ?? 0) + 1;
        return [keyOf(target), { target, misses }];
      }),
    );
    this.#onChange();
  }
}
