/** Checks a pool, and repairs what it can: a missing mount, too little space, and the holes that fstrim has made in its file. */
import { stat } from 'node:fs/promises';
import { whyOf } from '../../kit/why.ts';
import { poolPathOf } from '../../model/data/pool.ts';
import { VolumePool } from '../../wire/gen/volume_jobs.ts';
import { usageOf } from './btrfs.ts';
import { readConfig } from './config.ts';
import { growIfNeeded } from './growth.ts';
import { findOrphans, type PooledNames } from './orphans.ts';
import { Pool } from './pool.ts';
import { changingPool, loopOf, requireChecksums, reserve, unreservedBytes } from './setup.ts';

const ORPHANS_MAX = 20;
const FAULT_LENGTH_MAX = 500;

export type Checks = {
  readonly pooled: PooledNames;
  /** For a failure that leaves the pool usable. */
  readonly warn: (text: string, error: unknown) => void;
};

async function fileStatus(
  pool: Pool,
  file: string,
  { warn }: Checks,
): Promise<Partial<VolumePool>> {
  if ((await unreservedBytes(file)) > 0) {
    await reserve(file, (await stat(file)).size).catch((error: unknown) =>
      warn("cannot reserve the space of the volume pool's file", error),
    );
  }
  const hasDirectIo = (await loopOf(file))?.hasDirectIo === true;
  const growth = await growIfNeeded(pool, file);
  return {
    ...growth,
    ...(await usageOf(pool.path)),
    unreservedBytes: await unreservedBytes(file),
    hasDirectIo,
  };
}

/** Undefined if the host has no pool. Never rejects. */
export const poolStatus = (dockerRoot: string, checks: Checks): Promise<VolumePool | undefined> =>
  changingPool(dockerRoot, async () => {
    const pool = new Pool(dockerRoot);
    let status = VolumePool.create({ path: pool.path });
    try {
      const config = await readConfig(dockerRoot);
      if (config === undefined) return undefined;
      status = { ...status, kind: config.kind, source: config.source };
      await pool.requireMounted();
      status = { ...status, ...(await usageOf(pool.path)) };
      await pool.requireWritable();
      await requireChecksums(pool.path);
      if (config.kind === 'file')
        status = { ...status, ...(await fileStatus(pool, config.source, checks)) };
    } catch (error) {
      return { ...status, fault: whyOf(error).slice(0, FAULT_LENGTH_MAX) };
    }
    try {
      return { ...status, orphans: (await findOrphans(pool, checks.pooled)).slice(0, ORPHANS_MAX) };
    } catch (error) {
      checks.warn('cannot compare the volume pool with the volumes of Docker', error);
      return status;
    }
  }).catch((error: unknown) =>
    VolumePool.create({ path: poolPathOf(dockerRoot), fault: whyOf(error) }),
  );
