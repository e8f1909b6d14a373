/** Deployed values that lose a part because a variable is not set (CHG8). No text contains a value. */
import { specReferences } from '../../model/services/spec-references.ts';
import { containerOf } from '../../spec/edit.ts';
import type { UnsetValue } from '../../stack/unset.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type Finding, warning } from './facts.ts';

const NAMED_MAX = 5;

/** A stored secret or config, or one that the plan creates. */
export type Payload = {
  /** Its name in the files, without the suffix of its version. */
  readonly name: string;
  /** Undefined for a secret, which cannot be read. */
  readonly text: string | undefined;
  /** Whether a secret's digest is that of this text. */
  readonly holds: (text: string) => boolean;
};

/** Whether deleting characters from `old` gives `now`. Any other difference is an edit of the files. */
function isShortened(old = '', now = ''): boolean {
  let matched = 0;
  for (let at = 0; at < old.length; at += 1) if (old[at] === now[matched]) matched += 1;
  return matched === now.length && now.length < old.length;
}

/** The variables that have a value. */
export const environmentOf = (spec: ServiceSpec): ReadonlyMap<string, string> =>
  new Map(
    containerOf(spec).env.flatMap((entry) => {
      const [key = ''] = entry.split('=', 1);
      return key === entry ? [] : [[key, entry.slice(key.length + 1)]];
    }),
  );

export function listText(items: readonly string[]): string {
  const names = [...new Set(items)];
  const more = names.length - NAMED_MAX;
  return names.slice(0, NAMED_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '');
}

/** Finds a secret or config by the name of its version. */
export type PayloadFinder = (kind: 'secret' | 'config', version: string) => Payload | undefined;

/** @returns the names of the variables that it has reported */
export function* emptied(
  before: ServiceSpec,
  after: ServiceSpec,
  unset: readonly UnsetValue[],
  { payloadOf, isDeleted }: { payloadOf: PayloadFinder; isDeleted: (variable: string) => boolean },
): Generator<Finding, readonly string[]> {
  const { name } = after.annotations;
  const [old, now] = [environmentOf(before), environmentOf(after)];
  const lostBy = ({ kind, object, key = '' }: UnsetValue): readonly string[] => {
    if (kind === 'secret' || kind === 'config') {
      const [from, to] = [before, after].map((spec) =>
        specReferences(spec).find(
          (each) => each.kind === kind && payloadOf(kind, each.name)?.name === object,
        ),
      );
      if (from === undefined || to === undefined || from.name === to.name) return [];
      const [was, is] = [from, to].map((each) => payloadOf(kind, each.name)?.text);
      return kind === 'secret' || isShortened(was, is) ? [`${kind} ${object}`] : [];
    }
    if (object !== name) return [];
    if (kind === 'environment') return isShortened(old.get(key), now.get(key)) ? [key] : [];
    if (kind === 'env_file')
      return [...old.keys()].filter((each) => !now.has(each) && !isDeleted(each));
    const [was, is] = [before, after].map((spec) =>
      containerOf(spec)[kind === 'command' ? 'args' : 'command'].join(''),
    );
    return isShortened(was, is) ? [`its ${kind}`] : [];
  };
  const causes = unset.filter(
    (value) => !value.missing.every(isDeleted) && lostBy(value).length > 0,
  );
  for (const [isFile, values] of Map.groupBy(causes, ({ kind }) => kind === 'env_file')) {
    const lost = listText(values.flatMap(lostBy));
    const missing = new Set(values.flatMap((value) => value.missing));
    const subject = `${listText([...missing])} ${missing.size === 1 ? 'is' : 'are'}`;
    const text = isFile
      ? `service ${name} loses ${lost}, and its env_file ${subject} missing`
      : `service ${name} loses a deployed value in ${lost}, because ${subject} not set in the environment or in .env`;
    yield warning('emptied', name, '', text);
  }
  return causes.flatMap((value) => (value.kind === 'env_file' ? lostBy(value) : value.missing));
}
