/** What happens in a run, line by line: to be read, and as a digest that identifies the run. */
import { createHash, type Hash } from 'node:crypto';

export type Listen = (line: string) => void;

export class Trace {
  readonly #hash = createHash('sha256');
  readonly #listen: Listen | undefined;
  /** Lines that the hash has not got yet: a call of it costs more than a line. */
  #pending = '';

  /** @param listen hears every line */
  constructor(listen?: Listen) {
    this.#listen = listen;
  }

  note(atMs: number, what: string, content?: Uint8Array): void {
    const line = `${atMs.toFixed(3)} ${what}`;
    this.#pending += `${line}\n`;
    if (content !== undefined) this.#flush().update(content);
    this.#listen?.(line);
  }

  digest(): string {
    return this.#flush().copy().digest('hex').slice(0, 16);
  }

  #flush(): Hash {
    this.#hash.update(this.#pending);
    this.#pending = '';
    return this.#hash;
  }
}
