/** A stack's variables are one internal secret, so a change of several names is atomic. */
import { StoredVariables, type Variable } from '../../../shared/wire/gen/variables.ts';
import type { Codec } from '../../../shared/wire/runtime.ts';
import { SecretKind } from '../../cluster/store/secret-kind.ts';
import type { View } from '../../cluster/store/view.ts';
import { stackKey } from '../releases/stored.ts';

/** In version 0.8, a record with a template began with a zero byte, with which no message can begin. */
export const VARIABLES_CODEC: Codec<StoredVariables> = {
  ...StoredVariables,
  decode: (bytes) => StoredVariables.decode(bytes.subarray(bytes[0] === 0 ? 1 : 0)),
};

export const VARIABLES = new SecretKind('com.skein.variables/', VARIABLES_CODEC);

export const variablesOf = (view: View, stack: string): readonly Variable[] =>
  VARIABLES.get(view, stackKey(stack))?.variables ?? [];

export const removedNamesOf = (view: View, stack: string): readonly string[] =>
  VARIABLES.get(view, stackKey(stack))?.removed ?? [];

export const storedBytes = (stack: string, variables: readonly Variable[]): number =>
  variables.length === 0 ? 0 : StoredVariables.encode({ stack, variables, removed: [] }).length;
