/**
 * Compose files as one: with their variables, what they include and extend, one over the other, and
 * without the services of profiles that nobody asked for.
 */
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { SyntaxProblem } from '../../spec/syntax/problem.ts';
import type { Outside } from '../outside.ts';
import { ConfigError } from '../problems.ts';
import { textOf as decoded } from '../source/encoding.ts';
import { type Variables, withVariables } from '../source/interpolation.ts';
import type { Entry, Place, Problem, Tree } from '../source/tree.ts';
import { treeOf } from '../source/yaml.ts';
import { type Inclusion, inclusionsOf, joined } from './include.ts';
import { inLongForm, merged, withoutResets } from './merge.ts';
import { movedTo } from './paths.ts';
import {
  entriesAt,
  entriesOf,
  itemsOf,
  problemAt,
  textOf,
  textsAt,
  withEntries,
  wordOf,
} from './trees.ts';

export type Source = { readonly path: string; readonly bytes: Uint8Array };

type Said = { readonly problems: Problem[]; readonly notes: Problem[] };

export type ProjectOptions = {
  /** Services of others stay out; `*` is all of them. */
  readonly profiles: readonly string[];
  /** Whether variables stay as they are written. */
  readonly keepsVariables?: boolean;
};

/** Where a file stands among others. */
type Spot = {
  /** Where its paths count from, as seen from the first file; empty for that one's own. */
  readonly folder: string;
  readonly variables: Variables;
  /** The files that brought it, one by way of the other. */
  readonly above: readonly string[];
};

/** Where an extended service is looked for. */
type Extending = {
  readonly all: ReadonlyMap<string, Entry>;
  readonly spot: Spot;
  readonly depth: number;
};

/** A service that extends itself by way of others would go on for ever. */
const EXTENDED_MAX = 20;

export class Project {
  readonly #outside: Outside;
  readonly #said: Said;
  readonly #options: ProjectOptions;
  /** Variables that were told to be missing. */
  readonly #missing = new Set<string>();

  constructor(outside: Outside, said: Said, options: ProjectOptions) {
    this.#outside = outside;
    this.#said = said;
    this.#options = options;
  }

