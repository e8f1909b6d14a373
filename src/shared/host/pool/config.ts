/** The file in Docker's data root that says that the host has a pool, and on what. */
import * as v from 'valibot';
import { configFileOf } from '../../model/data/pool.ts';
import { readText, writeFileAtomic } from '../files.ts';

const Config = v.object({
  kind: v.picklist(['file', 'device', 'directory']),
  /** The path of the file, device or directory. */
  source: v.string(),
  /** Of the file system on a device, whose path may change with each boot. */
  uuid: v.optional(v.string()),
});

export type PoolConfig = v.InferOutput<typeof Config>;

/** Undefined if there is no pool. @throws if the file is damaged */
export async function readConfig(dockerRoot: string): Promise<PoolConfig | undefined> {
  const file = configFileOf(dockerRoot);
  const text = await readText(file);
  if (text === undefined) return undefined;
  const parsed = v.safeParse(v.pipe(v.string(), v.parseJson(), Config), text);
  if (!parsed.success) throw new Error(`cannot read ${file}: it is damaged`);
  return parsed.output;
}

export const writeConfig = (dockerRoot: string, config: PoolConfig): Promise<void> =>
  writeFileAtomic(configFileOf(dockerRoot), `${JSON.stringify(config)}\n`, { mode: 0o644 });
