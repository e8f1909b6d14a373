/** Whether a file or pipe on standard input is meant for this command (ACC1). */
import { fstatSync, readFileSync, statSync } from 'node:fs';

/** `shared`: the caller may still read it, as a `while read` loop or a script on a shell's input does. */
export function redirectedInput(): 'none' | 'own' | 'shared' {
  const input = fstatSync(0);
  if (!input.isFIFO() && !input.isFile()) return 'none';
  try {
    // dash, shell functions and sudo keep a redirected file open themselves, but do not read it.
    if (input.isFile())
      return /^pos:\s+0$/m.test(readFileSync('/proc/self/fdinfo/0', 'utf8')) ? 'own' : 'shared';
    const callers = statSync(`/proc/${process.ppid}/fd/0`);
    return callers.dev === input.dev && callers.ino === input.ino ? 'shared' : 'own';
  } catch {
    // There is no /proc, or the caller is another user's process, such as sudo.
    return 'shared';
  }
}
