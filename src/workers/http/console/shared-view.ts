/** Keeps one view up to date for all pages that show it with the same rights. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Changes, POLL_MS, type Scope } from '../../../shared/client/changes.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { isGone } from '../../../shared/client/outage.ts';
import { patchBetween } from '../../../shared/console/patch.ts';
import { Code, hasCode, type RpcError } from '../../../shared/rpc/errors.ts';
import { frame, type FrameSource } from './event-stream.ts';

export const GATHER_MS = 250;
const RETRY_MS = 500;
/** A read that takes longer marks the view as stale. */
const SLOW_MS = 3000;

export type ViewContext = {
  /** Aborted when the last page has left. */
  readonly signal: AbortSignal;
  /** Renders the view again without reading it. */
  readonly rerender: () => void;
  /** The view cannot be read now, so it is rendered from the last read. */
  readonly isStale: () => boolean;
};

export type ViewSource<View> = {
  /** The changes after which it is read again. Without it, it is read every second. */
  readonly scope?: () => Scope;
  /** Whether it waits for a change that no watch reports. It is then also read every `POLL_MS`. */
  readonly isPolled?: () => boolean;
  /** Reads with the token of one of the pages, and returns the function that renders what was read. */
  readonly read: (cluster: Cluster) => Promise<() => View>;
};

export type Viewer = { readonly cluster: Cluster; readonly wake: () => void };

type Stale = { readonly since: number; readonly reason: string };

/** An object may be removed between two calls of one read, hence NotFound. */
export const isTransient = (error: unknown): error is RpcError =>
  isGone(error) ||
  [Code.DEADLINE_EXCEEDED, Code.RESOURCE_EXHAUSTED, Code.NOT_FOUND].some((code) =>
    hasCode(error, code),
  );

export class SharedView<View extends object> {
  readonly #source: ViewSource<View>;
  readonly #watcher: Pick<Cluster, 'watch' | 'clock'>;
  readonly #ended = new AbortController();
  readonly #viewers = new Set<Viewer>();
  readonly #failures = new WeakMap<Viewer, unknown>();
  #render: (() => View) | undefined;
  #view: View | undefined;
  #stale: Stale | undefined;
  /** The frames that lead to the current view, by the view that a page has. */
  #frames = new Map<View | undefined, string>();
  #watching: { readonly key: string; readonly changes: Changes } | undefined;

  /** @param watcher only signals changes; no data of it reaches a page */
  constructor(
    open: (context: ViewContext) => ViewSource<View>,
    watcher: Pick<Cluster, 'watch' | 'clock'>,
  ) {
    this.#watcher = watcher;
    this.#source = open({
      signal: this.ended,
      rerender: () => this.#publish(),
      isStale: () => this.#stale !== undefined,
    });
  }

  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /** The view's frames: all of it first, then patches. */
  join(viewer: Viewer, signal: AbortSignal): FrameSource {
    const current = this.#add(viewer, signal);
    let sent: View | undefined;
    let sentStale: Stale | undefined;
    return {
      take: () => {
        const [view, stale] = [current(), this.#stale];
        const change = view === undefined || view === sent ? '' : this.#frameFrom(sent, view);
        const state = frame(stale === undefined ? { type: 'fresh' } : { type: 'stale', ...stale });
        const text = change + (stale === sentStale ? '' : state);
        [sent, sentStale] = [view, stale];
        return text;
      },
    };
  }

  /** For a small view: `frameOf` all of it, whenever it has changed. */
  joinWhole(viewer: Viewer, signal: AbortSignal, frameOf: (view: View) => string): FrameSource {
    const current = this.#add(viewer, signal);
    let sent: View | undefined;
    return {
      take: () => {
        const view = current();
        return view === undefined || view === sent ? '' : frameOf((sent = view));
      },
    };
  }

  #add(viewer: Viewer, signal: AbortSignal): () => View | undefined {
    this.#viewers.add(viewer);
    signal.addEventListener('abort', () => this.#remove(viewer));
    if (this.#viewers.size === 1) void this.#run();
    return () => {
      if (this.#failures.has(viewer)) throw this.#failures.get(viewer);
      return this.#view;
    };
  }

  #remove(viewer: Viewer): void {
    this.#viewers.delete(viewer);
    if (this.#viewers.size === 0) this.#ended.abort();
  }

  #fail(viewers: Iterable<Viewer>, error: unknown): void {
    for (const viewer of viewers) {
      this.#failures.set(viewer, error);
      this.#remove(viewer);
      viewer.wake();
    }
  }

  #frameFrom(sent: View | undefined, view: View): string {
    return this.#frames.getOrInsertComputed(sent, () => {
      if (sent === undefined) return frame({ type: 'view', view });
      const patch = patchBetween(sent, view);
      return patch === undefined ? '' : frame({ type: 'patch', patch });
    });
  }

  #publish(): void {
    const [before, view] = [this.#view, this.#render?.()];
    if (view === undefined) return;
    const patch = before && patchBetween(before, view);
    if (before !== undefined && patch === undefined) return;
    this.#view = view;
    this.#frames = new Map(patch && [[before, frame({ type: 'patch', patch })]]);
    for (const { wake } of this.#viewers) wake();
  }

  #setStale(reason: string | undefined, since = Date.now()): void {
    if (reason === this.#stale?.reason) return;
    this.#stale = reason === undefined ? undefined : { since: this.#stale?.since ?? since, reason };
    this.#publish();
    for (const { wake } of this.#viewers) wake();
  }

  async #run(): Promise<void> {
    for (let [viewer] = this.#viewers; viewer !== undefined; [viewer] = this.#viewers) {
      try {
        await this.#read(viewer);
        await this.#untilChange();
      } catch (error) {
        if (hasCode(error, Code.UNAUTHENTICATED)) this.#fail([viewer], error);
        else if (isTransient(error) && this.#source.scope !== undefined) await this.#retry(error);
        else this.#fail(this.#viewers, error);
      }
    }
  }

  async #retry(error: RpcError): Promise<void> {
    if (error.code !== Code.NOT_FOUND) this.#setStale(error.message);
    this.#watching?.changes[Symbol.dispose]();
    this.#watching = undefined;
    await sleep(RETRY_MS);
  }

  async #read({ cluster }: Viewer): Promise<void> {
    const startMs = Date.now();
    const reason = 'the manager is slow to answer; it may be waiting for a leader';
    using _ = setTimeout(() => this.#setStale(this.#stale?.reason ?? reason, startMs), SLOW_MS);
    const scope = this.#source.scope?.();
    const key = JSON.stringify(scope);
    if (scope !== undefined && key !== this.#watching?.key) {
      this.#watching?.changes[Symbol.dispose]();
      const gathering = { ...scope, pauseMsMin: GATHER_MS };
      this.#watching = { key, changes: await Changes.open(this.#watcher, gathering, this.ended) };
    }
    this.#render = await this.#source.read(cluster);
    if (this.#stale === undefined) this.#publish();
    else this.#setStale(undefined);
  }

  async #untilChange(): Promise<void> {
    if (this.#watching === undefined) await sleep(1000, undefined, { signal: this.ended });
    // If the read has changed the scope, a change in the new one may already have been missed.
    else if (this.#watching.key === JSON.stringify(this.#source.scope?.())) {
      await this.#watching.changes.next(this.#source.isPolled?.() === true ? POLL_MS : undefined);
    }
  }
}
