/**
 * The threads of an engine without threads: the real core behind two arrays. Messages take their time, the
 * array towards the core may be full, and the core may die at any of its messages, with half of its answers.
 */
import type { Sender } from '../../../src/shared/lanes/lane.ts';
import type {
  ThreadPoolOptions,
  Outlet,
  ThreadStats,
  ThreadIdentity,
  Threads,
} from '../../../src/main/base/threads/thread-options.ts';
import type { VirtualTime } from '../../../src/main/orchestration/leader/testing/virtual-time.ts';
import type { Random } from '../../../src/shared/kit/random.ts';

/** What runs in a thread. */
export type Core<Out> = {
  /** Returns when to be called again even if nothing comes. */
  readonly handle: (messages: readonly Out[]) => number | undefined;
};

export type ThreadWorld = { readonly time: VirtualTime; readonly random: Random };

/** A message is under way for so long at most. */
const PASSAGE_MS = 2;
/** Messages from which on a lane is full. */
const FULL = 8;
/** Until another thread takes the place of a dead one. */
const BACK_OFF_MS = 20;

class SimulatedLane<Out> implements Outlet<Out> {
  dropped = false;
  readonly #queue: Out[] = [];
  readonly #onSend: () => void;
  #waiting: (() => void)[] = [];

  constructor(onSend: () => void) {
    this.#onSend = onSend;
  }

  get full(): boolean {
    return !this.dropped && this.#queue.length >= FULL;
  }

  ready(): Promise<void> {
    if (!this.full) return Promise.resolve();
    return new Promise((resolve) => void this.#waiting.push(resolve));
  }

  send(message: Out): boolean {
    if (this.dropped) return false;
    this.#queue.push(message);
    this.#onSend();
    return true;
  }

  take(count: number): Out[] {
    const taken = this.#queue.splice(0, count);
    if (!this.full) this.#wake();
    return taken;
  }

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  drop(): void {
    this.dropped = true;
    this.#wake();
  }

  #wake(): void {
    for (const resolve of this.#waiting.splice(0)) resolve();
  }
}

type Life<Out, In> = {
  readonly place: ThreadIdentity;
  readonly lane: SimulatedLane<Out>;
  /** On their way to the owner. */
  readonly answers: In[];
  core: Core<Out> | undefined;
  isPlanned: boolean;
  /** The owner takes one piece after the other. */
  taken: Promise<void>;
};

export class SimulatedThreads<Out, In> implements Threads<Out> {
  readonly #options: ThreadPoolOptions<Out, In>;
  readonly #world: ThreadWorld;
  readonly #open: (answers: Sender<In>) => Core<Out>;
  #life: Life<Out, In> | undefined;
  #generation = 0;
  #isStopped = false;

  constructor(
    options: ThreadPoolOptions<Out, In>,
    world: ThreadWorld,
    open: (answers: Sender<In>) => Core<Out>,
  ) {
    this.#options = options;
    this.#world = world;
    this.#open = open;
  }

  readonly lane = (): Outlet<Out> | undefined => this.#life?.lane;
  readonly stats = (): readonly ThreadStats[] => [];

  readonly start = async (): Promise<void> => {
    this.#begin();
  };

  readonly stop = async (): Promise<void> => {
    this.#isStopped = true;
    await this.#end();
  };

  /** The thread dies as it stands; what it had said is still heard. */
  readonly kill = async (): Promise<void> => {
    await this.#end();
    if (!this.#isStopped) this.#world.time.after(BACK_OFF_MS, () => this.#begin());
  };

  /** The thread dies in the midst of its next answers. */
  breakNext = false;
  #hangsUntilMs = 0;

  /** The thread handles no message for this long. */
  hang(ms: number): void {
    this.#hangsUntilMs = this.#world.time.nowMs() + ms;
  }

  #begin(): void {
    if (this.#isStopped || this.#life !== undefined) return;
    this.#generation += 1;
    const place = { index: 0, generation: this.#generation };
    const lane = new SimulatedLane<Out>(() => this.#plan(life));
    const life: Life<Out, In> = {
      place,
      lane,
      answers: [],
      core: undefined,
      isPlanned: false,
      taken: Promise.resolve(),
    };
    this.#life = life;
    life.core = this.#open({
      full: false,
      ready: () => Promise.resolve(),
      send: (answer) => this.#answer(life, answer),
    });
    this.#options.onStart(lane, place);
  }

  async #end(): Promise<void> {
    const life = this.#life;
    if (life === undefined) return;
    this.#life = undefined;
    life.core = undefined;
    life.lane.drop();
    this.#deliver(life);
    await life.taken;
    this.#options.onEnd?.(life.place, 'it was killed');
  }

  #plan(life: Life<Out, In>, delayMs = this.#world.random.unit() * PASSAGE_MS): void {
    if (life.isPlanned) return;
    life.isPlanned = true;
    this.#world.time.after(delayMs, () => this.#run(life));
  }

  #run(life: Life<Out, In>): void {
    life.isPlanned = false;
    if (life.core === undefined) return;
    const { time, random } = this.#world;
    if (time.nowMs() < this.#hangsUntilMs)
      return this.#plan(life, this.#hangsUntilMs - time.nowMs() + 1);
    const againMs = life.core.handle(life.lane.take(1 + random.below(2 * FULL)));
    if (this.breakNext && life.answers.length > 0) {
      this.breakNext = false;
      life.answers.length = random.below(life.answers.length + 1);
      void this.kill();
      return;
    }
    if (!life.lane.isEmpty) this.#plan(life);
    else if (againMs !== undefined) {
      time.after(Math.max(0, againMs - time.nowMs()), () => this.#plan(life, 0));
    }
  }

  #answer(life: Life<Out, In>, answer: In): boolean {
    if (life.core === undefined && life !== this.#life) return false;
    if (life.answers.length === 0) {
      const delayMs = this.#world.random.unit() * PASSAGE_MS;
      this.#world.time.after(delayMs, () => this.#deliver(life));
    }
    life.answers.push(answer);
    return true;
  }

  #deliver(life: Life<Out, In>): void {
    const answers = life.answers.splice(0);
    if (answers.length === 0) return;
    life.taken = life.taken.then(() => this.#hand(life, answers));
  }

  /** Each piece has a turn of its own. */
  async #hand({ lane, place }: Life<Out, In>, answers: readonly In[]): Promise<void> {
    const { cut, onMessages } = this.#options;
    const [first = [], ...later] = cut?.(answers) ?? [answers];
    await onMessages(first, lane, place);
    for (const piece of later) {
      await new Promise<void>((resolve) => void this.#world.time.turns.soon(resolve));
      await onMessages(piece, lane, place);
    }
  }
}
