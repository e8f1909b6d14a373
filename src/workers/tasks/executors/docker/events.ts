/**
 * One stream of engine events for all containers of this node, dispatched to waiters by container. If the stream
 * breaks, all waiters are woken to inspect their containers, and the next watch reopens it.
 */
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import type Docker from 'dockerode';
import { call } from '../../../../shared/host/docker/calls.ts';
import { RunClock } from './run-clock.ts';
import { NODE_ID_LABEL } from './settings.ts';

/** A paused container wakes its waiters this often. */
const LONG_PAUSE_MS = 15_000;

/** A wait for the next change of a container; `stop` must be called. */
export type Watch = {
  readonly changed: Promise<void>;
  readonly hasChanged: () => boolean;
  /** From a `die` event. */
  readonly exitCode: () => number | undefined;
  readonly stop: () => void;
};

type ContainerEnd = { readonly isKnown: boolean; readonly signals: readonly number[] };

/** Gets the event's action, or undefined when the stream has broken. */
type Waiter = (action: string | undefined, exitCode: string | undefined) => void;

export class EngineEvents {
  /** How often the stream has broken, which it does when the engine stops. */
  breaks = 0;
  readonly #docker: Docker;
  readonly #nodeId: string;
  readonly #waiters = new Map<string, Set<Waiter>>();
  readonly #signals = new Map<string, number>();
  readonly #pauses = new Map<string, NodeJS.Timeout>();
  readonly #clocks = new Map<string, RunClock>();
  #opening: Promise<void> | undefined;
  #stream: Readable | undefined;

  constructor(docker: Docker, nodeId: string) {
    this.#docker = docker;
    this.#nodeId = nodeId;
  }

  /**
   * Watches for a container's next change. Call it before inspecting the container, then wait.
   *
   * @param hasStarted ignores `start`, which can arrive after the call's response. A restart begins with `die`.
   */
  async watch(containerName: string, { hasStarted = false } = {}): Promise<Watch> {
    this.#opening ??= this.#open();
    await this.#opening;
    const { promise, resolve } = Promise.withResolvers<void>();
    let hasChanged = false;
    let exitCode: number | undefined;
    const waiter: Waiter = (action, code) => {
      if (hasStarted && action === 'start') return;
      if (action === 'die' && code !== undefined) exitCode = Number(code);
      hasChanged = true;
      resolve();
    };
    const waiters = this.#waiters.get(containerName) ?? new Set();
    this.#waiters.set(containerName, waiters.add(waiter));
    const stop = (): void => {
      if (waiters.delete(waiter) && waiters.size === 0) this.#waiters.delete(containerName);
    };
    return { changed: promise, hasChanged: () => hasChanged, exitCode: () => exitCode, stop };
  }

  /** A value that stays the same only while the engine has not restarted. Undefined if it has just gone away. */
  async connection(): Promise<object | undefined> {
    await (this.#opening ??= this.#open());
    return this.#stream;
  }

  /** The last signal that the engine has sent to a container since its start. */
  signalOf(containerName: string): number | undefined {
    return this.#signals.get(containerName);
  }

  /** What the engine remembers of a container's end. It keeps its last 256 events, and none across its restart. */
  async endOf(containerId: string, startedAt: string): Promise<ContainerEnd> {
    const options = {
      since: Date.parse(startedAt) / 1000,
      until: Date.now() / 1000,
      filters: JSON.stringify({ container: [containerId], event: ['kill', 'die'] }),
    };
    const lines = await call(async () => text(await this.#docker.getEvents(options)));
    const events = lines.split('\n').map(eventOf);
    return {
      isKnown: events.some(({ Action }) => Action === 'die'),
      signals: events.flatMap(({ Action, Actor }) =>
        Action === 'kill' ? Number(Actor?.Attributes?.signal) : [],
      ),
    };
  }

  /** The clock knows the pauses that began while the stream was open. */
  clockOf(containerName: string): RunClock {
    const clock = this.#clocks.get(containerName) ?? new RunClock();
    this.#clocks.set(containerName, clock);
    return clock;
  }

  close(): void {
    this.#stream?.destroy();
  }

  async #open(): Promise<void> {
    try {
      const filters = JSON.stringify({
        type: ['container'],
        label: [`${NODE_ID_LABEL}=${this.#nodeId}`],
        event: ['start', 'kill', 'die', 'health_status', 'pause', 'unpause', 'destroy'],
      });
      const stream = await call(() => this.#docker.getEvents({ filters }));
      this.#stream = stream instanceof Readable ? stream : new Readable().wrap(stream);
      this.#read(this.#stream);
    } catch (error) {
      this.#opening = undefined;
      throw error;
    }
  }

  #read(stream: Readable): void {
    let rest = '';
    stream.setEncoding('utf8').on('data', (chunk: string) => {
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() ?? '';
      for (const event of lines.map(eventOf)) this.#take(event);
    });
    const broken = (): void => {
      if (this.#stream !== stream) return;
      this.breaks += 1;
      this.#opening = undefined;
      this.#stream = undefined;
      for (const name of this.#pauses.keys()) this.#endPause(name);
      for (const name of this.#waiters.keys()) this.#wake(name);
    };
    stream.once('error', broken);
    stream.once('close', broken);
  }

  #take({ Action: action, Actor }: EngineEvent): void {
    const { name = '', exitCode, signal } = Actor?.Attributes ?? {};
    if (action === 'kill') return void this.#signals.set(name, Number(signal));
    if (action === 'start' || action === 'destroy') this.#signals.delete(name);
    this.#endPause(name);
    if (action === 'destroy') this.#clocks.delete(name);
    if (action !== 'pause') return this.#wake(name, action, exitCode);
    this.clockOf(name).pause();
    this.#wakeWhilePaused(name);
  }

  #wakeWhilePaused(name: string): void {
    const wake = (): void => {
      this.#wakeWhilePaused(name);
      this.#wake(name, 'pause');
    };
    this.#pauses.set(name, setTimeout(wake, LONG_PAUSE_MS).unref());
  }

  #endPause(name: string): void {
    clearTimeout(this.#pauses.get(name));
    this.#pauses.delete(name);
    this.#clocks.get(name)?.resume();
  }

  #wake(containerName: string, action?: string, exitCode?: string): void {
    for (const waiter of this.#waiters.get(containerName) ?? []) waiter(action, exitCode);
  }
}

type EngineEvent = {
  readonly Type?: string;
  readonly Action?: string;
  readonly Actor?: {
    readonly ID?: string;
    readonly Attributes?: {
      readonly name?: string;
      readonly exitCode?: string;
      readonly signal?: string;
    };
  };
};

export function eventOf(line: string): EngineEvent {
  if (line.trim() === '') return {};
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the engine's own format
  return JSON.parse(line) as EngineEvent;
}
