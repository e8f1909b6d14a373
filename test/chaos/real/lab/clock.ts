/** The wall clock of a host's Skein. Docker, the containers and the commands keep the machine's time. */
import assert from 'node:assert/strict';
import { existsSync, renameSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { FAKE_CLOCK } from '../../../support/fake-clock.ts';

/** For how long libfaketime keeps the offset that it has read. */
const CACHE_SECONDS = 1;

export class Clock {
  readonly #file: string;

  constructor(file: string) {
    this.#file = file;
  }

  /** Makes Skein load libfaketime from its next start on. */
  install(): void {
    this.#write(0);
  }

  /** Runs the command that follows it with this clock, if it is installed. */
  get skeinPrefix(): readonly string[] {
    if (!existsSync(this.#file)) return [];
    return [
      'env',
      ...FAKE_CLOCK,
      `FAKETIME_TIMESTAMP_FILE=${this.#file}`,
      `FAKETIME_CACHE_DURATION=${CACHE_SECONDS}`,
      'NO_FAKE_STAT=1',
      'FAKE_UTIME=0',
    ];
  }

  /** Sets the clock ahead for `action`, and then corrects it. */
  async whileAhead<T>(hours: number, action: () => Promise<T>): Promise<T> {
    assert.ok(existsSync(this.#file), 'Skein has started without libfaketime');
    await this.#set(hours);
    try {
      return await action();
    } finally {
      await this.#set(0);
    }
  }

  async #set(hours: number): Promise<void> {
    this.#write(hours);
    await sleep(2000 * CACHE_SECONDS);
  }

  /** Skein must never read an empty file. */
  #write(hours: number): void {
    writeFileSync(`${this.#file}.new`, `+${hours}h`);
    renameSync(`${this.#file}.new`, this.#file);
  }
}
