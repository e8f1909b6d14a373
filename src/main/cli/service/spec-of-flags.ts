/**
 * What `service create` and `service update` make of their flags: a spec whose networks, secrets and
 * configs are still named, to be found later. Every problem names its flag.
 */
import { forFlag } from '../flags/flag-map.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { environmentFileOf } from '../../../shared/spec/syntax/container-settings.ts';
import { LISTS, withItems } from '../../../shared/spec/lists.ts';
import { emptySpec, modeFor } from '../../../shared/spec/modes.ts';
import { withContainer } from '../../../shared/spec/edit.ts';
import { LIST_FLAGS } from './lists.ts';
import { SETTINGS } from './settings.ts';
import {
  withImpliedRollback,
  withRoutedDefaults,
} from '../../../shared/model/services/routed-updates.ts';

/** Flags as parsed: a switch is a boolean, a list flag has many values. */
export type RawFlags = Readonly<Record<string, string | boolean | readonly string[] | undefined>>;

const textsOf = (value: RawFlags[string]): readonly string[] =>
  typeof value === 'object' ? value : [];

const textOf = (value: string | boolean | readonly string[]): string =>
  typeof value === 'object' ? value.join(',') : String(value);

function withSettings(spec: ServiceSpec, flags: RawFlags): ServiceSpec {
  let edited = spec;
  for (const [flag, { edit }] of Object.entries(SETTINGS)) {
    const value = flags[flag];
    if (value === undefined) continue;
    edited = forFlag(flag, () => edit(edited, textOf(value)));
  }
  return edited;
}

/** `environmentFiles` are the contents of the files that `--env-file` names. */
export function createdSpec(
  flags: RawFlags,
  {
    name,
    image,
    args,
    environmentFiles,
  }: {
    readonly name: string;
    readonly image: string;
    readonly args: readonly string[];
    readonly environmentFiles: readonly string[];
  },
): ServiceSpec {
  let spec = forFlag('mode', () =>
    emptySpec(name, textOf(flags['mode'] ?? modeFor(flags['schedule']))),
  );
  spec = withEnvironmentFiles(withContainer(spec, { image, args }), environmentFiles);
  for (const [flag, list] of Object.entries(LIST_FLAGS)) {
    const texts = textsOf(flags[flag]);
    if (texts.length > 0) spec = forFlag(flag, () => list.add(spec, texts));
  }
  spec = withRoutedDefaults(withJobDefaults(withSettings(spec, flags), flags));
  return flags['update-failure-action'] === undefined ? withImpliedRollback(spec) : spec;
}

function withEnvironmentFiles(spec: ServiceSpec, files: readonly string[]): ServiceSpec {
  const variables = forFlag('env-file', () =>
    files.flatMap((text) => environmentFileOf(text, process.env)),
  );
  return withItems(LISTS.env, spec, variables);
}

/** All tasks of a job run at once unless it says otherwise. */
function withJobDefaults(spec: ServiceSpec, flags: RawFlags): ServiceSpec {
  if (spec.mode?.case !== 'replicatedJob' || flags['max-concurrent'] !== undefined) return spec;
  const value = { ...spec.mode.value, maxConcurrent: spec.mode.value.totalCompletions };
  return { ...spec, mode: { case: 'replicatedJob', value } };
}

/**
 * The stored spec with what the flags change; removals come before additions, and the contents of environment
 * files before single variables.
 */
export function updatedSpec(
  stored: ServiceSpec,
  flags: RawFlags,
  environmentFiles: readonly string[] = [],
): ServiceSpec {
  let spec =
    environmentFiles.length === 0 ? stored : withEnvironmentFiles(stored, environmentFiles);
  for (const [flag, list] of Object.entries(LIST_FLAGS)) {
    const gone = textsOf(flags[`${flag}-rm`]);
    if (gone.length > 0) spec = forFlag(`${flag}-rm`, () => list.remove(spec, gone));
    const added = [...textsOf(flags[flag]), ...textsOf(flags[`${flag}-add`])];
    if (added.length > 0) spec = forFlag(`${flag}-add`, () => list.add(spec, added));
  }
  return withRoutedDefaults(withSettings(spec, flags), stored);
}
