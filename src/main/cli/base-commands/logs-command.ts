/** What `skein logs` and `skein stack logs` share. */
import { Flags, type Interfaces } from '@oclif/core';
import type { FoundLine, LogQuery } from '../../../shared/client/log-search/query.ts';
import {
  filterOf,
  type FoundRequest,
  type RequestQuery,
  searchRequests,
} from '../../../shared/client/log-search/requests.ts';
import { searchLogs } from '../../../shared/client/log-search/search.ts';
import { shortTaskName } from '../../../shared/client/logs/logged-task.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { LOG_SEARCH } from '../../../shared/model/monitoring/log-store.ts';
import { filterProblem } from '../../../shared/model/monitoring/request-log.ts';
import { integerOf, SyntaxProblem } from '../../../shared/spec/syntax/problem.ts';
import { durationMsOf } from '../../../shared/spec/syntax/quantities.ts';
import { timeMsOf } from '../../../shared/spec/syntax/times.ts';
import { realEnv } from '../../env.ts';
import { projectFlags } from '../project.ts';
import { ProjectCommand } from './project-command.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { forFlag } from '../flags/flag-map.ts';
import { singleLine } from '../terminal/terminal-text.ts';

export const logsFlags = {
  ...projectFlags,
  node: Flags.string({
    description: 'Show only lines from this node; repeatable',
    multiple: true,
    multipleNonGreedy: true,
  }),
  since: Flags.string({
    description:
      'Show only lines newer than a duration or timestamp, e.g. 10m, 2d or 2026-01-31T10:00:00Z',
  }),
  until: Flags.string({
    description: 'Show only lines older than a duration or timestamp',
    exclusive: ['follow'],
  }),
  tail: Flags.string({
    char: 'n',
    description: 'Number of lines to show from the end of the merged logs, or "all"',
    default: 'all',
  }),
  grep: Flags.string({
    description: 'Show only lines that contain this text (case-sensitive, not a pattern)',
  }),
  requests: Flags.boolean({
    description: 'Show the HTTP requests that routes received, instead of task logs',
    exclusive: ['previous', 'raw'],
  }),
  host: Flags.string({
    description: 'With --requests, show only this host, e.g. shop.example.com or *.example.com',
    dependsOn: ['requests'],
  }),
  path: Flags.string({
    description: 'With --requests, show only paths that start with this one, e.g. /api/',
    dependsOn: ['requests'],
  }),
  status: Flags.string({
    description: 'With --requests, show only these statuses, e.g. 404 or 4xx,5xx',
    dependsOn: ['requests'],
  }),
  'slower-than': Flags.string({
    description: 'With --requests, show only requests that took longer than this, e.g. 1s or 250ms',
    dependsOn: ['requests'],
  }),
  previous: Flags.boolean({
    char: 'p',
    description: 'Show only the task of each replica that ended last',
    exclusive: ['follow'],
  }),
  follow: Flags.boolean({ char: 'f', description: 'Keep streaming new log lines' }),
  timestamps: Flags.boolean({ char: 't', description: 'Prefix each line with its timestamp' }),
  raw: Flags.boolean({ description: 'Do not prefix lines with the task and node names' }),
  format: Flags.string({
    description: 'Output format: text, or json (one object per line)',
    options: ['text', 'json'],
    default: 'text',
  }),
};

type LogsFlags = Interfaces.InferredFlags<typeof logsFlags>;

const LINE_END = Buffer.from('\n');

function searchTextOf(text: string): string {
  if (Buffer.byteLength(text) <= LOG_SEARCH.textBytesMax) return text;
  throw new SyntaxProblem(`the text is longer than ${LOG_SEARCH.textBytesMax} bytes`);
}

const timeOf = (flag: string, text: string | undefined): number | undefined =>
  text === undefined ? undefined : forFlag(flag, () => timeMsOf(text, realEnv.nowMs()));

const filterText = (flag: 'host' | 'path' | 'status', flags: LogsFlags): string | undefined =>
  forFlag(flag, () => {
    const problem = filterProblem(filterOf({ [flag]: flags[flag] }));
    if (problem !== undefined) throw new SyntaxProblem(problem);
    return flags[flag];
  });

