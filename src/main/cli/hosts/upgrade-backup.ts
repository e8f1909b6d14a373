/** The backup of the cluster's state that precedes an upgrade. */
import { mkdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { contentOf, writeBackup } from '../../cluster/backup/backup-file.ts';
import { CommandError } from '../command-error.ts';
import type { Terminal } from '../terminal/terminal.ts';

export async function backUpState(
  { operations }: Cluster,
  terminal: Pick<Terminal, 'out' | 'err'>,
  given?: string,
  passphrase?: Uint8Array,
): Promise<void> {
  const content = await contentOf(operations.Backup({}));
  const file = given ?? backupPath(content.header.clusterId);
  try {
    await mkdir(dirname(file), { recursive: true, mode: 0o700 });
    await writeBackup(file, content, { passphrase, overwrite: false });
  } catch (error) {
    throw new CommandError(
      `cannot write the backup ${file}: ${whyOf(error)}; choose another path with "skein cluster upgrade --backup". Nothing was changed`,
    );
  }
  terminal.out(`Backup: ${file}\n`);
  if (passphrase !== undefined) return;
  terminal.err(
    'Warning: the backup is not encrypted and contains the root CA key and all secrets; delete it when you no longer need it\n',
  );
}

/** Outside the working directory, which may be a repository or a build context. */
function backupPath(clusterId: string): string {
  const state = process.env['XDG_STATE_HOME'] || join(homedir(), '.local/state');
  const name = `${clusterId}_${new Date().toISOString()}`.replaceAll(/\W/g, '');
  return join(state, 'skein-backups', `${name}.backup`);
}
