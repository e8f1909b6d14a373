/** Whether a file or pipe on standard input is meant for this command (ACC1). */
import { fstatSync, readFileSync, statSync } from 'node:fs';
import { basename } from 'node:path';

/** The nearest ancestor that is not a wrapper such as `timeout`, whose command line ends with this one. */
function callerPid(): string {
  const own = `\0${process.argv.slice(2).join('\0')}\0`;
  for (let pid = String(process.ppid); ;) {
    const line = readFileSync(`/proc/${pid}/cmdline`, 'utf8');
    const program = line.endsWith(own) ? line.slice(0, -own.length).split('\0').at(-1) : '';
    if (!basename(program ?? '').startsWith('skein')) return pid;
    pid = /^PPid:\s+(\d+)$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1] ?? '';
  }
}

/** `shared`: the caller may still read it, as a `while read` loop or a script on a shell's input does. */
export function redirectedInput(): 'none' | 'own' | 'shared' {
  const input = fstatSync(0);
  if (!input.isFIFO() && !input.isFile()) return 'none';
  try {
    // dash, shell functions and sudo keep a redirected file open themselves, but do not read it.
    if (input.isFile())
      return /^pos:\s+0$/m.test(readFileSync('/proc/self/fdinfo/0', 'utf8')) ? 'own' : 'shared';
    const callers = statSync(`/proc/${callerPid()}/fd/0`);
    return callers.dev === input.dev && callers.ino === input.ino ? 'shared' : 'own';
  } catch {
    // There is no /proc, or the caller is another user's process.
    return 'shared';
  }
}
