/** The form in which known requests outlast their process (EDG92). */
import * as v from 'valibot';

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));

/** @param shiftMs converts the times of the writer's monotonic clock to those of the reader's */
function serviceSchema(shiftMs: number) {
  // JSON has null for -Infinity, which means never.
  const time = v.pipe(
    v.nullable(v.number()),
    v.transform((ms) => (ms ?? -Infinity) + shiftMs),
  );
  const failures = v.object({
    clients: v.array(count),
    firstMs: time,
    lastMs: time,
    status: count,
    timedOut: v.boolean(),
    inRow: count,
    repeats: count,
    familiar: v.boolean(),
    beganForRegular: v.boolean(),
    credit: count,
  });
  const entry = v.object({
    examples: v.array(v.object({ client: count, target: count })),
    exampleMs: time,
    goodMs: time,
    slowMs: time,
    failures: v.optional(failures),
  });
  return v.object({
    serviceId: v.string(),
    entries: v.array(v.object({ name: v.string(), isKept: v.boolean(), entry })),
    varieties: v.array(v.tuple([v.string(), count])),
    pages: entry,
    usualPages: v.array(v.string()),
    failedMs: time,
    recoveredMs: time,
  });
}

const Saved = v.object({ monotonicMs: v.number(), wallMs: v.number(), services: v.unknown() });

export type SavedService = v.InferOutput<ReturnType<typeof serviceSchema>>;

/** One moment on both clocks. */
export type Moment = { readonly monotonicMs: number; readonly wallMs: number };

export const encodeSaved = (services: readonly SavedService[], now: Moment): Uint8Array =>
  new TextEncoder().encode(JSON.stringify({ ...now, services }));

/** Throws if the content is damaged. */
export function decodeSaved(bytes: Uint8Array, now: Moment): SavedService[] {
  const saved = v.parse(Saved, JSON.parse(new TextDecoder().decode(bytes)));
  // A host may boot with its clock behind.
  const elapsedMs = Math.max(0, now.wallMs - saved.wallMs);
  const shiftMs = now.monotonicMs - elapsedMs - saved.monotonicMs;
  return v.parse(v.array(serviceSchema(shiftMs)), saved.services);
}
