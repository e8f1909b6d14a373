/**
 * Keeps the end of a command's output for a slow reader (ACC11). Two seconds after the command has exited, Docker
 * Engine discards what is still in its pipes, and reports nothing.
 */
import { EventEmitter, once } from 'node:events';

const CHECK_MS = 200;
/** The engine's two seconds, less some time to read the rest. */
const PATIENCE_MS = 1800;
/** The engine buffers at least this much before output stays in the pipes. */
const ENGINE_BUFFER_BYTES = 1e6;
/** The engine holds about 2 MiB for each of the two outputs. */
const AHEAD_BYTES = { call: 8 << 20, thread: 64 << 20 };

const INCOMPLETE =
  'the end of the output may be missing, because it was read too slowly for Docker Engine; write it to a file in the container, and use "skein cp"';

let threadBytes = 0;

/**
 * Reads `source` at the reader's pace while the command runs, and ahead of it afterwards. The caller ends `source`.
 * @throws after the last chunk, if the engine may have discarded some
 */
export async function* withTail(
  source: AsyncIterable<Buffer>,
  isRunning: () => Promise<boolean>,
): AsyncGenerator<Buffer> {
  const queue: Buffer[] = [];
  const events = new EventEmitter();
  /** What was read from the engine, and how long the engine had to wait. */
  const total = { bytes: 0, waitedMs: 0 };
  let whileRunning = { ...total };
  let queuedBytes = 0;
  let [isAsking, mayHaveExited, isOver] = [false, false, false];

  const count = (bytes: number): void => {
    queuedBytes += bytes;
    threadBytes += bytes;
  };
  const mustWait = (): boolean =>
    queuedBytes > 0 &&
    (!mayHaveExited || queuedBytes >= AHEAD_BYTES.call || threadBytes >= AHEAD_BYTES.thread);

  async function check(): Promise<void> {
    // The engine does not respond about a command while it waits for the rest of its output.
    if (isAsking) mayHaveExited = true;
    else if (queuedBytes > 0 || total.waitedMs > whileRunning.waitedMs + CHECK_MS) {
      const before = { ...total };
      isAsking = true;
      // If the engine has failed, so does `source`.
      mayHaveExited = !(await isRunning().catch(() => false));
      isAsking = false;
      if (!mayHaveExited) whileRunning = before;
    }
    events.emit('room');
  }

  async function fill(): Promise<void> {
    using _ = setInterval(() => void check(), CHECK_MS);
    for await (const chunk of source) {
      if (isOver) return;
      queue.push(chunk);
      count(chunk.length);
      total.bytes += chunk.length;
      events.emit('chunk');
      while (mustWait()) {
        const sinceMs = performance.now();
        await once(events, 'room');
        total.waitedMs += performance.now() - sinceMs;
      }
    }
    if (
      total.waitedMs - whileRunning.waitedMs >= PATIENCE_MS &&
      total.bytes - whileRunning.bytes >= ENGINE_BUFFER_BYTES
    )
      throw new Error(INCOMPLETE);
  }

  const filled = fill();
  const end = (): void => {
    isOver = true;
    events.emit('chunk');
  };
  filled.then(end, end);
  try {
    for (;;) {
      const chunk = queue.shift();
      if (chunk !== undefined) {
        count(-chunk.length);
        events.emit('room');
        yield chunk;
      } else if (isOver) return await filled;
      else await once(events, 'chunk');
    }
  } finally {
    isOver = true;
    count(-queuedBytes);
    events.emit('room');
  }
}
