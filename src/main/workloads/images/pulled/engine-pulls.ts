/** For a companion: its engine pulls images by itself, so the ledger is written from the engine's events. */
import { pulledName } from '../../../../shared/spec/image-names.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { CollectorOptions } from './collector.ts';
import { type Engine, inspectImage, listImageIds, listPulls } from './engine.ts';
import { addToLedger, readLedger } from './ledger.ts';

const TIMEOUT_MS = 60_000;

type Options = Omit<CollectorOptions, 'disks'>;

export class EnginePulls {
  readonly #options: Options;
  /** Tasks that are past their pull. */
  readonly #prepared = new Set<string>();
  /** The images of such tasks, until the next check. */
  readonly #pending = new Set<string>();
  /** The images that were there at the start, and not from a task. An engine also reports a pull that brought nothing. */
  #foreign: Set<string> | undefined;
  readonly #sinceMs = Date.now();
  readonly #stopped = new AbortController();
  #work: Promise<void> = Promise.resolve();

  constructor(options: Options) {
    this.#options = options;
  }

  start(): void {
    this.#enqueue();
  }

  stop(): Promise<void> {
    this.#stopped.abort();
    return this.#work;
  }

  update({ id, status, spec: { runtime } }: Task): void {
    if (status.state < TaskState.READY || runtime?.case !== 'container') return;
    if (this.#prepared.has(id)) return;
    this.#prepared.add(id);
    if (this.#pending.size === 0) this.#enqueue();
    this.#pending.add(runtime.value.image);
  }

  remove(taskId: string): void {
    this.#prepared.delete(taskId);
  }

  #enqueue(): void {
    const { socketPath, log } = this.#options;
    const stopped = this.#stopped.signal;
    const signal = () => AbortSignal.any([stopped, AbortSignal.timeout(TIMEOUT_MS)]);
    this.#work = this.#work
      .then(() => this.#check({ socketPath, signal: signal() }))
      .catch((error: unknown) => {
        if (stopped.aborted) return;
        log.info({ error }, 'cannot tell which images were pulled; they will not be removed');
      });
  }

  async #check(engine: Engine): Promise<void> {
    const { directory } = this.#options;
    const names = new Set([...this.#pending].map(pulledName));
    this.#pending.clear();
    const ledger = new Map((await readLedger(directory)).map((entry) => [entry.id, entry]));
    const foreign = (this.#foreign ??= new Set(await listImageIds(engine)).difference(ledger));
    if (names.size === 0) return;
    const pulled = new Set((await listPulls(engine, this.#sinceMs)).map(pulledName));
    for (const name of names.intersection(pulled)) {
      const id = (await inspectImage(engine, name))?.Id;
      if (id === undefined || foreign.has(id) || ledger.get(id)?.references.includes(name))
        continue;
      await addToLedger(directory, id, name);
    }
  }
}
