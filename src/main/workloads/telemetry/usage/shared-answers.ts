/** Answers that callers share while they are pending, and for a while after they have arrived. */
export class SharedAnswers<T> {
  readonly #keepMs: number;
  readonly #answers = new Map<string, Promise<T>>();

  constructor(keepMs: number) {
    this.#keepMs = keepMs;
  }

  get size(): number {
    return this.#answers.size;
  }

  has(key: string): boolean {
    return this.#answers.has(key);
  }

  /** Calls `ask` once with the keys that have no answer, if there are any. Answers can include other keys. */
  get(keys: readonly string[], ask: (missing: readonly string[]) => Promise<T>): Promise<T[]> {
    const missing = keys.filter((key) => !this.#answers.has(key));
    if (missing.length > 0) {
      const answer = ask(missing);
      for (const key of missing) this.#answers.set(key, answer);
      const forget = (): void => missing.forEach((key) => this.#answers.delete(key));
      answer.then(() => setTimeout(forget, this.#keepMs).unref(), forget);
    }
    return Promise.all(new Set(keys.flatMap((key) => this.#answers.get(key) ?? [])));
  }
}
