/** Reads the file of `skein env import`, without the shell (ENV6). No error quotes a part of a value. */
import { deepEqual } from '../kit/deep-equal.ts';
import { isRecord } from '../kit/is-record.ts';
import { sizeText } from '../kit/size-text.ts';
import {
  type Definition,
  isComposeSetting,
  USES_OWN_NAME,
  VARIABLES_BYTES_MAX,
} from '../model/variables.ts';
import { SyntaxProblem } from '../spec/syntax/problem.ts';
import { PROJECT_NAME } from './compose/project/project-name.ts';
import type { Source } from './compose/project/project.ts';
import { ConfigError, PROBLEMS_MAX } from './problems.ts';
import { textOf } from './source/encoding.ts';
import { eachSetting, rawVariablesOf, templateOf } from './source/env-file.ts';
import { partsOf, type Reference } from './source/interpolation.ts';
import type { Problem, SourcePosition } from './source/tree.ts';

export const IMPORT_FORMATS = ['env', 'raw', 'json'] as const;

/** Of all lines, also those that later ones replace, counting each use of an earlier line. */
const TEXT_MAX = 8 * VARIABLES_BYTES_MAX;

const NO_VALUE = 'a line has no "=", and an import does not read your shell; use NAME=VALUE';

/**
 * A line of a key or token may have an `=` too, and names are printed and shown to every role. So only Compose's
 * characters are accepted, and the colon of `Logging:Level`, which Skein reads in any env file.
 *
 * @throws SyntaxProblem
 */
function requireName(name: string): void {
  if (/^[\p{L}\p{N}_.:[\]-]+$/u.test(name)) return;
  throw new SyntaxProblem('this line does not begin with the name of a variable; use NAME=VALUE');
}

type Use = Omit<Reference, 'other'> & { readonly other: readonly Part[] };
type Part = string | Use;

/** Without empty texts, and with adjacent ones joined. */
function joined(parts: readonly Part[]): readonly Part[] {
  const result: Part[] = [];
  for (const part of parts) {
    const last = result.at(-1);
    if (typeof part === 'string' && typeof last === 'string') result.splice(-1, 1, last + part);
    else if (part !== '') result.push(part);
  }
  return result;
}

const parsed = (template: string): readonly Part[] =>
  joined(
    Array.from(partsOf(template, true), (part) =>
      typeof part === 'string' ? part : { ...part, other: parsed(part.other) },
    ),
  );

const printed = (parts: readonly Part[]): string =>
  parts
    .map((part) =>
      typeof part === 'string'
        ? part.replaceAll('$', '$$$$')
        : `\${${part.name}${part.colon}${part.sign}${printed(part.other)}}`,
    )
    .join('');

const isText = (part: Part): part is string => typeof part === 'string';

const hasBrokenDefault = (part: Part): boolean =>
  !isText(part) && printed(part.other).includes('\n');

const mentions = (parts: readonly Part[], name: string): boolean =>
  parts.some((part) => !isText(part) && (part.name === name || mentions(part.other, name)));

type Line = {
  readonly name: string;
  readonly template: string;
  readonly place: SourcePosition;
  /** The earlier lines that its references meant when it was read. */
  readonly uses: ReadonlySet<Line>;
  /** The references that Compose evaluates in it while no line has set their names. */
  readonly unset: ReadonlySet<Use>;
  readonly isEmpty: boolean;
};

/** The variables of an env file, as templates. A later line replaces an earlier one. */
class Templates {
  readonly byName = new Map<string, Line>();
  /** The variables whose last line uses its own name. */
  readonly selfReferring = new Set<string>();
  readonly #file: string;
  #length = 0;

  constructor(file: string) {
    this.#file = file;
  }

  /** @throws SyntaxProblem */
  define(name: string, template: string, place: SourcePosition): void {
    const written = this.#parse(template);
    const uses = new Set<Line>();
    const parts = this.#resolved(name, written, uses);
    const result = deepEqual(parts, written) ? template : printed(parts);
    // A default has no escape for a single brace, and Compose reads none that has a line break.
    if (result !== template && (!deepEqual(parsed(result), parts) || parts.some(hasBrokenDefault)))
      throw this.#unclear(name);
    if (mentions(written, name) && !isComposeSetting(name)) this.selfReferring.add(name);
    else this.selfReferring.delete(name);
    const last = this.byName.get(name);
    const isRepeated = last?.template === result && last.uses.symmetricDifference(uses).size === 0;
    if (isRepeated) return;
    const unset = new Set(result === template ? [] : last?.unset);
    const isEmpty = this.#evaluate(parts, unset);
    this.byName.set(name, { name, template: result, place, uses, unset, isEmpty });
  }

  /**
   * The lines that use a variable which a later line sets or changes. Compose gives such a line the earlier value in its own
   * files and the later one in `env_file: .env`, so either choice would change somebody's value.
   */
  ambiguities(): readonly Problem[] {
    return [...this.byName.values()].flatMap(({ name, place, uses, unset }) => {
      const changed = uses.values().find((line) => line !== this.byName.get(line.name))?.name;
      const early = unset.values().find((use) => this.#isReplacedLater(use))?.name;
      if (changed === undefined && early === undefined) return [];
      const text =
        changed === undefined
          ? `${name} uses ${early} before the line that sets it; move that line up, or remove it`
          : `${name} uses ${changed}, which a later line changes; keep only one line for ${changed}`;
      return { ...place, text };
    });
  }

  /** A later line that repeats the default changes nothing. */
  #isReplacedLater({ name, sign, other }: Use): boolean {
    const later = this.byName.get(name);
    return later !== undefined && !(sign === '-' && deepEqual(other, parsed(later.template)));
  }

