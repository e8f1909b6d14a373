/** The records that say which stacks are previews. A name that matches a pattern does not make a stack one. */
import { stackOf } from '../../../shared/stack/labels.ts';
import { PreviewRecord } from '../../../shared/wire/gen/previews.ts';
import { RecordKind } from '../../cluster/store/record-kind.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';

export const PREVIEWS = new RecordKind('preview', PreviewRecord, ({ stack }) => stack);

export const isPreview = (view: View, stack: string | undefined): boolean =>
  stack !== undefined && PREVIEWS.find(view, stack).length > 0;

/** For a service, network, secret or config. For a task, pass `{ spec: { annotations: serviceAnnotations } }`. */
export const isOfPreview = (view: View, object: Parameters<typeof stackOf>[0]): boolean =>
  isPreview(view, stackOf(object));

export function dropPreview(tx: Transaction, stack: string): void {
  for (const { id } of PREVIEWS.find(tx, stack)) PREVIEWS.remove(tx, id);
}
