/** The records that say which stacks are previews. A name that matches a pattern does not make a stack one. */
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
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

/** For a write that names a preview. A removal may have overtaken its deploy (PRV3). @throws RpcError */
export function requirePreview(view: View, stack: string | undefined): void {
  if (stack === undefined || isPreview(view, stack)) return;
  throw failedPrecondition(
    `preview ${stack} does not exist, or was removed while this command ran; deploy it to create it`,
  );
}

export function dropPreview(tx: Transaction, stack: string): void {
  for (const { id } of PREVIEWS.find(tx, stack)) PREVIEWS.remove(tx, id);
}