  /** Follows the branches that Compose takes after the lines so far. Returns whether the value is empty. */
  #evaluate(parts: readonly Part[], unset: Set<Use>): boolean {
    const isEmpty = (part: Part): boolean => {
      if (isText(part)) return false;
      const line = part.name === PROJECT_NAME ? { isEmpty: false } : this.byName.get(part.name);
      if (line === undefined) unset.add(part);
      const isThere = line !== undefined && (part.colon === '' || !line.isEmpty);
      if (part.sign === (isThere ? '+' : '-')) return this.#evaluate(part.other, unset);
      return part.sign === '+' || (line?.isEmpty ?? true);
    };
    return parts.map(isEmpty).every(Boolean);
  }

  #parse(template: string): readonly Part[] {
    this.#length += template.length;
    if (this.#length <= TEXT_MAX) return parsed(template);
    const text = `the variables exceed the limit of ${sizeText(VARIABLES_BYTES_MAX)}; put large values into secrets`;
    throw new ConfigError([{ file: this.#file, line: 1, column: 1, text }]);
  }

  /** Fills in the earlier lines that will not be stored: those of the name itself, and of Compose's settings. */
  #resolved(owner: string, parts: readonly Part[], uses: Set<Line>): readonly Part[] {
    const resolve = (part: Part): Part | readonly Part[] => {
      if (isText(part)) return part;
      const { name, colon, sign } = part;
      const other = (): readonly Part[] => this.#resolved(owner, part.other, uses);
      const line = this.byName.get(name);
      if (name !== owner && (!isComposeSetting(name) || name === PROJECT_NAME)) {
        if (line !== undefined) uses.add(line);
        return { ...part, other: other() };
      }
      for (const used of line?.uses ?? []) uses.add(used);
      const earlier = this.#parse(line?.template ?? '');
      // Whether such a line is empty may change with any later edit.
      if (colon !== '' && earlier.length > 0 && !earlier.some(isText)) throw this.#unclear(owner);
      const isThere = line !== undefined && (colon === '' || earlier.length > 0);
      if (sign === '+') return isThere ? other() : [];
      if (isThere) return earlier;
      if (sign === '-') return other();
      throw new SyntaxProblem(
        `${owner} refers to a variable that no earlier line sets, and an import does not read your shell`,
      );
    };
    return joined(parts.flatMap(resolve));
  }

  #unclear(name: string): SyntaxProblem {
    return new SyntaxProblem(
      `cannot join ${name} with the earlier line that it uses; write them as one`,
    );
  }
}

function ofEnvFile(text: string, file: string): readonly Definition[] {
  const problems: Problem[] = [];
  const templates = new Templates(file);
  eachSetting(text, { file, problems }, (setting, place) => {
    requireName(setting.name);
    const template = templateOf(setting, true);
    if (template !== undefined) templates.define(setting.name, template, place);
    else if (!templates.byName.has(setting.name)) throw new SyntaxProblem(NO_VALUE);
  });
  problems.push(...templates.ambiguities().slice(0, PROBLEMS_MAX));
  if (problems.length > 0) throw new ConfigError(problems);
  return Array.from(templates.byName.values(), ({ name, template }) => {
    const parts = parsed(template);
    const value = parts.every(isText) ? parts.join('') : undefined;
    if (templates.selfReferring.has(name))
      return { name, value: value ?? '', template: USES_OWN_NAME + template };
    return value === undefined ? { name, value: '', template } : { name, value };
  });
}

function ofRawLine(line: string): readonly Definition[] {
  const values = rawVariablesOf(line, () => {
    throw new SyntaxProblem(`${NO_VALUE}. Store a value of several lines with "skein env set"`);
  });
  for (const name of values.keys()) requireName(name);
  return Array.from(values, ([name, value]) => ({ name, value }));
}

const ofRawFile = (text: string, file: string): readonly Definition[] =>
  text.split('\n').flatMap((line, at) => atLine(file, at + 1, () => ofRawLine(line)));

/** @throws ConfigError in place of a SyntaxProblem */
function atLine<T>(file: string, line: number, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof SyntaxProblem)) throw error;
    throw new ConfigError([{ file, line, column: 1, text: error.message }]);
  }
}

/** Keeps the digits of a number as they are written. */
const asWritten = (_: string, value: unknown, context?: { readonly source?: string }): unknown =>
  typeof value === 'number' || typeof value === 'boolean' ? context?.source : value;

function ofJson(text: string): readonly Definition[] {
  const problem = new SyntaxProblem('expected a JSON object whose values are strings');
  let object: unknown;
  try {
    object = JSON.parse(text, asWritten);
  } catch {
    // The parser's message quotes the text.
    throw problem;
  }
  if (!isRecord(object) || Array.isArray(object)) throw problem;
  return Object.entries(object).map(([name, value]) => {
    if (typeof value !== 'string' || !value.isWellFormed()) throw problem;
    return { name, value };
  });
}

/** By name, including Compose's own settings. @throws ConfigError */
export function definitionsIn(
  { path: file, bytes }: Source,
  format: (typeof IMPORT_FORMATS)[number],
): ReadonlyMap<string, Definition> {
  const read = { env: ofEnvFile, raw: ofRawFile, json: ofJson }[format];
  const definitions = atLine(file, 1, () => read(textOf(bytes, file), file));
  return new Map(definitions.map((each) => [each.name, each]));
}
