/** What a node says while it runs: JSON lines for programs, sentences on a terminal. */
import { type DestinationStream, type Logger, pino } from 'pino';
import { isRecord } from '../../shared/kit/is-record.ts';
import { RpcError } from '../../shared/rpc/errors.ts';
import { singleLine } from '../cli/terminal/terminal-text.ts';
import { paint, type Terminal } from '../cli/terminal/terminal.ts';

const COLORS = { warn: 'yellow', error: 'red', fatal: 'red' } as const;
const isColored = (level: string): level is keyof typeof COLORS => Object.hasOwn(COLORS, level);

/** `connect ECONNREFUSED` of an error, whatever else there is as it stands in JSON. */
function textOf(value: unknown): string {
  if (typeof value === 'string') return value;
  if (isRecord(value) && typeof value['message'] === 'string') return value['message'];
  return JSON.stringify(value);
}

/** `14:03:22 warn: a member is not reached: connect ECONNREFUSED (peer 10.0.0.2:2377)` */
export function sentence(line: string, terminal: Pick<Terminal, 'color'>): string {
  const record: unknown = JSON.parse(line);
  if (!isRecord(record)) return line;
  const { level, time, msg, error, err, ...rest } = record;
  const word = pino.levels.labels[Number(level)] ?? 'info';
  const clock = new Date(Number(time)).toTimeString().slice(0, 8);
  const mark = isColored(word) ? paint(terminal, COLORS[word], `${word}: `) : '';
  const why = error ?? err;
  const because = why === undefined ? '' : `: ${textOf(why)}`;
  const details = Object.entries(rest).map(([key, value]) => `${key} ${textOf(value)}`);
  const about = details.length === 0 ? '' : ` (${details.join(', ')})`;
  return `${paint(terminal, 'dim', clock)} ${mark}${singleLine(`${textOf(msg)}${because}${about}`)}\n`;
}

/** A failed call is an ordinary event: its stack is noise, and its message already includes its cause. */
export const errorRecord = (error: Error): unknown =>
  error instanceof RpcError
    ? { type: 'RpcError', message: error.message, name: error.name, code: error.code }
    : pino.stdSerializers.err(error);

/** Drops the lines that cannot be written, as on a full disk, and logs their number when it can. */
function lossyDestination(dest: number): DestinationStream {
  let stream: DestinationStream | undefined;
  let lost = 0;
  // A stream that has failed would keep every later line in memory.
  const discard = (): void => void (stream = undefined);
  const isWritten = (text: string): boolean => {
    (stream ??= pino.destination({ dest, sync: true }).on('error', discard)).write(text);
    return stream !== undefined;
  };
  const gap = (): string => {
    const msg = 'could not write some lines of the daemon log';
    return `\n${JSON.stringify({ level: pino.levels.values['warn'], time: Date.now(), lost, msg })}\n`;
  };
  return {
    write: (line) => void (lost = isWritten(lost > 0 ? gap() + line : line) ? 0 : lost + 1),
  };
}

/** On stderr. Node's own warnings come with it; those of features that it tries out concern nobody here. */
export function daemonLog(level: string, terminal: Terminal): Logger {
  const log = pino(
    {
      level,
      base: null,
      serializers: { error: level === 'debug' ? pino.stdSerializers.err : errorRecord },
    },
    process.stderr.isTTY
      ? { write: (line: string) => terminal.err(sentence(line, terminal)) }
      : lossyDestination(2),
  );
  process.removeAllListeners('warning').on('warning', (error) => {
    log[error.name === 'ExperimentalWarning' ? 'debug' : 'warn']({ error }, 'Node.js warning');
  });
  return log;
}
