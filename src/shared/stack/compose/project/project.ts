/** Loads Compose files as one tree: interpolated, with `include` and `extends` resolved, merged in order. */
import { dirname, isAbsolute, join } from 'node:path';
import { SyntaxProblem } from '../../../spec/syntax/problem.ts';
import { NO_VARIABLES, type Outside } from '../../outside.ts';
import { ConfigError } from '../../problems.ts';
import type { Lookup } from '../../source/env-file.ts';
import { withVariables } from '../../source/interpolation.ts';
import { INCLUDE_DEPTH_MAX, sizeOf } from '../../source/limits.ts';
import { type SourcePosition, type Problem, type Tree, treeAt } from '../../source/tree.ts';
import { extended, ServiceFile } from './extends.ts';
import type { Files } from './files.ts';
import { type Inclusion, inclusionsOf, KINDS, withIncluded } from './include.ts';
import { inLongForm } from './long-form.ts';
import { merged, withOneMountPerTarget, withoutResets } from './merge.ts';
import { movedTo, withBuildContexts } from './paths.ts';
import { entriesOf, problemAt, withEach, without, wordOf } from '../trees.ts';
import { errorsIn } from './value-errors.ts';
import { withInheritedValues } from './variable-files.ts';

export type { Source } from './files.ts';

export type ProjectOptions = {
  /** Services of other profiles are left out; `*` selects all. */
  readonly profiles: readonly string[];
  /** Whether variables stay as they are written. */
  readonly keepsVariables?: boolean;
};

/** A set of variables, with the files that were loaded with it. */
class Environment {
  readonly valueOf: Lookup;
  readonly included = new Map<string, Tree | undefined>();
  readonly extended = new Map<string, ServiceFile | undefined>();

  constructor(valueOf: Lookup) {
    this.valueOf = valueOf;
  }
}

type Context = {
  /** Where the file's relative paths start, as seen from the first file. */
  readonly folder: string;
  readonly environment: Environment;
  /** The absolute paths of the files that are being included, outermost first. */
  readonly above: readonly string[];
};

type Parts = {
  readonly outside: Outside;
  readonly files: Files;
  readonly problems: Problem[];
  readonly keepsVariables: boolean;
  /** The files of the command. Only their top-level `x-skein` has an effect. */
  readonly parsed: readonly Tree[];
};

/** The keys of the top-level `x-skein` that an included file's services and volumes rely on. */
const STACK_WIDE = ['variables', 'backup', 'copies', 'context'];

const NO_JOBS =
  'cannot apply "jobs": it is not supported; define each job under services, with "x-skein: { schedule: ... }", or with a profile for "skein run"';

export class Project {
  readonly #parts: Parts;
  readonly #ofIncluded = new Map<string, Lookup>();

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** @throws ConfigError for a file that is not YAML or exceeds a limit */
  load(variables: Lookup): Tree {
    const context = { folder: '', environment: new Environment(variables), above: [] };
    const trees = this.#parts.parsed.map((tree) => this.#whole(tree, tree.place, context));
    const whole = withoutResets(trees.reduce((base, over) => this.#merged(base, over, over.place)));
    return withEach(whole, 'services', withOneMountPerTarget);
  }

  #merged(base: Tree, over: Tree, place: SourcePosition): Tree {
    this.#parts.outside.budget.spend(place, { values: objectCount(base) });
    return merged(base, over);
  }

  /** The variables of the included file that defines an object, if one does. */
  variablesOf(kind: string, name: string): Lookup {
    return this.#ofIncluded.get(`${kind}.${name}`) ?? NO_VARIABLES;
  }

  /** @param place where the file is named */
  #whole(parsed: Tree, place: SourcePosition, context: Context): Tree {
    const { outside, problems } = this.#parts;
    const jobs = entriesOf(parsed).get('jobs');
    if (jobs !== undefined) problems.push(problemAt(jobs.place, NO_JOBS));
    // As in Compose, `include` comes first: a service may extend an included one.
    const tree = this.#withIncluded(this.#written(parsed, place, context), context);
    const file = this.#serviceFile(tree, context);
    return withEach(
      tree,
      'services',
      (service, name) => extended(file, name, { problems, budget: outside.budget }) ?? service,
    );
  }

