/** Reassembles the lines of task logs. */
import type { LogMessage } from '../../wire/gen/logbroker.ts';

const LINE_END = 0x0a;
/** A line that is longer is written in pieces. */
const LINE_BYTES_MAX = 1 << 20;

export type Line = { readonly of: LogMessage; readonly bytes: Buffer };

/**
 * Puts lines together again: engines cut them at 16 KiB, and only the last part has a line end. What other
 * tasks write in between does not come into them.
 */
export class LogLines {
  readonly #begun = new Map<string, { readonly of: LogMessage; readonly parts: Uint8Array[] }>();

  /** The line that this message ends, if it does. */
  take(message: LogMessage): Line | undefined {
    if (this.#begun.size === 0 && message.data.at(-1) === LINE_END)
      return { of: message, bytes: Buffer.from(message.data) };
    const key = `${message.context.taskId} ${message.stream}`;
    const { of, parts } = this.#begun.get(key) ?? { of: message, parts: [] };
    parts.push(message.data);
    const length = parts.reduce((sum, part) => sum + part.length, 0);
    if (message.data.at(-1) !== LINE_END && length < LINE_BYTES_MAX) {
      this.#begun.set(key, { of, parts });
      return undefined;
    }
    this.#begun.delete(key);
    return { of, bytes: whole(parts) };
  }

  /** The lines that have no line end yet. */
  *rest(): Generator<Line, void> {
    for (const { of, parts } of this.#begun.values()) yield { of, bytes: whole(parts) };
    this.#begun.clear();
  }
}

/** The lines of these batches. Those without an end come last, also before an error. No batch is empty. */
export async function* wholeLines(
  batches: AsyncIterable<readonly LogMessage[]>,
): AsyncGenerator<readonly Line[]> {
  const lines = new LogLines();
  try {
    for await (const messages of batches) {
      yield* unlessEmpty(
        messages.map((each) => lines.take(each)).filter((line) => line !== undefined),
      );
    }
  } catch (error) {
    yield* unlessEmpty([...lines.rest()]);
    throw error;
  }
  yield* unlessEmpty([...lines.rest()]);
}

const unlessEmpty = (lines: readonly Line[]): (readonly Line[])[] =>
  lines.length > 0 ? [lines] : [];

function whole(parts: readonly Uint8Array[]): Buffer {
  const isEnded = parts.at(-1)?.at(-1) === LINE_END;
  return Buffer.concat(isEnded ? parts : [...parts, Buffer.of(LINE_END)]);
}
