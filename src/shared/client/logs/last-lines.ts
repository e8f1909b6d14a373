/** The last lines that a task wrote. For a failed task they usually contain the reason. */
import { RpcError } from '../../rpc/errors.ts';
import type { Cluster } from '../cluster.ts';
import { LogLines } from './log-lines.ts';

const LINES = 500;
/** Of a longer log: its end, and before that the first and last lines that look like a cause. */
const SHOWN = { end: 30, causes: 5 } as const;
const CAUSE = /error|exception|fatal|panic|emerg|crit|caused by|cannot|denied|not found|failed/i;
const STACK_FRAME = /^\s+(?:at|from|File) /;
/** A node that is down does not answer. */
const TIMEOUT_MS = 5000;

export type LastLines = {
  /** Each with its line end. */
  readonly lines: readonly string[];
  /** Why the log could not be read, or not all of it. */
  readonly error: string | undefined;
};

/** A stack trace or shutdown notices can follow the cause by many lines. */
export function excerptOf(lines: readonly string[]): readonly string[] {
  if (lines.length <= SHOWN.end + 2 * SHOWN.causes) return lines;
  const endAt = lines.length - SHOWN.end;
  const causes = lines
    .slice(0, endAt)
    .flatMap((line, at) => (CAUSE.test(line) && !STACK_FRAME.test(line) ? at : []));
  const kept = new Set([...causes.slice(0, SHOWN.causes), ...causes.slice(-SHOWN.causes)]);
  return lines.flatMap((line, at) => {
    if (at >= endAt || kept.has(at)) return line;
    return kept.has(at - 1) ? '[...]\n' : [];
  });
}

/** In characters: a whole line, its start if the cause comes later, and the text before that cause. */
const SHORT = { line: 200, start: 40, lead: 30 } as const;

/** A JSON record often has its error after a long request. */
function shortened(line: string): string {
  const text = line.trimEnd();
  if (text.length <= SHORT.line) return line;
  const from = text.search(CAUSE) - SHORT.lead;
  const isLate = from > SHORT.line / 2;
  const rest = isLate ? `${text.slice(0, SHORT.start)}...${text.slice(from)}` : text;
  const end = rest.length > SHORT.line ? '...' : '';
  return `${rest.slice(0, SHORT.line).toWellFormed()}${end}\n`;
}

const shapeOf = (line: string): string => line.replaceAll(/[\da-f-]*\d[\da-f-]*/g, '0');

/** Cuts long lines. Of consecutive long lines that differ only in numbers and IDs, it keeps the last one. */
export function shortenedLines(lines: readonly string[]): readonly string[] {
  const short = lines.map(shortened);
  let repeats = 0;
  return short.flatMap((line, at) => {
    const isRepeated = line !== lines[at] && shapeOf(line) === shapeOf(short[at + 1] ?? '');
    const count = repeats + 1;
    repeats = isRepeated ? count : 0;
    if (isRepeated) return [];
    return count === 1 ? line : `${line.trimEnd()} [${count} similar lines]\n`;
  });
}

export async function lastLines(
  { logs }: Pick<Cluster, 'logs'>,
  taskId: string,
  signal?: AbortSignal,
): Promise<LastLines> {
  // The log broker counts from the end with -(n + 1).
  const request = { selector: { taskIds: [taskId] }, options: { tail: -(LINES + 1) } };
  const options = { timeoutMs: TIMEOUT_MS, ...(signal && { signal }) };
  const assembler = new LogLines();
  const found = [];
  let error: string | undefined;
  try {
    for await (const { messages } of logs.SubscribeLogs(request, options)) {
      found.push(...messages.flatMap((message) => assembler.take(message) ?? []));
    }
  } catch (thrown) {
    if (!(thrown instanceof RpcError)) throw thrown;
    error = thrown.message;
  }
  const lines = [...found, ...assembler.rest()].slice(-LINES).map(({ bytes }) => bytes.toString());
  return { lines: excerptOf(lines), error };
}
