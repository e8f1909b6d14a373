/** Which variables the cluster can store for a stack. */

/** A literal value, or a template: a text with Compose's `${NAME}` and `$$`, which refers to other variables. */
export type Definition = {
  readonly name: string;
  readonly value: string;
  readonly template?: string;
};

export const isSameDefinition = (a: Definition, b: Definition | undefined): boolean =>
  a.template ? a.template === b?.template : !b?.template && a.value === b?.value;

/** Of a stack's names, values and authors together, and also of its expanded values. */
export const VARIABLES_BYTES_MAX: number = 256 * 1024;

/** These select the stack and its files, so they are needed before the cluster is known. */
export const isComposeSetting = (name: string): boolean => name.startsWith('COMPOSE_');

/**
 * Begins the template of a line that used its own name, as `A=${A:-1}` does: Compose lets the shell change such a line
 * even in `env_file`. The real reference would be a cycle for a manager, while every version expands this one to nothing.
 */
export const USES_OWN_NAME = '${COMPOSE_OWN_NAME+}';

/** Why the variable cannot be stored. An invalid name is not quoted, because it may contain a value. */
export function variableProblem({ name, value, template }: Definition): string | undefined {
  if (!/^(?!#)[^\s=\p{C}]+$/u.test(name))
    return 'a name must not be empty, begin with #, or contain =, spaces or control characters';
  if (isComposeSetting(name))
    return `${name} is a setting of Compose, which cannot be stored; set it in the shell of every deploy`;
  return (template || value).includes('\0')
    ? `the value of ${name} contains a NUL character`
    : undefined;
}
