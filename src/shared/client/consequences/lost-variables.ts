/** Variables that a deployed stack had, and that fall back to a default or disappear (CHG17, CHG25). No text contains a value. */
import type { ServiceVariables, VariableSetting } from '../../stack/variable-uses.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { BUILD_LABEL } from '../../model/images/built.ts';
import { isComposeSetting } from '../../model/variables.ts';
import { parseOrigin } from '../build-origin.ts';
import { recordOf, type VariablesRecord } from '../variables-label.ts';
import { environmentOf, listText, type PayloadFinder } from './emptied.ts';
import { type Finding, warning } from './facts.ts';
import { settingValues } from './setting-values.ts';

type Comparison = {
  /** Undefined for a new service. */
  readonly before: ServiceSpec | undefined;
  readonly after: ServiceSpec;
  /** As the files have it. */
  readonly desired: ServiceSpec;
  readonly variables: ServiceVariables | undefined;
  /** The records of all deployed services of the stack. */
  readonly ofStack: VariablesRecord;
  readonly payloadOf: PayloadFinder;
  /** Variables that already have a warning. */
  readonly reported: readonly string[];
  /** Whether the user has deleted the variable from a tracked file or from the stored ones. */
  readonly isDeleted: (variable: string) => boolean;
  readonly usesStored: boolean;
};

/** Whether `old` is `now` with other texts in place of these defaults. */
function differsInDefaults(old: string, now: string, defaults: readonly string[]): boolean {
  const [first = '', ...pieces] = defaults.reduce<string[]>(
    (parts, text) => parts.flatMap((part) => part.split(text)),
    [now],
  );
  const last = pieces.pop();
  if (last === undefined || !old.startsWith(first)) return false;
  let at = first.length;
  for (const piece of pieces) {
    const found = old.indexOf(piece, at);
    if (found === -1) return false;
    at = found + piece.length;
  }
  return old.slice(at).endsWith(last);
}

function settingText({ key, item }: VariableSetting): string {
  if (item === undefined) return `its ${key}`;
  return key === 'environment' ? item : `${key.slice(0, -1)} ${item}`;
}

function* defaulted(comparison: Comparison, record: VariablesRecord): Iterable<Finding> {
  const { before, after, desired, variables, ofStack, payloadOf, reported, isDeleted } = comparison;
  const [oldValues, newValues] = [before, after].map(
    (spec) => spec && settingValues(spec, payloadOf),
  );
  // A dry run keeps the deployed image.
  const isUnbuilt = parseOrigin(desired.annotations.labels[BUILD_LABEL])?.image === '';
  const lostIn = (setting: VariableSetting): readonly string[] => {
    const { key, uses } = setting;
    const unset = uses
      .filter(
        ({ name, fallback }) =>
          fallback !== undefined && !reported.includes(name) && !isDeleted(name),
      )
      .filter(({ name }) => record.has(`set:${name}`) || !record.has(`unset:${name}`));
    if (unset.length === 0) return [];
    const [old, now] = [new Map(oldValues?.(setting)), new Map(newValues?.(setting))];
    const changed = [...old.keys(), ...now.keys()].filter(
      (path) => old.get(path) !== now.get(path),
    );
    if (changed.length === 0 && !(key === 'build' && isUnbuilt)) return [];
    const names = unset.map(({ name }) => name);
    const known = names.filter((name) => ofStack.has(`set:${name}`));
    if (known.length > 0 || key === 'build') return known;
    // Without a record, only the deployed value shows that a variable was set.
    const defaults = unset.flatMap(({ fallback }) => fallback || []);
    const isReplaced = changed.some((path) => {
      const [was, is] = [old.get(path), now.get(path)];
      if (was === undefined || is === undefined) return false;
      // These two are not stored as they are written.
      return key === 'ports' || key === 'secrets' || differsInDefaults(was, is, defaults);
    });
    return isReplaced ? names : [];
  };
  const settings = variables?.settings.filter((setting) => lostIn(setting).length > 0) ?? [];
  if (settings.length === 0) return;
  const { name } = after.annotations;
  const lost = [...new Set(settings.flatMap(lostIn))];
  const value = comparison.usesStored ? 'stored value' : 'value in the environment or in .env';
  const text =
    `service ${name} falls back to a default in ${listText(settings.map(settingText))}, because ` +
    `${listText(lost)} ${lost.length === 1 ? 'has' : 'have'} no ${value}`;
  yield warning('emptied', name, '', text);
}

export function* lostVariables(comparison: Comparison): Iterable<Finding> {
  const { before, after, variables, reported, isDeleted, usesStored } = comparison;
  const record = recordOf(before ? [before] : []);
  if (variables !== undefined) yield* defaulted(comparison, record);
  if (before === undefined || (variables?.ownKeys === undefined && !record.has('env_file'))) return;
  const now = environmentOf(after);
  const lost = [...environmentOf(before).keys()]
    .filter((key) => !now.has(key) && !record.has(`own:${key}`) && !reported.includes(key))
    .filter((key) => !isDeleted(key) && !(usesStored && isComposeSetting(key)));
  if (lost.length === 0) return;
  const { name } = after.annotations;
  const fix = usesStored
    ? 'check your files, or store what is missing with "skein env import"'
    : 'check that your files are up to date';
  const text = `service ${name} loses ${listText(lost)}, which no env_file sets; ${fix}`;
  yield warning('emptied', name, '', text);
}
