/** The file beside the `_data` of an engine volume `NAME.skein-ID`, which says what that holds. */
import { dirname, join } from 'node:path';
import * as v from 'valibot';
import { CopyStamp } from '../../wire/gen/volume_records.ts';
import { readText } from '../files.ts';

export const stateFileOf = (dataPath: string): string => join(dirname(dataPath), 'skein-copy.json');

const State = v.object({
  /** The job that has completed the directory. Without one, its content is not usable. */
  completedBy: v.optional(v.string()),
  capturedAtMs: v.optional(v.number()),
  /** Of a standby copy, unless an older version took part. */
  stamp: v.optional(
    v.pipe(
      v.object({
        nodeId: v.string(),
        number: v.number(),
        runId: v.string(),
        epoch: v.number(),
        startedAt: v.optional(v.object({ seconds: v.number(), nanos: v.number() })),
      }),
      v.transform((stamp) => CopyStamp.create(stamp)),
    ),
  ),
  bytes: v.optional(v.number()),
  /** Identifies the sender's baseline of the last pass that succeeded. */
  token: v.optional(v.string()),
  /** The file system's time when that pass was verified. Older versions did not verify. */
  verifiedMs: v.optional(v.number()),
  /** What `sealOf` returned then. */
  seal: v.optional(v.string()),
  /** Of the original volume. */
  labels: v.optional(v.record(v.string(), v.string())),
  /** The inode of `_data`, or its UUID in the pool, noted before a swap renames it. */
  inode: v.optional(v.string()),
});

export type DirectoryState = v.InferOutput<typeof State>;

/** A missing or damaged file says that nothing is known about the content. */
export async function readDirectoryState(dataPath: string): Promise<DirectoryState> {
  const text = await readText(stateFileOf(dataPath));
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), State), text);
  return parsed.success ? parsed.output : {};
}
