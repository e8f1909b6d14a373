/** A `command` or `entrypoint` string has Compose's words (MNG97). Version 0.5 split it as a shell does (MNG98). */
import { deepEqual } from '../../../kit/deep-equal.ts';
import { hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';

const KEYS = { command: 'entrypoint', args: 'command' } as const;

export const withComposeWords = (
  spec: ServiceSpec,
  { desired }: Pick<Draft, 'desired'>,
): ServiceSpec => withContainer(spec, desired.composeOnly?.[spec.annotations.name]?.words ?? {});

/** The fields in which the stored spec has a shell's words of the file's string, and Compose's differ. */
function outdatedFields(spec: ServiceSpec, stored: ServiceSpec, { desired }: Draft) {
  const { name } = spec.annotations;
  const words = desired.composeOnly?.[name]?.words;
  if (words === undefined || !hasComposeDefaults(spec.annotations)) return [];
  const asShell = desired.services.find(({ annotations }) => annotations.name === name) ?? spec;
  return (['command', 'args'] as const).filter((field) => {
    const old = containerOf(stored)[field];
    return deepEqual(old, containerOf(asShell)[field]) && !deepEqual(old, words[field] ?? old);
  });
}

/** For comparing with the stored spec, because an unchanged file must restart nothing. */
export const withStoredWords = (
  spec: ServiceSpec,
  stored: ServiceSpec,
  draft: Draft,
): ServiceSpec =>
  outdatedFields(spec, stored, draft).reduce(
    (result, field) => withContainer(result, { [field]: containerOf(stored)[field] }),
    spec,
  );

/** They show no word, because a command may contain a password. */
export const wordsWarnings = (
  spec: ServiceSpec,
  stored: ServiceSpec,
  draft: Draft,
  isKept: boolean,
): readonly string[] =>
  outdatedFields(spec, stored, draft).map(
    (field) =>
      `${isKept ? 'from its next change' : 'from now on'}, the ${KEYS[field]} of service ${spec.annotations.name} is split as Compose splits it, which gives other words: ` +
      'a backslash in double quotes is dropped, and an unquoted ; & | < or > ends it. To keep the words, write them as a list',
  );
