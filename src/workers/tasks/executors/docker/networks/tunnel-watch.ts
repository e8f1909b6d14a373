/** Notices a tunnel that another program has deleted, set down or taken off its bridge (rule DOC103). */
import { hasInterface } from '../../../../../shared/host/docker/reach.ts';
import { RoutingChanges } from '../../../../../shared/host/netlink.ts';
import { run } from '../../../../../shared/host/run.ts';
import type { ExecutorLog } from '../../../../../shared/host/tasks/output.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';

const PERIOD_MS = 10_000;

const ip = (...words: readonly string[]): Promise<string> =>
  run('ip', words, { timeoutMs: 30_000 });

type Watched = { readonly bridge: string; readonly reopen: () => Promise<unknown> };

export class TunnelWatch {
  readonly #log: ExecutorLog;
  /** By the tunnel's interface. */
  readonly #watched = new Map<string, Watched>();
  readonly #timer = setInterval(() => void this.#check(), PERIOD_MS).unref();
  readonly #changes = new RoutingChanges();
  #isChecking = false;

  constructor(log: ExecutorLog) {
    this.#log = log;
  }

  /** Watches until the bridge is gone. Skein itself deletes a tunnel only after that. */
  add(tunnel: string, watched: Watched): void {
    this.#watched.set(tunnel, watched);
  }

  close(): void {
    clearInterval(this.#timer);
    this.#watched.clear();
    this.#changes.close();
  }

  /** Such a tunnel has lost its forwarding entries, which a new one gets. */
  async #deleteDetached(): Promise<void> {
    const watched = [...this.#watched];
    const links = await ip('-o', 'link', 'show', 'type', 'vxlan');
    for (const [tunnel, { bridge }] of watched) {
      const words = links
        .split('\n')
        .map((line) => line.split(/[ :@<,>]+/))
        .find(([, name]) => name === tunnel);
      if (words === undefined || (words.includes('UP') && words.includes('master'))) continue;
      if (hasInterface(bridge)) await ip('link', 'del', tunnel);
    }
  }

  async #check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    try {
      if (this.#watched.size > 0 && this.#changes.take()) await this.#deleteDetached();
      for (const [tunnel, { bridge, reopen }] of this.#watched) {
        if (hasInterface(tunnel)) continue;
        if (hasInterface(bridge)) {
          this.#log.warn(
            { tunnel },
            "a network's tunnel was deleted or disabled; creating it again",
          );
          await reopen();
        } else this.#watched.delete(tunnel);
      }
    } catch (error) {
      // The next check then reads the interfaces again.
      this.#changes.close();
      this.#log.warn({ problem: whyOf(error) }, "cannot restore a network's tunnel");
    } finally {
      this.#isChecking = false;
    }
  }
}
