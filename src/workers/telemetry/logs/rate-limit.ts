/**
 * Limits how many of a task's lines are stored. It goes by the lines' own times, so catching up after a restart
 * drops nothing that would have been kept live.
 */
import { lineBytes } from '../../../shared/model/monitoring/stored-lines.ts';

export const RATE = {
  linesPerSecond: 2000,
  burstLines: 20_000,
  /** A line counts once more for each such length. */
  lineBytes: 1024,
} as const;

/** Lines are dropped for this long at a time. */
const PAUSE_US = 1_000_000;
/** The end of each pause is kept anyway: it may hold the reason for a crash. */
const KEPT_BYTES = 32 << 10;

export type Line = { readonly timeUs: number; readonly stderr: boolean; readonly data: Uint8Array };

export class RateLimit {
  readonly #emit: (line: Line) => void;
  readonly #onLoss: (cause: string) => void;
  #credit: number = RATE.burstLines;
  #creditUs = 0;
  #pause: { readonly untilUs: number; kept: Line[]; bytes: number; dropped: number } | undefined;

  constructor(emit: (line: Line) => void, onLoss: (cause: string) => void) {
    this.#onLoss = onLoss;
    this.#emit = emit;
  }

  get isPaused(): boolean {
    return this.#pause !== undefined;
  }

  /** Times must not decrease. */
  take(line: Line): void {
    if (this.#pause !== undefined && line.timeUs >= this.#pause.untilUs) this.release();
    if (this.#pause === undefined && this.#spend(line)) return this.#emit(line);
    const untilUs = line.timeUs + PAUSE_US;
    const pause = (this.#pause ??= { untilUs, kept: [], bytes: 0, dropped: 0 });
    pause.kept.push(line);
    pause.bytes += lineBytes(line);
    while (pause.bytes > KEPT_BYTES && pause.kept.length > 1) {
      pause.bytes -= lineBytes(pause.kept.shift() ?? line);
      pause.dropped += 1;
    }
  }

  /** Ends a pause: emits a line that counts what was dropped, and the lines that were held back. */
  release(): void {
    const { kept = [], dropped = 0 } = this.#pause ?? {};
    this.#pause = undefined;
    if (kept[0] !== undefined && dropped > 0) {
      const cause = 'the task logs too fast';
      this.#onLoss(cause);
      const text = `[skein: ${dropped} lines were not stored: ${cause}]`;
      this.#emit({ timeUs: kept[0].timeUs, stderr: true, data: Buffer.from(text) });
    }
    for (const line of kept) this.#emit(line);
  }

  #spend({ timeUs, data }: Line): boolean {
    const earned = ((timeUs - this.#creditUs) * RATE.linesPerSecond) / 1e6;
    this.#credit = Math.min(RATE.burstLines, this.#credit + earned);
    this.#creditUs = timeUs;
    const cost = 1 + Math.floor(data.length / RATE.lineBytes);
    if (this.#credit < cost) return false;
    this.#credit -= cost;
    return true;
  }
}
