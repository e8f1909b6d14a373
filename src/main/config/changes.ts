/** What applying a file has changed, or would, for people. */
import type { Waited } from '../cli/wait.ts';

export type Change = {
  /** Kept is what the owner has and the file has not. */
  readonly action: 'created' | 'updated' | 'removed' | 'kept' | 'unchanged';
  readonly kind: 'network' | 'volume' | 'secret' | 'config' | 'service' | 'node';
  readonly name: string;
  /** Of an update: what it changes; why something is kept. */
  readonly details?: readonly string[];
};

export type Applied = {
  readonly changes: readonly Change[];
  /** Every service of the file. */
  readonly services: readonly Waited[];
};

const TO_DO = { created: 'create', updated: 'update', removed: 'remove', kept: 'keep' };

/** For people: what was changed. */
export const summaryOf = ({ changes }: Applied): string =>
  textOf(changes, ({ action, kind, name }) => `${kind} ${name} ${action}`);

/** The same before it happens. */
export const planOf = ({ changes }: Applied): string =>
  textOf(changes, ({ action, kind, name }) =>
    action === 'unchanged' ? '' : `${TO_DO[action]} ${kind} ${name}`,
  );

function textOf(changes: readonly Change[], title: (change: Change) => string): string {
  const shown = changes.filter(({ action }) => action !== 'unchanged');
  const isSame = shown.every(({ action }) => action === 'kept');
  return [
    ...(isSame ? ['nothing to change: the cluster is as the file says'] : []),
    ...shown.flatMap((change) => [
      title(change),
      ...(change.details ?? []).map((detail) => `    ${detail}`),
    ]),
    '',
  ].join('\n');
}
