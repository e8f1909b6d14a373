/**
 * Abridged tasks for listings: the spec has only the image, and the service only its name. A call
 * requests this with a header, which other managers ignore.
 */
import { Task } from '../../../shared/wire/gen/objects.ts';
import { Reader } from '../../../shared/wire/runtime.ts';
import type { TaskRow } from '../../cluster/store/view.ts';

/** Numbers of `Task.spec`, `service_annotations` and `log_driver`. */
const LEFT_OUT: ReadonlySet<number> = new Set([3, 8, 13]);
const NONE: ReadonlySet<number> = new Set();

export class BriefTasks {
  /** The encoded replacement fields, cached by the tasks' shared part. */
  readonly #shared = new WeakMap<object, Uint8Array>();

  bytes(row: TaskRow): Uint8Array {
    const whole = row.toBytes();
    // Later fields override the defaults encoded in this part.
    const parts = [this.#sharedBy(row)];
    const reader = new Reader(whole);
    while (reader.position < reader.end) {
      const start = reader.position;
      const tag = reader.tag();
      reader.skip(tag, NONE);
      if (!LEFT_OUT.has(tag >>> 3)) parts.push(whole.subarray(start, reader.position));
    }
    return Buffer.concat(parts);
  }

  #sharedBy(row: TaskRow): Uint8Array {
    const shared = row.shared();
    const known = this.#shared.get(shared);
    if (known !== undefined) return known;
    const { runtime } = shared.spec;
    const image = runtime?.case === 'container' ? runtime.value.image : undefined;
    const bytes = Task.encode(
      Task.create({
        spec: image === undefined ? {} : { runtime: { case: 'container', value: { image } } },
        serviceAnnotations: { name: shared.serviceAnnotations.name },
      }),
    );
    this.#shared.set(shared, bytes);
    return bytes;
  }
}
