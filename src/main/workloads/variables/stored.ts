/** A stack's variables are one internal secret, so a change of several names is atomic. */
import { StoredVariables, type Variable } from '../../../shared/wire/gen/variables.ts';
import type { Codec } from '../../../shared/wire/runtime.ts';
import { SecretKind } from '../../cluster/store/secret-kind.ts';
import type { View } from '../../cluster/store/view.ts';
import { stackKey } from '../releases/stored.ts';

/**
 * A manager that does not know templates would serve their values as empty, and drop them with its next change. So a
 * record that has one begins with a zero byte, with which no message can begin, and all calls to that manager fail.
 */
export const VARIABLES_CODEC: Codec<StoredVariables> = {
  ...StoredVariables,
  encode: (record) => {
    const bytes = StoredVariables.encode(record);
    const hasTemplate = record.variables.some(({ template }) => template !== '');
    return hasTemplate ? Buffer.concat([Uint8Array.of(0), bytes]) : bytes;
  },
  decode: (bytes) => StoredVariables.decode(bytes.subarray(bytes[0] === 0 ? 1 : 0)),
};

export const VARIABLES = new SecretKind('com.skein.variables/', VARIABLES_CODEC);

export const variablesOf = (view: View, stack: string): readonly Variable[] =>
  VARIABLES.get(view, stackKey(stack))?.variables ?? [];

export const removedNamesOf = (view: View, stack: string): readonly string[] =>
  VARIABLES.get(view, stackKey(stack))?.removed ?? [];

export const storedBytes = (stack: string, variables: readonly Variable[]): number =>
  variables.length === 0 ? 0 : StoredVariables.encode({ stack, variables, removed: [] }).length;
