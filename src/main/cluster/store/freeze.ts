/** Freezes stored objects, so that tests detect mutation. */

/** Recursively freezes and returns `value`. Typed arrays cannot be frozen and are skipped. */
export function deepFreeze<T>(value: T): T {
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  if (Object.isFrozen(value)) return value;
  Object.freeze(value);
  for (const inner of Object.values(value)) deepFreeze(inner);
  return value;
}
