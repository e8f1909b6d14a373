/** Interns strings that many rows share (service and node IDs, messages) as small numbers. */
import assert from 'node:assert/strict';
import { PrefixMap } from '../prefix-map.ts';

/** Numbers are dense, reference-counted and reused. 0 is the empty string, and is never freed. */
export class Interner {
  readonly #numbers = new PrefixMap<number>();
  readonly #texts: string[] = [''];
  readonly #byteLengths: number[] = [0];
  readonly #bytes: (Uint8Array | undefined)[] = [undefined];
  readonly #holders: number[] = [0];
  readonly #free: number[] = [];
  /** The last string added, because bulk writes repeat it. */
  #last = 0;

  /** The number of strings, not counting the empty one. */
  get size(): number {
    return this.#numbers.size;
  }

  /** Takes a reference to the string and returns its number. */
  add(text: string): number {
    if (text === '') return 0;
    const last = this.#last;
    const known = this.#texts[last] === text ? last : this.#numbers.get(text);
    if (known !== undefined) {
      this.#last = known;
      this.#holders[known]! += 1;
      return known;
    }
    const number = this.#free.pop() ?? this.#texts.length;
    this.#numbers.set(text, number);
    this.#texts[number] = text;
    this.#byteLengths[number] = Buffer.byteLength(text);
    this.#bytes[number] = undefined;
    this.#holders[number] = 1;
    return number;
  }

  hold(number: number): void {
    if (number !== 0) this.#holders[number]! += 1;
  }

  release(number: number): void {
    if (number === 0) return;
    const holders = (this.#holders[number]! -= 1);
    if (holders < 0) assert.fail(`string ${number} was released too often`);
    if (holders > 0) return;
    this.#numbers.delete(this.text(number));
    this.#texts[number] = '';
    this.#bytes[number] = undefined;
    this.#free.push(number);
  }

  /** The string's number, if it is interned. */
  find(text: string): number | undefined {
    return text === '' ? 0 : this.#numbers.get(text);
  }

  text(number: number): string {
    return this.#texts[number]!;
  }

  /** The string as UTF-8, encoded once. It is a copy, so that it does not retain Buffer's pool. */
  bytes(number: number): Uint8Array {
    return (this.#bytes[number] ??= new Uint8Array(Buffer.from(this.text(number))));
  }

  byteLength(number: number): number {
    return this.#byteLengths[number]!;
  }
}
