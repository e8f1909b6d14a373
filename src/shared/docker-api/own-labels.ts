/**
 * Skein keeps its own settings in labels. Docker's tools send all labels with every update and do not know which
 * ones are settings, so a `com.skein.` label that an update leaves out stays. An empty value removes it.
 */
import { OWN_PREFIX } from '../model/labels/table.ts';

type Labels = Readonly<Record<string, string>>;
type Annotated = { readonly annotations: { readonly labels: Labels } };

const isOwn = (key: string): boolean => key.startsWith(OWN_PREFIX);

/** Skein's labels that `sent` leaves out. */
export const omittedOwnLabels = (sent: Labels, stored: Labels): readonly string[] =>
  Object.keys(stored).filter((key) => isOwn(key) && !Object.hasOwn(sent, key));

export function withOwnLabels(sent: Labels, stored: Labels): Labels {
  const kept = omittedOwnLabels(sent, stored).map((key) => [key, stored[key] ?? ''] as const);
  const given = Object.entries(sent).filter(
    ([key, value]) => value !== '' || !isOwn(key) || stored[key] === '',
  );
  return Object.fromEntries([...given, ...kept]);
}

function withLabels<T extends Annotated>(spec: T, labels: Labels): T {
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

export const keepOwnLabels = <T extends Annotated>(spec: T, stored: Annotated): T =>
  withLabels(spec, withOwnLabels(spec.annotations.labels, stored.annotations.labels));

/** Whether `sent` adds and changes no label. */
export const isSubset = (sent: Labels, stored: Labels): boolean =>
  Object.entries(sent).every(([key, value]) => stored[key] === value);
