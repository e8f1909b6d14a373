/**
 * Files of variables, as the Compose Specification reads them: `NAME=VALUE` or `NAME: VALUE` on a line,
 * with quotes, comments, and `export` in front. A name alone takes the value that it has outside.
 */
import { SyntaxProblem } from '../../spec/syntax/problem.ts';
import { interpolated, type Variables } from './interpolation.ts';
import type { Problem } from './tree.ts';

/** A name may have colons in it when an equals sign follows: `Logging:Level=info`. */
const NAMES = [/^([^\s=]+?)[^\S\n]*(?:=|:(?=\s|$))/, /^([^\s=:]+):/];
const ALONE = /^([^\s=:]+)[^\S\n]*(?:#[^\n]*)?(?=\n|$)/;
const QUOTED = /^[^\S\n]*(?:'(?<single>(?:\\[^]|[^'\\])*)'|"(?<double>(?:\\[^]|[^"\\])*)")/;
const END = /^[^\S\n]*(?:#[^\n]*)?(?=\n|$)/;

const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '\\': '\\',
  '"': '"',
};

/**
 * @param file its name, for the places of problems
 * @param outside for names alone and for `${NAME}` in values; what the file itself has set goes first
 * @param problems where it tells what is wrong
 */
export function variablesOf(
  text: string,
  outside: Variables,
  { file, problems }: { readonly file: string; readonly problems: Problem[] },
): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  const variables = {
    ...outside,
    valueOf: (name: string): string | undefined => found.get(name) ?? outside.valueOf(name),
  };
  let rest = text.replaceAll('\r\n', '\n');
  let line = 1;
  for (;;) {
    const [space = ''] = /^(?:\s|#[^\n]*)*/.exec(rest) ?? [];
    line += lineEnds(space);
    rest = rest.slice(space.length);
    if (rest === '') return found;
    let length = rest.search(/\n|$/);
    try {
      const setting = settingAt(rest, variables);
      if (setting.value !== undefined) found.set(setting.name, setting.value);
      ({ length } = setting);
    } catch (error) {
      if (!(error instanceof SyntaxProblem)) throw error;
      problems.push({ file, line, column: 1, text: error.message });
    }
    line += lineEnds(rest.slice(0, length));
    rest = rest.slice(length);
  }
}

/** `NAME=VALUE` on a line, with everything after the sign as it stands. */
export const rawVariablesOf = (text: string): ReadonlyMap<string, string> =>
  new Map(
    text
      .split(/\r?\n/)
      .filter((line) => /^[^#=]+=/.test(line))
      .map((line) => {
        const equals = line.indexOf('=');
        return [line.slice(0, equals).trim(), line.slice(equals + 1)];
      }),
  );

const lineEnds = (text: string): number => text.split('\n').length - 1;

type Setting = {
  readonly name: string;
  readonly value: string | undefined;
  /** Of its text. */
  readonly length: number;
};

function settingAt(text: string, variables: Variables): Setting {
  const prefix = /^export[^\S\n]+(?![=:])/.exec(text)?.[0].length ?? 0;
  const rest = text.slice(prefix);
  const alone = ALONE.exec(rest);
  if (alone !== null) {
    const [all, name = ''] = alone;
    return { name, value: variables.valueOf(name), length: prefix + all.length };
  }
  const match = NAMES.map((pattern) => pattern.exec(rest)).find((found) => found !== null);
  if (match === undefined) {
    const line = text.split('\n', 1)[0] ?? '';
    throw new SyntaxProblem(`"${line}" is not an environment variable; write NAME=VALUE`);
  }
  const [all, name = ''] = match;
  const { value, length } = valueAt(rest.slice(all.length), name, variables);
  return { name, value, length: prefix + all.length + length };
}

function valueAt(text: string, name: string, variables: Variables): Omit<Setting, 'name'> {
  const quoted = QUOTED.exec(text);
  if (quoted === null) {
    const line = text.split('\n', 1)[0] ?? '';
    if (/^\s*['"]/.test(line)) throw new SyntaxProblem(`${name}: the quote does not end`);
    const value = line.replace(/\s#.*$/, '').trim();
    return { value: interpolated(value, variables), length: line.length };
  }
  const [all] = quoted;
  const end = END.exec(text.slice(all.length));
  if (end === null) {
    if (all.includes('\n')) throw new SyntaxProblem(`${name}: the quote does not end`);
    throw new SyntaxProblem(`${name}: text follows the closing quote; put quotes around the whole`);
  }
  const { single, double = '' } = quoted.groups ?? {};
  const value =
    single === undefined
      ? interpolated(unescaped(double, variables), variables)
      : single.replaceAll("\\'", "'");
  return { value, length: all.length + end[0].length };
}

/** What backslashes mean between double quotes; before a dollar sign they keep it from being a variable. */
function unescaped(text: string, { hasShortForm }: Variables): string {
  return text.replace(/\\(?:0([0-7]{1,3})|\$(\{?)|([^]))/g, (all, octal, brace, letter) => {
    if (octal !== undefined) return String.fromCharCode(Number.parseInt(octal, 8));
    if (letter !== undefined) return ESCAPES[letter] ?? all;
    return `${hasShortForm || brace !== '' ? '$$' : '$'}${brace}`;
  });
}
