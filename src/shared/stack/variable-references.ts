/**
 * Expands the references between a stack's stored variables (ENV21). The result is what Compose reads in an empty
 * shell from a file that has each definition before its uses.
 *
 * The manager expands them for each reader, so no client ever gets a reference as a value. It refuses a change after
 * which they could not be expanded. Clients run the same check first, so that they ask for no needless confirmation.
 *
 * No error names a missing variable: after an unquoted `$`, that name is the rest of a password.
 */
import { sizeText } from '../kit/size-text.ts';
import { type Definition, VARIABLES_BYTES_MAX } from '../model/variables.ts';
import { failedPrecondition } from '../rpc/refusals.ts';
import { SyntaxProblem } from '../spec/syntax/problem.ts';
import { interpolated } from './source/interpolation.ts';

const CHAIN_MAX = 30;
/** Stops a single value long before it is too large for a string. `${NAME:+text}` looks up more than it yields. */
const LOOKED_UP_MAX = 64 * VARIABLES_BYTES_MAX;

const TOO_LARGE = `with their references expanded, they would exceed the limit of ${sizeText(VARIABLES_BYTES_MAX)}. Put large values into secrets`;

type Wording = {
  /** What cannot be done. */
  readonly action: string;
  /** The cause and the fix, for a variable whose reference has no value. */
  readonly unresolved: (name: string) => string;
};

/** @throws RpcError FailedPrecondition */
function expand<T extends Definition>(
  stack: string,
  definitions: readonly T[],
  { action, unresolved }: Wording,
): readonly T[] {
  const byName = new Map(definitions.map((each) => [each.name, each]));
  const done = new Map<string, T>();
  const open = new Set<string>();
  let [bytes, lookedUp] = [0, 0];
  const refuse = (cause: string): never => {
    throw failedPrecondition(`cannot ${action} of stack ${stack}: ${cause}`);
  };
  const valueOf = (name: string): string | undefined => {
    const definition = byName.get(name);
    const value = definition && (done.get(name) ?? finish(definition)).value;
    lookedUp += value?.length ?? 0;
    if (lookedUp > LOOKED_UP_MAX) refuse(TOO_LARGE);
    return name === 'COMPOSE_PROJECT_NAME' ? stack : value;
  };
  const filled = (name: string, template: string): string => {
    if (open.has(name)) refuse(`the references of ${name} lead back to it. Remove one of them`);
    if (open.size >= CHAIN_MAX) refuse(`${name} ends a chain of more than ${CHAIN_MAX} references`);
    open.add(name);
    try {
      const missing = (): string => refuse(unresolved(name));
      return interpolated(template, { valueOf, missing, hasShortForm: true });
    } catch (error) {
      // The message of `${NAME:?message}` is a part of the value.
      if (error instanceof SyntaxProblem) return refuse(unresolved(name));
      throw error;
    } finally {
      open.delete(name);
    }
  };
  const finish = (definition: T): T => {
    const { name, template } = definition;
    const result = template ? { ...definition, value: filled(name, template) } : definition;
    bytes += Buffer.byteLength(result.value);
    if (bytes > VARIABLES_BYTES_MAX) refuse(TOO_LARGE);
    done.set(name, result);
    return result;
  };
  for (const definition of definitions) if (!done.has(definition.name)) finish(definition);
  return [...done.values()];
}

/** The variables with their values, each after those that it uses. */
export const expanded = <T extends Definition>(stack: string, stored: readonly T[]): readonly T[] =>
  expand(stack, stored, {
    action: 'read the variables',
    unresolved: (name) => `${name} refers to a variable that has no value`,
  });

/** @throws RpcError if these variables cannot be expanded */
export const afterStoring = (stack: string, all: readonly Definition[]): readonly Definition[] =>
  expand(stack, all, {
    action: 'store the variables',
    unresolved: (name) =>
      `${name} refers to a variable that has no value, and your shell is not read; nothing was changed. ` +
      'Define that variable. For a literal $, put the value in single quotes, or import with --format raw',
  });

/** @throws RpcError if the remaining variables cannot be expanded */
export function afterRemoving(
  stack: string,
  stored: readonly Definition[],
  names: readonly string[],
): readonly Definition[] {
  const removed = new Set(names);
  const remaining = stored.filter(({ name }) => !removed.has(name));
  return expand(stack, remaining, {
    action: `delete ${names.join(', ')}`,
    unresolved: (name) =>
      `${name} would refer to a variable that has no value; nothing was changed. Change or delete ${name} too`,
  });
}
