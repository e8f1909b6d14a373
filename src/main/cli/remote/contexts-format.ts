/** The text of `contexts.yaml`. */
import * as v from 'valibot';
import { parse, stringify } from 'yaml';
import { whyOf } from '../../../shared/kit/why.ts';
import type { Learned } from '../../cluster/ssh/learned.ts';
import { CommandError } from '../command-error.ts';

export type Context = {
  /** `ssh://` addresses of managers. */
  readonly addresses: readonly string[];
  /** The cluster's ID, if a manager was reached when the context was added. */
  readonly cluster?: string | undefined;
  /** `ssh://` addresses by node ID, also of workers. */
  readonly hosts?: Readonly<Record<string, string>> | undefined;
  /** For each address that came from the cluster, and not from the user. */
  readonly learned?: Readonly<Record<string, Learned>> | undefined;
};

export type Contexts = {
  readonly current: string;
  readonly all: ReadonlyMap<string, Context>;
};

const LEARNED = v.object({
  hostKeys: v.array(v.string()),
  settings: v.exactOptional(v.array(v.string())),
});
/** Loose, so that a context keeps the keys of a later version. */
const ENTRY = v.looseObject({
  name: v.string(),
  addresses: v.pipe(v.array(v.string()), v.minLength(1, 'expected at least one address')),
  cluster: v.optional(v.string()),
  hosts: v.optional(v.record(v.string(), v.string())),
  learned: v.optional(v.record(v.string(), LEARNED)),
});
const FILE = v.object({
  current: v.optional(v.string()),
  contexts: v.optional(v.array(ENTRY), []),
});

/** @throws CommandError */
export function parseContexts(text: string, path: string, defaultContext: string): Contexts {
  const invalid = (reason: string): CommandError =>
    new CommandError(`cannot read ${path}: ${reason}; correct or delete the file`);
  let data: unknown;
  try {
    data = parse(text, { schema: 'failsafe', logLevel: 'error' });
  } catch (error) {
    throw invalid(whyOf(error).split(/:?\n/)[0] ?? '');
  }
  const result = v.safeParse(FILE, data ?? {});
  if (!result.success) {
    const [issue] = result.issues;
    throw invalid(`${v.getDotPath(issue) ?? 'top level'}: ${issue.message}`);
  }
  const { current = defaultContext, contexts } = result.output;
  return { current, all: new Map(contexts.map(({ name, ...context }) => [name, context])) };
}

export const formatContexts = ({ current, all }: Contexts): string =>
  stringify(
    { current, contexts: [...all].map(([name, context]) => ({ name, ...context })) },
    { aliasDuplicateObjects: false, lineWidth: 0 },
  );
