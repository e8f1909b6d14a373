/** Runs many short scripts on a host at once, although sshd allows a connection only ten sessions. */
import { setImmediate as nextIteration } from 'node:timers/promises';
import { ClientError } from '../../../shared/client/errors.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { valuesOf } from './facts.ts';
import type { Shell } from './ports.ts';

/** A batch travels in one argument, which Linux limits to 128 KiB. */
const SCRIPTS_MAX = 32;

/** A pipe keeps only short writes in one piece, so each line is written by itself. */
const RUN = `set +e
run() {
  said=$(sh -ec "$2" 2>&1); echo "code $1=$?"
  printf '%s\\n' "$said" | while IFS= read -r line; do printf '%s\\n' "line $1=$line"; done
}`;

/** Uses one session at a time, for all scripts that are waiting. A script's output includes its standard error. */
export function batched(shell: Shell, hostName: string): Shell {
  let waiting: string[] = [];
  let latest = Promise.resolve('');
  async function send(scripts: string[], previous: Promise<string>): Promise<string> {
    await Promise.allSettled([previous]);
    await nextIteration();
    const calls = scripts.splice(0).map((script, index) => `run ${index} ${shellQuote(script)} &`);
    return shell([RUN, ...calls, 'wait'].join('\n'), 'run commands');
  }
  return async (script, action) => {
    if (waiting.length === 0 || waiting.length === SCRIPTS_MAX) {
      waiting = [];
      latest = send(waiting, latest);
    }
    const index = waiting.push(script) - 1;
    const output = await latest;
    const lines = valuesOf(output, `line ${index}`);
    if (valuesOf(output, `code ${index}`)[0] === '0') return lines.join('\n');
    throw new ClientError('failed', `cannot ${action} on ${hostName}: ${lines.join(' ')}`);
  };
}
