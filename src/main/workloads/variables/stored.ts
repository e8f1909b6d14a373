/** A stack's variables are one internal secret, so a change of several names is atomic. */
import { StoredVariables, type Variable } from '../../../shared/wire/gen/variables.ts';
import { SecretKind } from '../../cluster/store/secret-kind.ts';
import type { View } from '../../cluster/store/view.ts';
import { stackKey } from '../releases/stored.ts';

export const VARIABLES = new SecretKind('com.skein.variables/', StoredVariables);

export const variablesOf = (view: View, stack: string): readonly Variable[] =>
  VARIABLES.get(view, stackKey(stack))?.variables ?? [];

export const storedBytes = (stack: string, variables: readonly Variable[]): number =>
  variables.length === 0 ? 0 : StoredVariables.encode({ stack, variables }).length;
