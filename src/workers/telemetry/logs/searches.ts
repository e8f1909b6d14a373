/** The open searches of a node. Past a limit, the one whose reader has been idle longest is ended. */
import type { LogLine } from '../../../shared/model/monitoring/stored-lines.ts';
import type { Page, Search } from './search.ts';

export const SEARCHES = { countMax: 64, bytesMax: 128 << 20 } as const;

const ended = (): Error =>
  new Error('too many log searches are open, and this one was idle longest');

export class Searches {
  /** In the order of their last use. */
  readonly #open = new Map<number, Search>();

  add(id: number, search: Search): void {
    this.#open.set(id, search);
    this.#enforceLimits();
  }

  async next(id: number): Promise<Page> {
    const search = this.#open.get(id);
    if (search === undefined) throw ended();
    this.#open.delete(id);
    this.#open.set(id, search);
    const page = await search.next();
    if (!this.#open.has(id)) throw ended();
    if (page.isLast) this.close(id);
    this.#enforceLimits();
    return page;
  }

  offer(line: LogLine, of: Search['of']): void {
    for (const search of this.#open.values()) if (search.of === of) search.offer(line);
    if (line.number % 64 === 0) this.#enforceLimits();
  }

  close(id: number): void {
    this.#open.get(id)?.close();
    this.#open.delete(id);
  }

  closeAll(): void {
    for (const id of this.#open.keys()) this.close(id);
  }

  #enforceLimits(): void {
    let bytes = this.#open.values().reduce((sum, search) => sum + search.heldBytes, 0);
    for (const [id, { heldBytes }] of this.#open) {
      const isTooMany = this.#open.size > SEARCHES.countMax;
      if (!isTooMany && (bytes <= SEARCHES.bytesMax || this.#open.size === 1)) return;
      if (!isTooMany && heldBytes === 0) continue;
      bytes -= heldBytes;
      this.close(id);
    }
  }
}
