/** The waits of `cluster patch`. Calls and logins fail for a while when a server reboots, so a wait outlasts them. */
import assert from 'node:assert/strict';
import type { Clock } from '../../../../shared/client/cluster.ts';
import { ClientError } from '../../../../shared/client/errors.ts';
import { RpcError } from '../../../../shared/rpc/errors.ts';
import { CommandError, ExitCode } from '../../command-error.ts';
import { exactSpanText } from '../../present/age.ts';
import type { State } from './state.ts';

const POLL_MS = 1000;
/** How often a wait says what it waits for. */
const REPORT_MS = 30_000;

/** What a wait still waits for; undefined when it is over. */
export type Why = string | undefined;

export const isTransient = (error: unknown): error is Error =>
  error instanceof RpcError || error instanceof ClientError;

type WaitOptions = {
  readonly clock: Clock;
  /** For each wait. */
  readonly timeoutMs: number;
  readonly read: () => Promise<State>;
  readonly report: (line: string) => void;
};

/** In each method, `failure` is a clause that says what a timeout means. */
export class Waits {
  readonly #options: WaitOptions;

  constructor(options: WaitOptions) {
    this.#options = options;
  }

  /** Waits that give up after this time at the latest. */
  within(limitMs: number): Waits {
    return new Waits({ ...this.#options, timeoutMs: Math.min(limitMs, this.#options.timeoutMs) });
  }

  /** Repeats the check until it names no obstacle. */
  async poll(failure: string, check: () => Promise<Why | void>): Promise<void> {
    const { clock, timeoutMs, report } = this.#options;
    const startMs = clock.nowMs();
    for (let reportedMs = startMs; ; await clock.sleep(POLL_MS)) {
      const why = await check().catch((error: unknown) => {
        if (!isTransient(error)) throw error;
        return error.message.replaceAll('\n', ' ');
      });
      if (why === undefined) return;
      const nowMs = clock.nowMs();
      if (nowMs - startMs > timeoutMs)
        throw new CommandError(
          `${failure} after ${exactSpanText(timeoutMs)}: ${why}`,
          ExitCode.TIMEOUT,
        );
      if (nowMs - reportedMs < REPORT_MS) continue;
      reportedMs = nowMs;
      report(`waiting: ${why}`);
    }
  }

  /** Like `poll`, but a timeout is no error. */
  async succeeds(check: () => Promise<Why>): Promise<boolean> {
    try {
      await this.poll('', check);
      return true;
    } catch (error) {
      if (error instanceof CommandError && error.exitCode === ExitCode.TIMEOUT) return false;
      throw error;
    }
  }

  until(failure: string, check: (state: State) => Why | Promise<Why>): Promise<void> {
    return this.poll(failure, async () => check(await this.#options.read()));
  }

  /** The first state that can be read. */
  async read(failure: string): Promise<State> {
    let state: State | undefined;
    await this.until(failure, (each) => void (state = each));
    return state ?? assert.fail('no state was read');
  }

  /** Needs two good states in a row, because the leader takes a moment to act on a change. */
  untilStable(failure: string, check: (state: State) => Why): Promise<void> {
    return this.until(failure, async (state) => {
      const why = check(state);
      if (why !== undefined) return why;
      await this.#options.clock.sleep(POLL_MS);
      return check(await this.#options.read());
    });
  }
}
