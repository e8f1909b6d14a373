/** The companion's state directory: its own file, and the log store. */
import { randomBytes, randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import * as v from 'valibot';
import { writeFileAtomic } from '../../../../shared/host/files.ts';
import type { Log } from '../../../log.ts';

const FILE = 'companion.json';
const RECORDS = 'records';

const Stored = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({
    clusterId: v.string(),
    instance: v.pipe(v.string(), v.uuid()),
    key: v.pipe(v.string(), v.hexadecimal(), v.length(64)),
  }),
);

export type CompanionState = {
  readonly instance: string;
  /** For the log store. It cannot be derived from the node's key, which the engine replaces at each renewal. */
  readonly key: Uint8Array;
  readonly recordsDirectory: string;
};

export async function deleteState(stateDir: string): Promise<void> {
  await rm(join(stateDir, RECORDS), { recursive: true, force: true });
  await rm(join(stateDir, FILE), { force: true });
}

/** The state of another cluster is deleted: its logs are not for this cluster's managers. */
export async function openState(
  stateDir: string,
  clusterId: string,
  log: Log,
): Promise<CompanionState> {
  const path = join(stateDir, FILE);
  const found = existsSync(path) ? v.safeParse(Stored, await readFile(path, 'utf8')) : undefined;
  let stored = found?.success === true ? found.output : undefined;
  if (stored?.clusterId !== clusterId) {
    if (found !== undefined) {
      const cause = found.success ? 'the engine has joined another cluster' : `${path} is damaged`;
      log.warn({}, `${cause}; deleting the stored logs`);
      await deleteState(stateDir);
    }
    stored = { clusterId, instance: randomUUID(), key: randomBytes(32).toString('hex') };
    await writeFileAtomic(path, JSON.stringify(stored));
  }
  const recordsDirectory = join(stateDir, RECORDS);
  await mkdir(recordsDirectory, { recursive: true, mode: 0o700 });
  return { instance: stored.instance, key: Buffer.from(stored.key, 'hex'), recordsDirectory };
}
