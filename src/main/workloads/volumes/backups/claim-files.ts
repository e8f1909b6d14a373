/** Each claim is a directory in the target. Nothing is overwritten or deleted, which a locked bucket would refuse. */
import { run } from '../../../../shared/host/run.ts';
import { isS3 } from '../../../../shared/model/backups/backups.ts';
import type { BackupRepository } from '../../../../shared/wire/gen/backups.ts';
import { listNames } from './listing.ts';
import { localRepository } from './local-restic.ts';
import { changeS3Object } from './s3.ts';

export type ClaimFiles = {
  readonly list: (access: BackupRepository, signal: AbortSignal) => Promise<string[]>;
  readonly add: (access: BackupRepository, name: string, signal: AbortSignal) => Promise<void>;
};

export const claimFilesOf = (clusterId: string): ClaimFiles => ({
  list: ({ location, credentials }, signal) =>
    listNames(`${location}/writers/${clusterId}`, credentials, signal),
  async add(access, name, signal) {
    const file = `${access.location}/writers/${clusterId}/${name}/claim`;
    if (isS3(file)) return changeS3Object('PUT', file, access.credentials, signal);
    await localRepository(access, signal).requireTarget();
    const options = { signal, timeoutMs: 60_000 };
    await run('install', ['-D', '-m600', '/dev/null', file], options);
    await run('sync', [file], options);
  },
});
