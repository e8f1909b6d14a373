/** Changes the files of a directory at random, as a running task might. */
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { join } from 'node:path';
import type { Random } from '../../../shared/kit/random.ts';
import { LARGE_BYTES } from '../survey.ts';

const DIRECTORIES = ['a', 'b', 'c'];
const FILES_PER_DIRECTORY = 8;

export class RandomWriter {
  readonly #root: string;
  readonly #random: Random;

  /** Fills the directory. */
  constructor(root: string, random: Random) {
    this.#root = root;
    this.#random = random;
    for (const directory of DIRECTORIES) {
      fs.mkdirSync(join(root, directory));
      for (let name = 0; name < FILES_PER_DIRECTORY; name += 1) {
        const size = directory === 'a' && name === 0 ? LARGE_BYTES : random.below(300_000);
        fs.writeFileSync(join(root, directory, String(name)), this.#bytes(size));
      }
    }
  }

  /** Makes one change of each kind. */
  everyChange(): void {
    for (const change of this.#changes) this.#apply(change);
  }

  oneChange(): void {
    this.#apply(this.#pick(this.#changes));
  }

  readonly #changes: readonly ((path: string, size: number, at: number) => void)[] = [
    (path, _size, at) => this.#write(path, at, this.#bytes(1 + this.#random.below(20_000))),
    (path, size, at) => this.#write(path, at, Buffer.alloc(size - at)),
    (path, size, at) => [at, size].forEach((length) => fs.truncateSync(path, length)),
    (path, _size, at) => execFileSync('fallocate', ['-p', '-o', String(at), '-l', '128K', path]),
    (path, _size, at) => fs.truncateSync(path, at),
    (path, size) => fs.truncateSync(path, size + this.#random.below(1 << 20)),
    (path, size) => this.#write(path, size, this.#bytes(5000)),
    (path) => this.#swap(path, this.#file()),
    () => this.#swap(this.#directory(), this.#directory()),
    (path) => this.#replace(path, (next) => fs.writeFileSync(next, this.#bytes(9000))),
    (path) => this.#replace(path, (next) => fs.linkSync(this.#file(), next)),
    (path, _size, at) => {
      execFileSync('touch', ['-r', path, `${path}.time`]);
      this.#write(path, at, this.#bytes(1));
      execFileSync('touch', ['-r', `${path}.time`, path]);
      fs.rmSync(`${path}.time`);
    },
  ];

  #apply(change: (path: string, size: number, at: number) => void): void {
    const path = this.#file();
    const { size } = fs.statSync(path);
    change(path, size, this.#random.below(Math.max(1, size)));
  }

  #pick<T>(all: readonly T[]): T {
    const picked = all[this.#random.below(all.length)];
    if (picked === undefined) throw new Error('there is nothing to pick');
    return picked;
  }

  #directory(): string {
    return join(this.#root, this.#pick(DIRECTORIES));
  }

  #file(): string {
    return join(this.#directory(), String(this.#random.below(FILES_PER_DIRECTORY)));
  }

  #bytes(length: number): Buffer {
    const words = Uint32Array.from({ length: Math.ceil(length / 4) }, () => this.#random.next());
    return Buffer.from(words.buffer, 0, length);
  }

  #write(path: string, at: number, data: Buffer): void {
    const file = fs.openSync(path, 'r+');
    fs.writeSync(file, data, 0, data.length, at);
    fs.closeSync(file);
  }

  #swap(one: string, other: string): void {
    if (one === other) return;
    fs.renameSync(one, `${one}.old`);
    fs.renameSync(other, one);
    fs.renameSync(`${one}.old`, other);
  }

  #replace(path: string, create: (next: string) => void): void {
    create(`${path}.new`);
    fs.rmSync(path);
    fs.renameSync(`${path}.new`, path);
  }
}