  /** @throws ConfigError for a file that is no YAML */
  treeOf(sources: readonly Source[]): Tree {
    const spot = { folder: '', variables: this.#outside.variables, above: [] };
    const trees = sources.map((source) => this.#whole(source, spot));
    const tree = withoutResets(trees.reduce((base, over) => merged(base, over)));
    return withoutProfiles(tree, new Set(this.#options.profiles));
  }

  #whole(source: Source, spot: Spot): Tree {
    const tree = this.#written(source, spot);
    const services = entriesOf(tree).get('services');
    if (services?.value.kind !== 'entries') return this.#withIncluded(tree, source.path, spot);
    const all = services.value.entries;
    const extended = [...all].map(([name, entry]): [string, Entry] => [
      name,
      { ...entry, value: this.#extended(entry.value, { all, spot, depth: 0 }) },
    ]);
    const value = entriesAt(services.value.place, extended);
    const whole = withEntries(tree, [['services', { ...services, value }]]);
    return this.#withIncluded(whole, source.path, spot);
  }

  /** The file alone. */
  #written({ path, bytes }: Source, spot: Spot): Tree {
    const text = decoded(bytes, path);
    const { tree: written, isBroken, problems } = treeOf(text, path, ['!reset', '!override']);
    if (isBroken) throw new ConfigError(problems);
    this.#said.problems.push(...problems);
    const { keepsVariables = false } = this.#options;
    const whole = keepsVariables ? written : this.#withVariables(written, spot.variables);
    return movedTo(spot.folder, inLongForm(whole));
  }

  #withVariables(tree: Tree, variables: Variables): Tree {
    const at = ({ place }: { readonly place: Place }): Variables => ({
      ...variables,
      missing: (name) => {
        const text = `the variable ${name} is not set, and nothing stands for it; write \${${name}:-default}, or set it here or in .env`;
        if (!this.#missing.has(name)) this.#said.notes.push(problemAt(place, text));
        this.#missing.add(name);
        return '';
      },
    });
    return withVariables(tree, at, { kept: new Set() });
  }

  /** Another file that a key names; what is wrong with reading it stands there. */
  #other(name: Tree, path: string, read: (source: Source) => Tree): Tree | undefined {
    try {
      return read({ path, bytes: this.#outside.file(path) });
    } catch (error) {
      if (!(error instanceof SyntaxProblem)) throw error;
      this.#said.problems.push(problemAt(name.place, error.message));
      return undefined;
    }
  }

  #withIncluded(tree: Tree, path: string, spot: Spot): Tree {
    const include = entriesOf(tree).get('include')?.value;
    if (include === undefined) return tree;
    const own = entriesAt(
      tree.place,
      [...entriesOf(tree)].filter(([key]) => key !== 'include'),
    );
    const inner = { ...spot, above: [...spot.above, path] };
    const others = inclusionsOf(include, this.#said.problems).flatMap(
      (inclusion) => this.#included(inclusion, inner) ?? [],
    );
    return [...others, own].reduce((all, next) => joined(all, next, this.#said.problems));
  }

  /** Files that are one to the file that includes them, with variables and paths of their own. */
  #included({ paths, folder: named, variableFiles }: Inclusion, above: Spot): Tree | undefined {
    const files = paths.map((item) => ({ item, path: placed(wordOf(item) ?? '', above.folder) }));
    const [first] = files;
    if (first === undefined) return undefined;
    const folder = named === undefined ? dirname(first.path) : placed(named, above.folder);
    const ofFiles = variableFiles?.map((file) => placed(wordOf(file) ?? '', above.folder));
    const place = variableFiles?.[0]?.place ?? first.item.place;
    try {
      const variables = this.#outside.variablesBelow(above.variables, folder, ofFiles);
      const trees = files.flatMap(({ item, path }) => {
        if (above.above.some((each) => resolve(each) === resolve(path)))
          throw new SyntaxProblem(`${path} includes itself`);
        const spot = { ...above, folder, variables };
        return this.#other(item, path, (source) => this.#whole(source, spot)) ?? [];
      });
      return trees.length === 0 ? undefined : trees.reduce((base, over) => merged(base, over));
    } catch (error) {
      if (!(error instanceof SyntaxProblem)) throw error;
      this.#said.problems.push(problemAt(place, error.message));
      return undefined;
    }
  }

  #extended(service: Tree, around: Extending): Tree {
    const extended = entriesOf(service).get('extends');
    if (extended === undefined) return service;
    const own = entriesAt(
      service.place,
      [...entriesOf(service)].filter(([key]) => key !== 'extends'),
    );
    const name = wordOf(extended.value) ?? textOf(extended.value, 'service') ?? '';
    const file = entriesOf(extended.value).get('file')?.value;
    const base = file === undefined ? around : this.#extendedFile(file, around);
    if (base === undefined) return withPlaceholder(own);
    const found = base.all.get(name)?.value;
    if (found !== undefined && around.depth < EXTENDED_MAX) {
      return merged(this.#extended(found, { ...base, depth: around.depth + 1 }), own);
    }
    const text =
      found === undefined
        ? `there is no service "${name}" to extend`
        : `"${name}" extends itself by way of others`;
    this.#said.problems.push(problemAt(extended.place, text));
    return withPlaceholder(own);
  }

  #extendedFile(file: Tree, { spot, depth }: Extending): Extending | undefined {
    const path = placed(wordOf(file) ?? '', spot.folder);
    const inner = { ...spot, folder: dirname(path) };
    const tree = this.#other(file, path, (source) => this.#written(source, inner));
    if (tree === undefined) return undefined;
    return { all: entriesOf(entriesOf(tree).get('services')?.value), spot: inner, depth };
  }
}

/** A path of a file as seen from the first one. */
const placed = (path: string, folder: string): string =>
  isAbsolute(path) || path.startsWith('~') ? path : join(folder, path);

/** What could not be read may well have had the image; that it is missing would be a second problem for one. */
const withPlaceholder = (service: Tree): Tree =>
  withEntries(textsAt(service.place, { image: 'unknown' }), entriesOf(service));

function withoutProfiles(tree: Tree, active: ReadonlySet<string>): Tree {
  const services = entriesOf(tree).get('services');
  if (services?.value.kind !== 'entries' || active.has('*')) return tree;
  const wanted = [...services.value.entries].filter(([, { value }]) => {
    const profiles = itemsOf(entriesOf(value).get('profiles')?.value);
    return profiles.length === 0 || profiles.some((item) => active.has(wordOf(item) ?? ''));
  });
  const value = entriesAt(services.value.place, wanted);
  return withEntries(tree, [['services', { ...services, value }]]);
}
