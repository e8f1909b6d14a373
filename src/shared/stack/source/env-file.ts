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

type EnvFile = { readonly file: string; readonly problems: Problem[] };

export type Setting = {
  readonly name: string;
  /** The value as written, without its quotes. Undefined for a name alone. */
  readonly text: string | undefined;
  readonly quote?: string | undefined;
};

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
    onValue,
    ...source
  }: EnvFile & {
    readonly onValue?: (name: string, value: string, place: SourcePosition) => void;
  },
): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  eachSetting(text, source, (setting, place) => {
    const variables = variablesAt(place, (name) => found.get(name));
    const template = templateOf(setting, variables.hasShortForm);
    const value =
      template === undefined ? variables.valueOf(setting.name) : interpolated(template, variables);
    if (value === undefined) return;
    found.set(setting.name, value);
    onValue?.(setting.name, value, place);
  });
  return found;
}

/** @param use may throw a SyntaxProblem, which becomes a problem of the setting's line */
export function eachSetting(
  text: string,
  { file, problems }: EnvFile,
  use: (setting: Setting, place: SourcePosition) => void,
): void {
  let rest = text.replaceAll('\r\n', '\n');
  let line = 1;
  for (;;) {
    const start = rest.search(/\S/);
    if (start === -1) return;
    line += lineEnds(rest.slice(0, start));
    rest = rest.slice(start);
    const place = { file, line, column: 1 };
    let length = rest.search(/\n|$/);
    try {
      const setting = settingAt(rest);
      length = setting?.length ?? length;
      if (setting !== undefined) use(setting, place);
    } catch (error) {
      if (!(error instanceof SyntaxProblem)) throw error;
      problems.push({ ...place, text: error.message });
      if (problems.length > PROBLEMS_MAX) return;
    }
    line += lineEnds(rest.slice(0, length));
    rest = rest.slice(length);
  }
}

/** The text to interpolate for a setting's value. Its quotes and backslashes have had their effect. */
export function templateOf({ text, quote }: Setting, hasShortForm: boolean): string | undefined {
  if (text === undefined || quote === undefined) return text;
  if (quote === '"') return unescaped(text, hasShortForm);
  return text.replaceAll("\\'", "'").replaceAll(hasShortForm ? /\$/g : /\$(?=\{)/g, '$$$$');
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

/** With the length of its text in the file. */
type Scanned = Setting & { readonly length: number };

/** Undefined for a comment. */
function settingAt(text: string): Scanned | undefined {
  if (text.startsWith('#')) return undefined;
  const prefix = /^export[^\S\n]+(?![=:])/.exec(text)?.[0].length ?? 0;
  const rest = text.slice(prefix);
  const alone = ALONE.exec(rest);
  if (alone !== null) {
    const [all, name = ''] = alone;
    return { name, text: undefined, length: prefix + all.length };
  }
  const match = NAMES.map((pattern) => pattern.exec(rest)).find((found) => found !== null);
  // The line may hold a password.
  if (match === undefined)
    throw new SyntaxProblem('this line is not an environment variable; use NAME=VALUE');
  const [all, name = ''] = match;
  const value = valueAt(rest.slice(all.length), name);
  return { ...value, length: prefix + all.length + value.length };
}

function valueAt(text: string, name: string): Scanned {
  const [opening, quote] = /^[^\S\n]*(['"])/.exec(text) ?? [];
  if (opening === undefined) {
    const line = text.split('\n', 1)[0] ?? '';
    const comment = line.search(/\s#/);
    const value = (comment === -1 ? line : line.slice(0, comment)).trim();
    return { name, text: value, length: line.length };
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
  return { name, text: inside, quote, length: close + 1 + end[0].length };
}

/** What backslashes mean between double quotes; before a dollar sign they keep it from being a variable. */
function unescaped(text: string, hasShortForm: boolean): string {
  return text.replace(/\\(?:0([0-7]{1,3})|\$(\{?)|([^]))/g, (all, octal, brace, letter) => {
    if (octal !== undefined) return String.fromCharCode(Number.parseInt(octal, 8));
    if (letter !== undefined) return ESCAPES[letter] ?? all;
    return `${hasShortForm || brace !== '' ? '$$' : '$'}${brace}`;
  });
}
