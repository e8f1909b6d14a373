/** A snapshot of the committed state, in slices that are each quick to build. */
import { freeBuffer } from '../../../shared/kit/free-buffer.ts';
import { encodeSlice } from './entry-codec.ts';
import { OBJECT_KINDS } from './schema.ts';
import type { Tables } from './tables.ts';
import type { ObjectKind } from './view.ts';

/** Target size of a slice of whole objects, which is built and encrypted in one turn. */
const SLICE_BYTES = 256 * 1024;

/**
 * Captures the current state as `StoreSnapshot` slices. Entries are immutable, so references
 * suffice; task rows are copied on write.
 */
export function noteSnapshot({ cores, tasks }: Tables): () => Generator<Uint8Array, void> {
  const noted = OBJECT_KINDS.map((kind) => ({
    kind,
    entries: Array.from<{ readonly bytes: Uint8Array }>(cores[kind].committed.values()),
  }));
  const taskSlices = tasks.snapshot();
  return function* slices() {
    try {
      for (const { kind, entries } of noted) yield* objectSlices(kind, entries);
      let slice = taskSlices.next();
      while (slice !== undefined) {
        yield slice;
        slice = taskSlices.next();
      }
    } finally {
      taskSlices.end();
    }
  };
}

function* objectSlices(
  kind: ObjectKind,
  entries: readonly { readonly bytes: Uint8Array }[],
): Generator<Uint8Array, void> {
  let slice: Uint8Array[] = [];
  let sliceBytes = 0;
  for (const { bytes } of entries) {
    slice.push(bytes);
    sliceBytes += bytes.length;
    if (sliceBytes < SLICE_BYTES) continue;
    yield finishSlice(kind, slice);
    slice = [];
    sliceBytes = 0;
  }
  if (slice.length > 0) yield finishSlice(kind, slice);
}

/** An entry does not keep a large encoding, so this is its only use. */
function finishSlice(kind: ObjectKind, objects: readonly Uint8Array[]): Uint8Array {
  const slice = encodeSlice(kind, objects);
  for (const bytes of objects) freeBuffer(bytes);
  return slice;
}
