/**
 * Records in a service's label which variables were set for its spec (CHG17). As a part of the spec, the record
 * stays true after a rollback or a deploy of other services. It has names, and no values.
 */
import { withServiceLabel } from '../model/services/job-runs.ts';
import { containerOf } from '../spec/edit.ts';
import type { ServiceVariables, SharedSource } from '../stack/variable-uses.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { LABELS } from '../model/labels/table.ts';

/** Not below `com.skein.`, and stored services have it under this name. */
export const VARIABLES_LABEL = LABELS.variables.key;

const WORDS_MAX = 500;

/** `own:KEY` is a key of `environment` in a service that has an `env_file`. `from:SOURCE:NAME` is of a shared source. */
type Word = `${'set' | 'unset' | 'own' | 'from'}:${string}` | 'env_file';

export type VariablesRecord = { readonly has: (word: Word) => boolean };

export const recordOf = (specs: readonly ServiceSpec[]): VariablesRecord =>
  new Set(
    specs.flatMap(({ annotations }) => annotations.labels[VARIABLES_LABEL]?.split(' ') ?? []),
  );

const fromWord = ({ source }: SharedSource, name: string): Word =>
  `from:${source.replaceAll(' ', '%20')}:${name}`;

/** Whether the variable came from one of these sources. None can be outdated, so its loss is intended (CHG25). */
export const isDeletedIn =
  (record: VariablesRecord, sources: readonly SharedSource[] = []) =>
  (name: string): boolean =>
    sources.some((source) => record.has(fromWord(source, name)) || source.removed?.includes(name));

/** By service. The variables of `build` count only for an image that this deploy builds. */
export const variablesOf = ({
  serviceVariables = [],
  building = [],
}: {
  readonly serviceVariables?: readonly ServiceVariables[];
  readonly building?: readonly string[];
}): ReadonlyMap<string, ServiceVariables> =>
  new Map(
    serviceVariables.map((each) => {
      const isBuilt = building.includes(each.service);
      const settings = each.settings.filter(({ key }) => isBuilt || key !== 'build');
      return [each.service, { ...each, settings }];
    }),
  );

function withRecord(
  spec: ServiceSpec,
  variables: ServiceVariables | undefined,
  sources: readonly SharedSource[] = [],
): ServiceSpec {
  const { settings = [], ownKeys } = variables ?? {};
  const words = new Set<Word>(ownKeys && ['env_file']);
  for (const { name, fallback } of settings.flatMap(({ uses }) => uses))
    words.add(`${fallback === undefined ? 'set' : 'unset'}:${name}`);
  for (const key of ownKeys ?? []) words.add(`own:${key}`);
  const keys = new Set(containerOf(spec).env.flatMap((entry) => entry.split('=', 1)));
  for (const source of sources)
    for (const name of source.names)
      if (keys.has(name) || words.has(`set:${name}`)) words.add(fromWord(source, name));
  const text = [...words].slice(0, WORDS_MAX).toSorted().join(' ');
  return withServiceLabel(spec, VARIABLES_LABEL, text || undefined);
}

/** Returns a function that gives a spec of this stack its record. */
export function recorderOf(
  stack: Parameters<typeof variablesOf>[0] & { readonly sharedSources?: readonly SharedSource[] },
): (spec: ServiceSpec) => ServiceSpec {
  const variables = variablesOf(stack);
  return (spec) => withRecord(spec, variables.get(spec.annotations.name), stack.sharedSources);
}
