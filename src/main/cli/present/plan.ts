/** Formats the changes of a deploy. */
import { printedLines } from '../../../shared/kit/message-lines.ts';
import type { Change } from '../../../shared/client/deploy/steps.ts';
import type { Warning } from '../../../shared/client/consequences/check.ts';
import type { Terminal } from '../terminal.ts';

const TO_DO = { created: 'create', updated: 'update', removed: 'remove', kept: 'keep' };

/** The changes that were made. */
export const summaryOf = (changes: readonly Change[]): string =>
  textOf(changes, ({ action, kind, name }) => `${kind} ${name} ${action}`);

/** The changes that are planned. */
export const planOf = (changes: readonly Change[]): string =>
  textOf(changes, ({ action, kind, name }) =>
    action === 'unchanged' ? '' : `${TO_DO[action]} ${kind} ${name}`,
  );

export const warningsOf = (warnings: readonly Warning[] = []): string =>
  printedLines(
    warnings.map((each) => (typeof each === 'string' ? `Warning: ${each}` : `Note: ${each.note}`)),
  );

export const warnOn =
  (terminal: Terminal) =>
  (warnings: readonly Warning[]): void =>
    terminal.err(warningsOf(warnings));

function textOf(changes: readonly Change[], title: (change: Change) => string): string {
  const shown = changes.filter(({ action }) => action !== 'unchanged');
  const isSame = shown.every(({ action }) => action === 'kept');
  return printedLines([
    ...(isSame ? ['nothing to change: the cluster is up to date'] : []),
    ...shown.flatMap((change) => [
      title(change),
      ...(change.details ?? []).map((detail) => `    ${detail}`),
    ]),
  ]);
}
