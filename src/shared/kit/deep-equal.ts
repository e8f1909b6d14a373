/**
 * Equality of plain values: messages, lists, maps, bytes. A field that is undefined equals
 * a missing field.
 */

/** Whether both values have the same content. Bytes compare by content; numbers as `Object.is`. */
export function deepEqual(a: unknown, b: unknown): boolean {
  if (Object.is(a, b)) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (a instanceof Uint8Array) return b instanceof Uint8Array && bytesEqual(a, b);
  if (b instanceof Uint8Array) return false;
  if (Array.isArray(a)) return Array.isArray(b) && listsEqual(a, b);
  return !Array.isArray(b) && recordsEqual(a, b);
}

/** Whether both hold the same bytes. It is not constant-time, so do not use it for secrets. */
export function bytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index]);
}

function listsEqual(a: readonly unknown[], b: readonly unknown[]): boolean {
  return a.length === b.length && a.every((item, index) => deepEqual(item, b[index]));
}

function recordsEqual(a: object, b: object): boolean {
  let fields = 0;
  for (const key of Object.keys(a)) {
    const value: unknown = Reflect.get(a, key);
    if (value === undefined) continue;
    if (!Object.hasOwn(b, key) || !deepEqual(value, Reflect.get(b, key))) return false;
    fields += 1;
  }
  for (const value of Object.values(b)) if (value !== undefined) fields -= 1;
  return fields === 0;
}
