/** The marks of writes. Data on a simulated disk is the mark of its last write, which names all earlier ones. */
import type { Part } from './project.ts';

export type Write = {
  readonly mark: string;
  readonly part: Part;
  /** The name of the volume that it was made to. */
  readonly volume: string;
  /** The last write that the data had before. */
  readonly parent: Write | undefined;
  /** By the true time: when it was written, or when a task last returned to it. */
  sinceMs: number;
  /** The leader has learned that the data with this write is no longer as it was sent or created. */
  isReported: boolean;
  /** A command or a problem has said that tasks will not see it. */
  isGivenUp: boolean;
  /** A command has said that it will be deleted. */
  isDoomed: boolean;
};

export class Writes {
  readonly #byData = new Map<string, Write>();
  readonly #all: Write[] = [];

  add(part: Part, volume: string, data: string | undefined, nowMs: number): Write {
    const mark = `${part.key}${this.#all.length + 1}`;
    const parent = this.lastIn(data);
    const write = {
      mark,
      part,
      volume,
      parent,
      sinceMs: nowMs,
      isReported: false,
      isGivenUp: false,
      isDoomed: false,
    };
    this.#byData.set(mark, write);
    this.#all.push(write);
    return write;
  }

  /** A restored volume holds the ID of its backup. */
  alias(id: string, data: string | undefined): void {
    const write = this.lastIn(data);
    if (write !== undefined) this.#byData.set(id, write);
  }

  /** Undefined for empty or incomplete data. */
  lastIn(data: string | undefined): Write | undefined {
    return this.#byData.get(data ?? '');
  }

  /** The oldest first. */
  of(part: Part): Write[] {
    return this.#all.filter((write) => write.part === part);
  }

  /** The writes that any of this data has. */
  in(...data: readonly (string | undefined)[]): Set<Write> {
    const found = new Set<Write>();
    for (const each of data)
      for (let write = this.lastIn(each); write && !found.has(write); write = write.parent)
        found.add(write);
    return found;
  }
}
