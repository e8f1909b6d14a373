/**
 * Files of variables, as the Compose Specification reads them: `NAME=VALUE` or `NAME: VALUE` on a line,
 * with quotes, comments, and `export` in front. A name alone takes the value that it has outside.
 */
import { SyntaxProblem } from '../../spec/syntax/problem.ts';
import { interpolated, type Variables } from './interpolation.ts';
import { PROBLEMS_MAX } from '../problems.ts';
import type { SourcePosition, Problem } from './tree.ts';

/** A name may have colons in it when an equals sign follows: `Logging:Level=info`. */
const NAMES = [/^([^\s=]+?)[^\S\n]*(?:=|:(?=\s|$))/, /^([^\s=:]+):/];
const ALONE = /^([^\s=:]+)[^\S\n]*(?:#[^\n]*)?(?=\n|$)/;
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

export type Lookup = (name: string) => string | undefined;

/**
 * @param variablesAt the variables for a line, given those that earlier lines have set. They are used for
 * `${NAME}` in values and for names without a value.
 * @param problems receives the errors
 * @param onValue is called for each variable that a line sets
 */
export function variablesOf(
  text: string,
  variablesAt: (place: SourcePosition, earlier: Lookup) => Variables,
  {
    file,
    problems,
    onValue,
  }: {
    readonly file: string;
    readonly problems: Problem[];
    readonly onValue?: (name: string, value: string, place: SourcePosition) => void;
  },
): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  let rest = text.replaceAll('\r\n', '\n');
  let line = 1;
  for (;;) {
    const start = rest.search(/\S/);
    if (start === -1) return found;
    line += lineEnds(rest.slice(0, start));
    rest = rest.slice(start);
    const place = { file, line, column: 1 };
    let length = rest.search(/\n|$/);
    try {
      const setting = settingAt(
        rest,
        variablesAt(place, (name) => found.get(name)),
      );
      if (setting?.value !== undefined) {
        found.set(setting.name, setting.value);
        onValue?.(setting.name, setting.value, place);
      }
      length = setting?.length ?? length;
    } catch (error) {
      if (!(error instanceof SyntaxProblem)) throw error;
      problems.push({ ...place, text: error.message });
      if (problems.length > PROBLEMS_MAX) return found;
    }
    line += lineEnds(rest.slice(0, length));
    rest = rest.slice(length);
  }
}

/** `NAME=VALUE` on a line, with everything after the sign as written. A name alone is looked up. */
export function rawVariablesOf(text: string, inherited: Lookup): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  for (const [line] of text.matchAll(/[^\s][^\n]*/g)) {
    if (/^[#=]/.test(line)) continue;
    const [name = '', value = inherited(name)] = line.replace(/\r$/, '').split(/=(.*)/s);
    if (value !== undefined) found.set(name.trim(), value);
  }
  return found;
}

function lineEnds(text: string): number {
  let count = 0;
  for (let at = text.indexOf('\n'); at !== -1; at = text.indexOf('\n', at + 1)) count += 1;
  return count;
}

type Setting = {
  readonly name: string;
  readonly value: string | undefined;
  /** Of its text. */
  readonly length: number;
};

/** Undefined for a comment. */
function settingAt(text: string, variables: Variables): Setting | undefined {
  if (text.startsWith('#')) return undefined;
  const prefix = /^export[^\S\n]+(?![=:])/.exec(text)?.[0].length ?? 0;
  const rest = text.slice(prefix);
  const alone = ALONE.exec(rest);
  if (alone !== null) {
    const [all, name = ''] = alone;
    return { name, value: variables.valueOf(name), length: prefix + all.length };
  }
  const match = NAMES.map((pattern) => pattern.exec(rest)).find((found) => found !== null);
  // The line may hold a password.
  if (match === undefined)
    throw new SyntaxProblem('this line is not an environment variable; use NAME=VALUE');
  const [all, name = ''] = match;
  const { value, length } = valueAt(rest.slice(all.length), name, variables);
  return { name, value, length: prefix + all.length + length };
}

function valueAt(text: string, name: string, variables: Variables): Omit<Setting, 'name'> {
  const [opening, quote] = /^[^\S\n]*(['"])/.exec(text) ?? [];
  if (opening === undefined) {
    const line = text.split('\n', 1)[0] ?? '';
    const comment = line.search(/\s#/);
    const value = (comment === -1 ? line : line.slice(0, comment)).trim();
    return { value: interpolated(value, variables), length: line.length };
  }
  let close = opening.length;
  while (close < text.length && text[close] !== quote) close += text[close] === '\\' ? 2 : 1;
  const inside = text.slice(opening.length, close);
  const end = close < text.length ? END.exec(text.slice(close + 1)) : null;
  if (end === null) {
    throw new SyntaxProblem(
      close >= text.length || inside.includes('\n')
        ? `${name}: missing closing quote`
        : `${name}: unexpected text after the closing quote; quote the whole value`,
    );
  }
  const value =
    quote === '"'
      ? interpolated(unescaped(inside, variables), variables)
      : inside.replaceAll("\\'", "'");
  return { value, length: close + 1 + end[0].length };
}

/** What backslashes mean between double quotes; before a dollar sign they keep it from being a variable. */
function unescaped(text: string, { hasShortForm }: Variables): string {
  return text.replace(/\\(?:0([0-7]{1,3})|\$(\{?)|([^]))/g, (all, octal, brace, letter) => {
    if (octal !== undefined) return String.fromCharCode(Number.parseInt(octal, 8));
    if (letter !== undefined) return ESCAPES[letter] ?? all;
    return `${hasShortForm || brace !== '' ? '$$' : '$'}${brace}`;
  });
}