  #withIncluded(tree: Tree, context: Context): Tree {
    const { outside, problems } = this.#parts;
    const include = entriesOf(tree).get('include')?.value;
    if (include === undefined) return tree;
    const errors = errorsIn(include);
    for (const error of errors) problems.push(error);
    const others = inclusionsOf(include, problems).flatMap((inclusion) => {
      const included = errors.length === 0 ? this.#included(inclusion, context) : undefined;
      return included === undefined ? [] : [{ tree: included, place: inclusion.place }];
    });
    return withIncluded(without(tree, 'include'), others, outside.budget);
  }

  /** One file alone. */
  #written(parsed: Tree, place: SourcePosition, { folder, environment }: Context): Tree {
    const { outside, keepsVariables } = this.#parts;
    outside.budget.spend(place, sizeOf(parsed));
    const lookup = outside.deferring(environment.valueOf);
    const whole = keepsVariables
      ? parsed
      : withVariables(parsed, (text) => outside.variablesAt(text.place, lookup), {
          kept: new Set(),
        });
    return movedTo(folder, inLongForm(whole));
  }

  #serviceFile(tree: Tree, context: Context): ServiceFile {
    return new ServiceFile(tree, (name) => {
      const path = placed(wordOf(name) ?? '', context.folder);
      const inner = { ...context, folder: dirname(path) };
      return cached(context.environment.extended, path, () =>
        this.#reporting(name.place, () => {
          const whole = this.#parts.files
            .named(path, name.place)
            .map((parsed) => this.#written(parsed, name.place, inner))
            .reduce((base, over) => this.#merged(base, over, name.place));
          return this.#serviceFile(whole, inner);
        }),
      );
    });
  }

  /** One item of `include`: files that are merged, with a directory and variables of their own. */
  #included(inclusion: Inclusion, outer: Context): Tree | undefined {
    const { place } = inclusion;
    const [paths = [], variableFiles] = [inclusion.paths, inclusion.variableFiles].map((list) =>
      list?.map((path) => placed(path, outer.folder)),
    );
    const [first] = paths;
    if (first === undefined) return undefined;
    const folder =
      inclusion.folder === undefined ? dirname(first) : placed(inclusion.folder, outer.folder);
    return cached(outer.environment.included, JSON.stringify([paths, folder, variableFiles]), () =>
      this.#reporting(place, () => {
        const environment = this.#environmentOf({ folder, variableFiles, place }, outer);
        const trees = paths.flatMap((path) => {
          const above = this.#below(outer.above, path, place);
          return this.#parts.files
            .named(path, place)
            .map((parsed) => this.#whole(parsed, place, { folder, environment, above }));
        });
        const tree = trees.reduce((base, over) => this.#merged(base, over, place));
        for (const key of STACK_WIDE) {
          const has = (file: Tree): boolean => treeAt(file, ['x-skein', key]) !== undefined;
          if (has(tree) && !this.#parts.parsed.some(has))
            throw new SyntaxProblem(
              `${first} has "${key}" under x-skein; set that key in this file too`,
            );
        }
        return this.#bound(withBuildContexts(folder, withoutResets(tree)), environment.valueOf);
      }),
    );
  }

  /** @throws SyntaxProblem for a cycle */
  #below(above: readonly string[], path: string, place: SourcePosition): readonly string[] {
    const absolute = this.#parts.outside.pathOf(path);
    if (above.includes(absolute)) throw new SyntaxProblem(`${path} includes itself`);
    if (above.length < INCLUDE_DEPTH_MAX) return [...above, absolute];
    const text = `cannot include ${path}: includes are nested deeper than the limit of ${INCLUDE_DEPTH_MAX}`;
    throw new ConfigError([problemAt(place, text)]);
  }

  /** The variables of the including file win over those of the included one. */
  #environmentOf(
    {
      folder,
      variableFiles,
      place,
    }: Pick<Inclusion, 'variableFiles' | 'place'> & { folder: string },
    { environment: outer }: Context,
  ): Environment {
    const own = new Map<string, string>();
    const scope = { first: outer.valueOf, last: (name: string) => own.get(name) };
    const defaults = [join(folder, '.env')].filter((path) => !this.#parts.outside.isForeign(path));
    for (const path of variableFiles ?? defaults) {
      const file = { path, isRequired: variableFiles !== undefined, isRaw: false };
      for (const [name, value] of this.#parts.outside.variablesIn(file, place, scope)) {
        if (outer.valueOf(name) === undefined) own.set(name, value);
      }
    }
    return own.size === 0 ? outer : new Environment((name) => own.get(name) ?? outer.valueOf(name));
  }

  /** Ties what an included file defines to that file's variables. */
  #bound(tree: Tree, variables: Lookup): Tree {
    const { outside, keepsVariables } = this.#parts;
    if (keepsVariables) return tree;
    for (const kind of KINDS) {
      for (const name of entriesOf(entriesOf(tree).get(kind)?.value).keys()) {
        cached(this.#ofIncluded, `${kind}.${name}`, () => variables);
      }
    }
    return withEach(tree, 'services', (service) =>
      withInheritedValues(service, outside, variables),
    );
  }

  /** Reports a SyntaxProblem of `read` at `place`. */
  #reporting<T>(place: SourcePosition, read: () => T): T | undefined {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof SyntaxProblem)) throw error;
      this.#parts.problems.push(problemAt(place, error.message));
      return undefined;
    }
  }
}

function cached<T>(cache: Map<string, T>, key: string, make: () => T): T | undefined {
  if (!cache.has(key)) cache.set(key, make());
  return cache.get(key);
}

const objectCount = (tree: Tree): number =>
  KINDS.reduce((sum, kind) => sum + entriesOf(entriesOf(tree).get(kind)?.value).size, 0);

/** A path of a file, as seen from the first file. */
const placed = (path: string, folder: string): string =>
  isAbsolute(path) || path.startsWith('~') ? path : join(folder, path);
