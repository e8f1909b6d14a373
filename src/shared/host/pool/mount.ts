/** Mounts a pool with a script in Docker's data root, which also works at boot and after Skein is uninstalled. */
import { shellQuote } from '../../kit/shell-quote.ts';
import { poolPathOf } from '../../model/data/pool.ts';
import { writeFileAtomic } from '../files.ts';
import { runTool } from './btrfs.ts';
import type { PoolConfig } from './config.ts';

export const scriptFileOf = (dockerRoot: string): string => `${poolPathOf(dockerRoot)}.sh`;

const MOUNTS: Readonly<Record<PoolConfig['kind'], string>> = {
  file: `# Two loop devices on one file would corrupt it.
loop=$(losetup --find --show --nooverlap --sector-size 4096 "$source")
# A mounted device is detached only when it is unmounted.
trap 'losetup --detach "$loop"' EXIT
losetup --direct-io=on "$loop" 2>&1 || echo "continuing without direct I/O"
# Otherwise fstrim gives the file's reserved space back to the host.
echo 0 >"/sys/block/\${loop#/dev/}/queue/discard_max_bytes"
mount -t btrfs -o noatime,nodiscard "$loop" "$pool"
mkdir -p "$pool/volumes"`,
  device: `mount -t btrfs -o noatime "$source" "$pool"
mkdir -p "$pool/volumes"`,
  directory: `[ -d "$source/volumes" ] || { echo "$source/volumes is missing; mount its file system" >&2; exit 1; }
mount --bind "$source" "$pool"`,
};

const scriptOf = (dockerRoot: string, { kind, source, uuid }: PoolConfig): string => `#!/bin/sh
# Mounts the pool that has some of this host's Docker volumes. Written by Skein, and works without it.
set -eu
pool=${shellQuote(poolPathOf(dockerRoot))}
source=${shellQuote(uuid === undefined ? source : `UUID=${uuid}`)}
exec 9<"\${pool}.json"
flock 9
if mountpoint -q "$pool"; then exit 0; fi
mkdir -p "$pool"
${MOUNTS[kind]}
`;

export const writeScript = (dockerRoot: string, config: PoolConfig): Promise<void> =>
  writeFileAtomic(scriptFileOf(dockerRoot), scriptOf(dockerRoot, config), { mode: 0o755 });

/** Does nothing if the pool is mounted. */
export async function mountPool(dockerRoot: string): Promise<void> {
  await runTool('sh', [scriptFileOf(dockerRoot)]);
}
