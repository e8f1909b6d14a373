/** Reads the `env_file` and `label_file` of a Compose service into its `environment` and `labels`. */
import { SyntaxProblem } from '../../../spec/syntax/problem.ts';
import type { Outside, Scope } from '../../outside.ts';
import { SERVICE } from '../../schema.ts';
import { variableFilesOf } from '../../service-keys.ts';
import type { Lookup } from '../../source/env-file.ts';
import type { Entry, Problem, Tree } from '../../source/tree.ts';
import { entriesAt, entriesOf, textAt, textOf, withEntries, without } from '../trees.ts';

/** Gives each name without a value in `environment` the value of that variable, if it is set. */
export function withInheritedValues(service: Tree, outside: Outside, variables: Lookup): Tree {
  const environment = entriesOf(service).get('environment');
  if (environment?.value.kind !== 'entries') return service;
  const inherited = [...environment.value.entries].flatMap(([name, { place, value }]) => {
    if (value.kind !== 'nothing' || value.comment !== undefined) return [];
    const text = outside.variablesAt(place, variables).valueOf(name);
    return text === undefined ? [] : [[name, { place, value: textAt(place, text) }] as const];
  });
  if (inherited.length === 0) return service;
  const value = withEntries(environment.value, inherited);
  return withEntries(service, [['environment', { ...environment, value }]]);
}

type Visible = {
  readonly project: Lookup;
  /** Those of the included file that defines the service. */
  readonly included: Lookup;
};

export function withVariableFiles(written: Tree, outside: Outside, visible: Visible): Tree {
  const { project, included } = visible;
  const service = withInheritedValues(written, outside, project);
  const environment = entriesOf(service).get('environment')?.value;
  const withEnvironment = inlined(service, ['env_file', 'environment'], outside, (earlier) => ({
    first: (name) => project(name) ?? textOf(environment, name),
    last: (name) => earlier(name) ?? included(name),
  }));
  return inlined(withEnvironment, ['label_file', 'labels'], outside, (earlier) => ({
    first: earlier,
    last: (name) => project(name) ?? included(name),
  }));
}

/** A key that is malformed or names an unreadable file stays, and reading the service reports it. */
function inlined(
  service: Tree,
  [from, into]: readonly [from: 'env_file' | 'label_file', into: string],
  outside: Outside,
  scopeOf: (earlier: Lookup) => Scope,
): Tree {
  const [files, own] = [entriesOf(service).get(from), entriesOf(service).get(into)];
  if (files === undefined || !['entries', 'nothing'].includes(own?.value.kind ?? 'nothing')) {
    return service;
  }
  const { place } = files;
  const problems: Problem[] = [];
  const list = variableFilesOf(
    SERVICE.parts[from].read(files.value, { name: from, place, problems }),
  );
  if (problems.length > 0) return service;
  // Compose reads a repeated `env_file` once, and a repeated `label_file` each time.
  const distinct = new Map(list.map((each) => [each.path, each])).values();
  const found = new Map<string, string>();
  const scope = scopeOf((name) => found.get(name));
  try {
    for (const file of from === 'env_file' ? distinct : list) {
      for (const [name, value] of outside.variablesIn(file, place, scope)) found.set(name, value);
    }
  } catch (error) {
    if (error instanceof SyntaxProblem) return service;
    throw error;
  }
  const rest = without(service, from);
  if (found.size === 0) return rest;
  const pairs = [...found].map(([name, text]): [string, Entry] => [
    name,
    { place, value: textAt(place, text) },
  ]);
  const value = entriesAt(place, [...pairs, ...entriesOf(own?.value)]);
  return withEntries(rest, [[into, { place: own?.place ?? place, value }]]);
}

/** A secret or config of an included file takes its `environment` from that file's variables. */
export function withIncludedContent(payload: Tree, outside: Outside, included: Lookup): Tree {
  const name = textOf(payload, 'environment');
  if (name === undefined || entriesOf(payload).has('content')) return payload;
  const { place } = payload;
  const text = outside.variablesAt(place, included).valueOf(name);
  if (text === undefined) return payload;
  return withEntries(without(payload, 'environment'), [
    ['content', { place, value: textAt(place, text) }],
  ]);
}
