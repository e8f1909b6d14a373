/** The parts of a manager or a node: a list that starts in order and stops in reverse. */
import type { Log } from '../../log.ts';

/** Longer than the grace period for open connections. */
const SLOW_STOP_MS = 10_000;

/** A component whose `start` fails has cleaned up after itself; its `stop` is not called. */
export type Component = {
  readonly name: string;
  start?(): void | Promise<void>;
  stop?(): void | Promise<void>;
};

/** The components that have been started, in order. */
export class Components<C extends Component = Component> {
  readonly #started: C[] = [];
  readonly #log: Log;
  #stopped: Promise<void> | undefined;

  constructor(log: Log) {
    this.#log = log;
  }

  get all(): readonly C[] {
    return this.#started;
  }

  /** The component is in the list while it starts, so it misses no event that its own start causes. */
  async start(component: C): Promise<void> {
    this.#started.push(component);
    try {
      await component.start?.();
    } catch (error) {
      this.#started.splice(this.#started.indexOf(component), 1);
      throw error;
    }
  }

  /** Stops every component, also when one of them throws. Each stays in the list until it has stopped. */
  async [Symbol.asyncDispose](): Promise<void> {
    await (this.#stopped ??= this.#stopAll());
  }

  async #stopAll(): Promise<void> {
    await using stops = new AsyncDisposableStack();
    for (const component of this.#started) {
      stops.defer(() => void this.#started.pop());
      stops.defer(() => this.#stop(component));
    }
  }

  async #stop(component: C): Promise<void> {
    const warn = (): void =>
      this.#log.warn({ component: component.name }, 'still waiting for a component to stop');
    const timer = setInterval(warn, SLOW_STOP_MS).unref();
    try {
      await component.stop?.();
    } finally {
      clearInterval(timer);
    }
  }
}

/** Starts a list. If a start fails or the signal aborts, the components that have started are stopped again. */
export async function startAll(
  components: readonly Component[],
  signal: AbortSignal,
  log: Log,
): Promise<AsyncDisposable> {
  await using cleanup = new AsyncDisposableStack();
  const started = cleanup.use(new Components(log));
  for (const component of components) {
    signal.throwIfAborted();
    await started.start(component);
  }
  signal.throwIfAborted();
  return cleanup.move();
}
