/** Reads a project's files with the variables that its cluster stores, if the files ask for those. */
import type { Cluster } from '../../shared/client/cluster.ts';
import { fetchVariables, listVariables, readVariables } from '../../shared/client/variables.ts';
import { shellQuote } from '../../shared/kit/shell-quote.ts';
import { patternOf } from '../../shared/model/previews.ts';
import { hasCode, Code } from '../../shared/rpc/errors.ts';
import type { DesiredCluster } from '../../shared/stack/cluster-file.ts';
import { readSummary } from '../../shared/stack/compose/compose-file.ts';
import type { Source } from '../../shared/stack/compose/project/project.ts';
import type { FileContext } from '../../shared/stack/outside.ts';
import { ConfigError } from '../../shared/stack/problems.ts';
import { StoredVariables } from '../../shared/stack/stored-variables.ts';
import { CommandError } from './command-error.ts';
import { withCluster } from './connection.ts';
import { namesText } from './present/plan.ts';
import type { Selection } from './remote/selection.ts';

/** The cluster to ask: an open connection, or the one that is selected with the files' `x-skein.context`. */
export type VariablesCluster = Cluster | ((ofFile?: string) => Promise<Selection>);

export type Reading = {
  readonly sources: readonly [Source, ...Source[]];
  readonly around: FileContext;
  /** The stack, if the command names it. */
  readonly name: string | undefined;
  /** Its name, if it is a preview. */
  readonly preview?: string;
  readonly cluster: VariablesCluster;
  /**
   * `needed`: connects only if the result depends on a stored value. `always`: also to find conflicts, or that the
   * stack has none. `names`: the same, but a caller that may not read the values gets stand-ins.
   */
  readonly fetch: 'needed' | 'always' | 'names';
};

export type Fetched = {
  readonly count: number;
  /** Undefined if the caller may not read them. */
  readonly values: ReadonlyMap<string, string> | undefined;
  /** The names that `env rm` has removed. */
  readonly removed?: readonly string[];
  readonly stored: StoredVariables;
};

/** The value of `--stack` with which `skein env` changes the stack's variables. */
const ownerOf = (stack: string, { preview }: Reading): string =>
  shellQuote(patternOf(preview ?? '') ?? stack);

async function fetchFrom(cluster: Cluster, stack: string, reading: Reading): Promise<Fetched> {
  const owner = ownerOf(stack, reading);
  try {
    const { variables, removed } = await fetchVariables(cluster, stack);
    const values = new Map(variables.map(({ name, value }) => [name, value]));
    const templates = new Map(
      variables.flatMap(({ name, template }) => (template ? [[name, template]] : [])),
    );
    return {
      count: values.size,
      values,
      removed,
      stored: new StoredVariables({ stack: owner, values, templates }),
    };
  } catch (error) {
    if (reading.fetch !== 'names' || !hasCode(error, Code.PERMISSION_DENIED)) throw error;
    const names = (await listVariables(cluster, stack)).map(({ name }) => name);
    return {
      count: names.length,
      values: undefined,
      stored: StoredVariables.ofNames(owner, names),
    };
  }
}

function attempt<T>(read: () => T): T | ConfigError {
  try {
    return read();
  } catch (error) {
    if (error instanceof ConfigError) return error;
    throw error;
  }
}

function refuseConflicts(stack: string, { conflicts }: StoredVariables): void {
  const lines = Array.from(conflicts, ([name, { from, through }]) => {
    const [source, fix] =
      from === 'shell' ? ['your shell', 'Unset it'] : ['an --env-file', 'Remove it there'];
    const use = through === undefined ? 'is stored for' : `is used by the stored ${through} of`;
    return `${name} ${use} stack ${stack}, and ${source} has another value. ${fix}, or run "skein env set --stack ${stack} ${name}"`;
  });
  if (lines.length > 0) throw new CommandError(lines);
}

const unreadable = (names: Iterable<string>): string =>
  `cannot compare the files: they need the value of ${namesText([...names])}, which this token may not read; ` +
  'use a deployer or an admin, or set the value in the shell';

/** @throws ConfigError from `read`, and CommandError if the variables are missing or conflict */
export async function readWithVariables<T>(
  reading: Reading,
  read: (around: FileContext) => T,
): Promise<{ readonly result: T; readonly fetched?: Fetched }> {
  const { sources, around, cluster } = reading;
  const unread = new StoredVariables();
  const offline = attempt(() => read({ ...around, stored: unread }));
  if (!(reading.fetch === 'needed' ? unread.isNeeded : unread.isRequested)) {
    if (offline instanceof ConfigError) throw offline;
    return { result: offline };
  }
  const project = readSummary(sources, around);
  const stack = reading.name ?? project.stack;
  const fetched = await (typeof cluster === 'function'
    ? withCluster((await cluster(project.context)).socket, (it) => fetchFrom(it, stack, reading))
    : fetchFrom(cluster, stack, reading));
  if (fetched.count === 0) {
    throw new CommandError(
      `cannot read the variables of stack ${stack}: the cluster has none; store them with "skein env import --stack ${ownerOf(stack, reading)} FILE"`,
    );
  }
  const { stored } = fetched;
  const result = attempt(() => read({ ...around, stored }));
  refuseConflicts(ownerOf(stack, reading), stored);
  if (!(result instanceof ConfigError)) return { result, fetched };
  if (stored.hidden.size === 0) throw result;
  throw new CommandError([unreadable(stored.hidden), ...result.message.split('\n')]);
}

/** The keys whose values a plan hides from a caller that may not read the variables. */
const HIDDEN_KEYS: ReadonlySet<string> = new Set([
  'environment',
  'secrets',
  'configs',
  'command',
  'entrypoint',
  'healthcheck',
]);

/** A stand-in anywhere else would show as a change. @throws CommandError */
export function requireComparable(
  { serviceVariables = [] }: DesiredCluster,
  { hidden }: StoredVariables,
): void {
  const shown = serviceVariables
    .flatMap(({ settings }) => settings.filter(({ key }) => !HIDDEN_KEYS.has(key)))
    .flatMap(({ uses }) => uses.map(({ name }) => name));
  const needed = hidden.intersection(new Set(shown));
  if (needed.size > 0) throw new CommandError(unreadable(needed));
}

/** For a deploy that holds the stack's lock. @throws CommandError if the values are no longer the fetched ones */
export async function requireUnchanged(
  cluster: Cluster,
  stack: string,
  fetched: Fetched | undefined,
): Promise<void> {
  if (fetched?.values === undefined) return;
  const [before, now] = [fetched.values, await readVariables(cluster, stack)];
  const names = new Set([...before.keys(), ...now.keys()]);
  const changed = [...names].filter((name) => before.get(name) !== now.get(name));
  if (changed.length === 0) return;
  throw new CommandError(
    `cannot deploy stack ${stack}: someone has changed ${namesText(changed)} since this command read the variables; nothing was changed. Run it again`,
  );
}
