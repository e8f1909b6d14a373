/** The standard input that `exec` and `run` pass on without `-i` (ACC13). */
import { fstatSync, statSync } from 'node:fs';
import { isatty } from 'node:tty';
import { loadFfi } from '../../../shared/host/ffi.ts';
import type { Terminal } from '../terminal/terminal.ts';

/** The same on Linux and macOS. */
const SEEK_CUR = 1;
const SILENCE_MS = 30_000;

/** Node has no call for a file's offset. */
function isPartlyRead(fd: number): boolean {
  const ffi = loadFfi();
  if (ffi === undefined) return false;
  const signature = { arguments: ['i32', 'i64', 'i32'], return: 'i64' } as const;
  return ffi.dlopen(null, { lseek: signature }).functions.lseek(fd, 0n, SEEK_CUR) > 0n;
}

/** `partly-read`: a file that the caller is reading, as a `while read` loop does. */
export function redirectedInput(): 'none' | 'pipe' | 'file' | 'partly-read' {
  const input = fstatSync(0);
  // ksh, sshd and Node use sockets as pipes.
  if (input.isFIFO() || input.isSocket()) return 'pipe';
  if (input.isFile()) return isPartlyRead(0) ? 'partly-read' : 'file';
  return isatty(0) || input.rdev === statSync('/dev/null').rdev ? 'none' : 'file';
}

/** Nothing shows whether a pipe was meant for this command. The notes explain a loop that ends early, and a wait. */
export async function* withPipeNotes(
  pipe: AsyncIterable<Uint8Array>,
  terminal: Pick<Terminal, 'err'>,
): AsyncGenerator<Uint8Array> {
  const note = (text: string): void => terminal.err(`Note: ${text} (-i hides this note)\n`);
  const silence = setTimeout(
    () => note('standard input is open but silent; if the command waits for it, add </dev/null'),
    SILENCE_MS,
  ).unref();
  let isFirst = true;
  try {
    for await (const bytes of pipe) {
      clearTimeout(silence);
      if (isFirst)
        note('the command gets the piped input; if your loop or script needs it, add </dev/null');
      isFirst = false;
      yield bytes;
    }
  } finally {
    clearTimeout(silence);
  }
}
