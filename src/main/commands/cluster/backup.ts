/** `skein cluster backup`: writes the cluster state to a file while the manager keeps running. */
import { existsSync } from 'node:fs';
import { Args, Flags } from '@oclif/core';
import { millisOf } from '../../../shared/model/time.ts';
import type { BackupHeader } from '../../../shared/wire/gen/operations.ts';
import { contentOf, writeBackup } from '../../cluster/backup/backup-file.ts';
import { ClientCommand, inspectFlags } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { newPassphraseOf, passphraseFlag } from '../../cli/keys/passphrase.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';

const WITHOUT_IMAGES =
  'Warning: services use stored images, which the backup does not contain. Copy "images" from a ' +
  'manager\'s state directory for "skein cluster restore --images", or push them again after a restore.\n';

export class ClusterBackupCommand extends ClientCommand {
  static override summary = 'Back up the cluster state to a file';
  static override description =
    'Works on any manager, and the cluster keeps running. The backup contains the root CA key ' +
    'and all secrets, so anyone who can read it can control the cluster. It needs ' +
    '--passphrase-file, or else --unencrypted.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> ~/shop-keys/cluster.backup --passphrase-file ~/shop-keys/passphrase.txt',
  ];
  static override args = {
    file: Args.string({
      description: 'Path of the backup file to write',
      required: true,
      ignoreStdin: true,
    }),
  };
  static override flags = {
    ...inspectFlags,
    ...passphraseFlag,
    unencrypted: Flags.boolean({
      description: 'Write the root CA key and all secrets without encryption',
      exclusive: ['passphrase-file'],
    }),
    force: Flags.boolean({ description: 'Overwrite the backup file if it exists' }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(ClusterBackupCommand);
    const passphrase = await newPassphraseOf(flags['passphrase-file']);
    if (passphrase === undefined && !flags.unencrypted) {
      throw new CommandError(
        `cannot write ${args.file}: a backup has the root CA key and all secrets; encrypt it with --passphrase-file FILE, or add --unencrypted`,
        ExitCode.USAGE,
      );
    }
    if (!flags.force && existsSync(args.file)) throw existsAlready(args.file);
    await withCluster(flags.socket, async ({ operations, images }) => {
      const { header, pieces } = await contentOf(operations.Backup({}));
      const options = { passphrase, overwrite: flags.force };
      const bytes = await writeBackup(args.file, { header, pieces }, options).catch(
        (error: unknown) => {
          throw explained(args.file, error);
        },
      );
      this.#report(flags, { file: args.file, bytes, sealed: passphrase !== undefined }, header);
      // The backup is written, also if the leader cannot answer this.
      const listing = header.led ? images.ListImages({}, { timeoutMs: 5000 }) : undefined;
      const stored = await listing?.catch(() => undefined);
      if (stored?.images.some(({ usedBy }) => usedBy.length > 0)) this.terminal.err(WITHOUT_IMAGES);
    });
  }

  #report(
    { format }: { readonly format: string },
    written: { readonly file: string; readonly bytes: number; readonly sealed: boolean },
    { clusterId, index, term, time, led }: BackupHeader,
  ): void {
    if (format === 'json') {
      const iso = new Date(millisOf(time)).toISOString();
      this.print(JSON.stringify({ ...written, clusterId, index, term, time: iso, led }));
      return;
    }
    const { file, bytes } = written;
    this.print(
      `Wrote ${file}: cluster ${clusterId} at index ${index}, ${sizeText(bytes, 'spaced')}.`,
    );
    if (!led) {
      this.terminal.err(
        'Warning: this manager has no leader, so the backup may lack the latest changes.\n',
      );
    }
  }
}

function explained(file: string, error: unknown): unknown {
  if (!(error instanceof Error && 'code' in error)) return error;
  return error.code === 'EEXIST' ? existsAlready(file) : error;
}

const existsAlready = (file: string): CommandError =>
  new CommandError(
    `cannot write ${file}: the file already exists; choose another path, or overwrite it with --force`,
  );
