/** Generates texts with variables, and files of variables. */
import type { Dice } from './dice.ts';

/** Few names, so that the shell, `.env` files, `env_file`s and `environment` often set the same one. */
export const NAMES = ['A', 'B', 'C', 'db_1', '_E'];
/** Names for the `.env` of included files. An `env_file` never uses them: only Skein would find them. */
export const INCLUDED_NAMES = ['I', 'J'];

const WORDS = [
  'x',
  'v1',
  'a-b',
  'two words',
  'a=b',
  'a:b',
  'p#q',
  'é✓',
  '/a/b',
  'a?b',
  'a+b',
  '%s',
];
const DOLLARS = ['$$', '$$Z', '$${Z}', '$(date)', '$1', '$ ', '$-', '$/'];
const OPERATORS = [':-', ':-', '-', ':+', '+'];

export const word = (dice: Dice): string => dice.pick(WORDS);

function variable(dice: Dice, names: readonly string[], depth: number): string {
  const name = dice.pick(names);
  if (dice.chance(0.0005)) return dice.pick([`\${${name}:?is required}`, `\${${name}?}`, '${a.b}']);
  const inner = (): string => dice.pick(['', word(dice), template(dice, names, depth + 1)]);
  return dice.oneOf(
    () => `$${name}${dice.pick(['.', '/', '-'])}`,
    () => `\${${name}}`,
    () => `\${${name}${dice.pick(OPERATORS)}${depth < 2 ? inner() : 'z'}}`,
    () => `\${${name}${dice.pick(OPERATORS)}${dice.pick(['d', '{k}', '{a: {b}} c'])}}`,
  );
}

export function template(dice: Dice, names: readonly string[], depth = 0): string {
  const parts = dice.times(1, 3, () =>
    dice.oneOf(
      () => word(dice),
      () => variable(dice, names, depth),
      () => variable(dice, names, depth),
      () => (dice.chance(0.4) ? dice.pick(DOLLARS) : '_'),
    ),
  );
  return parts.join('') + (depth === 0 && dice.chance(0.05) ? '$' : '');
}

/** A line break inside quotes. */
export const QUOTED_BREAK = '<\n>';
const ESCAPES = [
  '\\n',
  '\\t',
  '\\"',
  '\\\\',
  '\\$Z',
  '\\q',
  QUOTED_BREAK,
  ' # ',
  "'",
  '\\0132',
  '\\r',
  ' ',
];

function line(dice: Dice, sets: readonly string[], uses: readonly string[]): string {
  const name = dice.pick(sets);
  if (dice.chance(0.1)) return dice.pick(['', '# note', '  # A=1', '\t', '#"']);
  if (dice.chance(0.08)) return name;
  const text = (): string => (uses.length === 0 ? word(dice) : template(dice, uses));
  const escape = (): string => dice.pick(uses.length === 0 ? ['\\n', '\\"'] : ESCAPES);
  const value = dice.oneOf(
    text,
    text,
    () => `"${escape()}${text()}${escape()}"`,
    () => `'${text()}${dice.pick(['', '\\n', "\\'", '"', QUOTED_BREAK, ' # '])}'`,
    () => dice.pick(['', '""', "''", '1.10', 'a\\nb', "O'Brien", '{"a": 1}', '`x`', 'a\tb', '#x']),
  );
  const start = dice.pick(['', '', '', '', 'export ', '  ', '\t', 'export\t']);
  const sign = dice.pick([
    '=',
    '=',
    '=',
    '=',
    ' =',
    ': ',
    ...(value === '#x' ? [] : [' = ', '=\t']),
  ]);
  const end = value === '' ? '' : dice.pick(['', '', '', ' ', '\t', ' # note', '  #']);
  return `${start}${name}${value === '#x' ? '=' : sign}${value}${end}`;
}

/**
 * @param sets the names that it may set
 * @param uses the names that its values may refer to
 */
export const variableFile = (
  dice: Dice,
  sets: readonly string[],
  uses: readonly string[],
): string => `${dice.times(1, 5, () => line(dice, sets, uses)).join('\n')}\n`;

export const rawVariableFile = (dice: Dice): string =>
  dice
    .times(1, 3, () => {
      const rest = dice.pick(['', '="x" # y', '=$A', '= a ', '=', "='", '=a=b']);
      return `${dice.pick(['', '', '  ', '#'])}${dice.pick(NAMES)}${rest}\n`;
    })
    .join('');
