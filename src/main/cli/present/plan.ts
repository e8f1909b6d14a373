/** What a deploy changes, for people. */
import type { Change } from '../../../shared/client/deploy/steps.ts';

const TO_DO = { created: 'create', updated: 'update', removed: 'remove', kept: 'keep' };

/** For people: what was changed. */
export const summaryOf = (changes: readonly Change[]): string =>
  textOf(changes, ({ action, kind, name }) => `${kind} ${name} ${action}`);

/** The same before it happens. */
export const planOf = (changes: readonly Change[]): string =>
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