function queryOf(flags: LogsFlags): LogQuery & RequestQuery {
  const { since, until, tail, grep } = flags;
  return {
    nodes: flags.node ?? [],
    sinceMs: timeOf('since', since),
    untilMs: timeOf('until', until),
    text: forFlag('grep', () => searchTextOf(grep ?? '')),
    tail:
      tail === 'all' ? undefined : forFlag('tail', () => integerOf(tail, 0, LOG_SEARCH.tailMax)),
    host: filterText('host', flags),
    path: filterText('path', flags),
    status: filterText('status', flags),
    slowerThanMs: forFlag('slower-than', () => durationMsOf(flags['slower-than'] ?? '0')),
    previous: flags.previous,
    follow: flags.follow,
  };
}

/** `2026-01-31T10:00:00.123456Z`. */
function timeTextOf(timeUs: number): string {
  const millis = new Date(Math.floor(timeUs / 1000)).toJSON() ?? '1970-01-01T00:00:00.000Z';
  return `${millis.slice(0, -1)}${String(timeUs % 1000).padStart(3, '0')}Z`;
}

function jsonOf({ task, nodeName, timeUs, stderr, data }: FoundLine): string {
  return JSON.stringify({
    time: timeTextOf(timeUs),
    stack: task.stack,
    service: task.serviceName,
    serviceId: task.serviceId,
    task: task.slotName,
    taskId: task.taskId,
    node: nodeName,
    nodeId: task.nodeId,
    stream: stderr ? 'stderr' : 'stdout',
    message: Buffer.from(data).toString(),
  });
}

function bytesOf(line: FoundLine, flags: LogsFlags): Uint8Array[] {
  if (flags.format === 'json') return [Buffer.from(jsonOf(line)), LINE_END];
  const time = flags.timestamps ? `${timeTextOf(line.timeUs)} ` : '';
  const prefix = flags.raw ? '' : singleLine(`${shortTaskName(line.task)}@${line.nodeName} | `);
  return [Buffer.from(`${time}${prefix}`), line.data, LINE_END];
}

function requestText({ timeUs, ...request }: FoundRequest, { format }: LogsFlags): string {
  const time = `${timeTextOf(timeUs).slice(0, -4)}Z`;
  if (format === 'json') return JSON.stringify({ time, ...request });
  const { service, node, client, status, method, host, path, durationMs, bytes, error } = request;
  const sizes = `${durationMs}ms ${sizeText(bytes)}`;
  const remark = [request.byProxy && 'proxy', error].filter(Boolean).join(': ');
  const text = `${client} ${status} ${method} ${host || '-'}${path} ${sizes}`;
  return singleLine(`${time} ${service || '-'}@${node} | ${text}${remark && ` (${remark})`}`);
}

/** Lines that are written at once. */
const WRITE_LINES = 500;

type Show = (cluster: Cluster, of: Pick<LogQuery, 'references' | 'stack'>) => Promise<void>;

export abstract class LogsCommand extends ProjectCommand {
  protected async showLogs(flags: LogsFlags, connect: (show: Show) => Promise<void>) {
    const filters = queryOf(flags);
    const interrupt = new AbortController();
    const onInterrupt = (): void => interrupt.abort();
    const onNote = (text: string): void => this.terminal.err(`warning: ${singleLine(text)}\n`);
    process.once('SIGINT', onInterrupt);
    // The reader of the pipe is gone.
    process.stdout.once('error', onInterrupt);
    const options = { signal: interrupt.signal, onNote };
    const print = async <Line>(
      batches: AsyncIterable<readonly Line[]>,
      partsOf: (line: Line) => Uint8Array[],
    ): Promise<void> => {
      for await (const lines of batches) {
        for (let at = 0; at < lines.length && !interrupt.signal.aborted; at += WRITE_LINES) {
          const parts = lines.slice(at, at + WRITE_LINES).flatMap(partsOf);
          await this.terminal.pour('out', Buffer.concat(parts));
        }
      }
    };
    try {
      await connect((cluster, of) => {
        const query = { ...filters, ...of };
        return flags.requests
          ? print(searchRequests(cluster, query, options), (each) => [
              Buffer.from(requestText(each, flags)),
              LINE_END,
            ])
          : print(searchLogs(cluster, query, options), (line) => bytesOf(line, flags));
      });
    } finally {
      process.off('SIGINT', onInterrupt);
      process.stdout.off('error', onInterrupt);
    }
  }
}
