/**
 * Tasks without the weight of their spec, for lists that show where tasks are: of the spec only the image, of
 * the service only its name. A call asks for that by a header, which other managers pass over.
 */
import { Task } from '../../shared/wire/gen/objects.ts';
import { Reader } from '../../shared/wire/runtime.ts';
import type { TaskRow } from '../store/view.ts';

/** Numbers of `Task.spec`, `service_annotations` and `log_driver`. */
const LEFT_OUT: ReadonlySet<number> = new Set([3, 8, 13]);
const NONE: ReadonlySet<number> = new Set();

export class BriefTasks {
  /** What tasks of one spec share, which is one object for all of them. */
  readonly #shared = new WeakMap<object, Uint8Array>();

  bytes(row: TaskRow): Uint8Array {
    const whole = row.toBytes();
    // What comes later replaces what this holds of other fields.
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
