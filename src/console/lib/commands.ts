/** The command line that does the same as each action of the console. */
import type {
  Action,
  DeployInput,
  LogsQuery,
  RequestsQuery,
} from '../../shared/console/protocol.ts';
import { shellQuote } from '../../shared/kit/shell-quote.ts';

const skein = (...words: readonly string[]): string =>
  ['skein', ...words.map(shellQuote)].join(' ');

/** A value that starts with a dash would be read as another flag. */
function flag(name: string, value: string | undefined): string[] {
  if (value === undefined || value === '') return [];
  return value.startsWith('-') ? [`${name}=${value}`] : [name, value];
}

const operands = (...words: readonly string[]): readonly string[] =>
  words.some((word) => word.startsWith('-')) ? ['--', ...words] : words;

export function actionCommand(action: Action): string {
  if ('node' in action) {
    const availability = action.verb === 'drain' ? 'drain' : 'active';
    return skein('node', 'update', '--availability', availability, ...operands(action.node));
  }
  const operand = action.verb === 'scale' ? `${action.service}=${action.replicas}` : action.service;
  return skein('service', action.verb, ...operands(operand));
}

export const rollbackCommand = (stack: string, release: number | undefined): string =>
  skein(
    'stack',
    'rollback',
    ...operands(stack),
    ...(release === undefined ? [] : [String(release)]),
  );

export const failoverCommand = (volume: string): string =>
  skein('volume', 'failover', ...operands(volume));

export const execCommand = (task: string): string => skein('exec', task, '--', 'sh');

export function logsCommand(query: LogsQuery & { readonly follow?: boolean }): string {
  const { since } = query;
  return skein(
    'logs',
    ...(query.follow === true ? ['--follow'] : []),
    ...(query.previous === true ? ['--previous'] : []),
    ...flag('--stack', query.stack),
    ...flag('--node', query.node),
    ...flag('--grep', query.text),
    ...flag('--since', since === undefined ? undefined : new Date(since).toISOString()),
    ...flag('--tail', query.tail?.toString()),
    ...operands(...(query.references ?? [])),
  );
}

export const requestsCommand = ({ until, ...query }: RequestsQuery, tail: number): string =>
  skein(
    'logs',
    '--requests',
    ...(until === undefined ? ['--follow'] : ['--until', new Date(until).toISOString()]),
    ...(['stack', 'node', 'host', 'path', 'status'] as const).flatMap((name) =>
      flag(`--${name}`, query[name]),
    ),
    ...flag('--tail', String(tail)),
    ...operands(...(query.references ?? [])),
  );

export function deployCommand(input: Omit<DeployInput, 'files'>): string {
  // The values may be secret. With this form, the shell refuses to run the command without them.
  const variables = Object.keys(input.variables).map((name) => `${name}=\${${name}?}`);
  const command = skein(
    'stack',
    'deploy',
    ...input.compose.flatMap((name) => flag('--compose-file', name)),
    ...(input.prune ? ['--prune'] : []),
    ...operands(input.stack),
  );
  return [...variables, command].join(' ');
}
