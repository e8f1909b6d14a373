/** `skein cluster restore`: a manager's state directory from a backup. */
import { mkdir, mkdtempDisposable } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { Args, Command, Flags } from '@oclif/core';
import { HELD_SERVICES_TEXT } from '../../../shared/client/held-services.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import {
  CLUSTER_FILE,
  credentialsProblem,
  isS3,
  locationProblem,
  passphraseProblem,
  withoutTrailingSlash,
} from '../../../shared/model/backups/backups.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { BackupFile } from '../../cluster/backup/backup-file.ts';
import { BackupError } from '../../cluster/backup/records.ts';
import type { Restored } from '../../runtime/restore/restore.ts';
import { inspectFlags } from '../../cli/base-commands/client-command.ts';
import { credentialsFlag, credentialsOf, targetPassphraseOf } from '../../cli/backup/secrets.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { availabilityOf } from '../../cli/flags/availability.ts';
import { passphraseFlag, passphrasesOf } from '../../cli/keys/passphrase.ts';
import { validTokensText } from '../../cli/present/tokens.ts';
import { givenIn, localContextFlag, requireLocal } from '../../cli/remote/selection.ts';
import { processTerminal, type Terminal } from '../../cli/terminal/terminal.ts';
import { realEnv } from '../../env.ts';
import { findBlobFiles, importBlobFiles } from '../../workloads/images/backup.ts';
import { pemFile } from '../../cli/keys/secret-file.ts';

export class ClusterRestoreCommand extends Command {
  static override summary = "Restore a manager's state directory from a backup";
  static override description =
    'Use this when all managers are lost. It creates the state of a single-manager cluster ' +
    'with the same nodes, services, secrets and join tokens. The new manager can have a ' +
    'different address: restart nodes that know only the old addresses with --join-addr. Make ' +
    'sure that none of the old managers is still running. With --from, the state comes from a ' +
    'backup target, and "skein backup restore --lost" then restores the volumes.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> ~/shop-keys/cluster.backup --passphrase-file ~/shop-keys/passphrase.txt --state-dir /var/lib/skein',
    '<%= config.bin %> <%= command.id %> --from /mnt/backups --passphrase-file ~/shop-keys/passphrase.txt --state-dir /var/lib/skein',
  ];
  static override args = {
    file: Args.string({
      description: 'Path of the backup file to restore, unless --from is given',
      ignoreStdin: true,
    }),
  };
  static override flags = {
    ...inspectFlags,
    ...passphraseFlag,
    ...localContextFlag,
    ...credentialsFlag,
    from: Flags.string({
      description:
        'Backup target to restore from: a directory, or s3:https://SERVER/BUCKET[/PREFIX]',
      dependsOn: ['passphrase-file'],
    }),
    id: Flags.string({
      description: "ID of a snapshot in the target's cluster repository (default: the newest)",
      dependsOn: ['from'],
    }),
    'state-dir': Flags.string({
      char: 'd',
      description: 'State directory to create; it must be empty if it exists',
      required: true,
    }),
    images: Flags.string({
      description: 'Copy of the directory "images" of an old manager, which has the stored images',
      helpValue: 'DIRECTORY',
    }),
    'ca-key': Flags.string({
      description:
        "PEM file with the root CA's private key, for a cluster whose key is held by an external CA",
    }),
    'resume-backups': Flags.boolean({
      description:
        'Let the restored cluster start its services, write to its backup targets, send heartbeats and accept all tokens of the backup at once; only if the original is gone',
    }),
    availability: Flags.string({
      description: "Availability of the restored manager's node for tasks",
      options: ['active', 'pause', 'drain'],
      default: 'active',
    }),
  };

  terminal: Terminal = processTerminal();

  async run(): Promise<void> {
    const { args, flags, raw } = await this.parse(ClusterRestoreCommand);
    await requireLocal('cluster restore', givenIn(raw));
    if ((args.file === undefined) === (flags.from === undefined)) {
      throw new CommandError('specify either a backup file or --from', ExitCode.USAGE);
    }
    const stateDir = flags['state-dir'];
    // Imported lazily, because it loads the raft log and LMDB.
    if (flags.images !== undefined) await requireBlobs(flags.images);
    const { assertEmpty, restore } = await import('../../runtime/restore/restore.ts');
    await using cleanup = new AsyncDisposableStack();
    if (flags.from !== undefined) await assertEmpty(stateDir);
    const source =
      args.file === undefined
        ? await fetched(flags, resolve(stateDir), cleanup)
        : {
            path: args.file,
            passphrases: await passphrasesOf(flags['passphrase-file']),
            directory: undefined,
          };
    try {
      using file = new BackupFile(source.path, ...source.passphrases);
      const availability = availabilityOf(flags.availability);
      const path = flags['ca-key'];
      const rootKeyPem = path === undefined ? undefined : await pemFile('ca-key', path);
      const resumesBackups = flags['resume-backups'];
      const restored = await restore({
        file,
        resumesBackups,
        stateDir,
        availability,
        rootKeyPem,
        env: realEnv,
      });
      for (const images of [source.directory, flags.images])
        if (images !== undefined) await importBlobFiles(images, stateDir);
      this.terminal.out(
        flags.format === 'json' ? json(file, restored) : text(file, restored, stateDir),
      );
      if (flags.from !== undefined && flags.format !== 'json') this.terminal.out(VOLUMES_HINT);
      if (!resumesBackups && flags.format !== 'json') this.terminal.out(READ_ONLY_HINT);
      if (flags.format !== 'json') this.terminal.out(DNS_HINT);
      this.terminal.err(validTokensText(restored.tokens, realEnv.nowMs()));
      if (!resumesBackups && flags.format !== 'json')
        this.terminal.out(`\n${HELD_SERVICES_TEXT}\n`);
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      throw new CommandError(`${args.file ?? `the backup in ${flags.from}`} ${error.message}`);
    }
  }
}

async function requireBlobs(directory: string): Promise<void> {
  const cause = await findBlobFiles(directory).then(
    (files) => (files.length === 0 ? 'it has no image blobs' : undefined),
    whyOf,
  );
  if (cause !== undefined) throw new CommandError(`cannot use --images ${directory}: ${cause}`);
}

const VOLUMES_HINT = `
Once the nodes that should run the tasks have joined, restore the volumes with:

    skein backup restore --lost

Unless this is a drill, then deploy each stack again, because the backup lacks any later deploy.
`;

const READ_ONLY_HINT = `
Its backup targets, if it has any, are read-only, it sends no heartbeats, and its API tokens do not work. Unless this is a drill, resume them with:

    skein backup resume
`;

const DNS_HINT = `
Its DNS providers, if it has any, are read-only until you run "skein dns resume".
`;

type TargetFlags = Readonly<
  Record<'from' | 'id' | 'passphrase-file' | 'credentials-file', string | undefined>
>;

/** Downloads the backup beside the state directory, because its images may not fit into /tmp. */
async function fetched(flags: TargetFlags, stateDir: string, cleanup: AsyncDisposableStack) {
  const { from = '', id } = flags;
  const location = withoutTrailingSlash(isS3(from) ? from : resolve(from));
  const password = await targetPassphraseOf(flags['passphrase-file'] ?? '');
  const credentials = await credentialsOf(flags['credentials-file']);
  const problem =
    locationProblem(location) ??
    passphraseProblem(password) ??
    credentialsProblem(location, credentials);
  if (problem !== undefined) throw new CommandError(`cannot restore the cluster: ${problem}`);
  const { fetchClusterBackup } = await import('../../runtime/restore/from-target.ts');
  await mkdir(dirname(stateDir), { recursive: true });
  const { path: directory } = cleanup.use(await mkdtempDisposable(`${stateDir}.fetching-`));
  await fetchClusterBackup({ location, password, credentials, id }, directory).catch(
    (error: unknown) => {
      throw new CommandError(`cannot restore the cluster from ${location}: ${whyOf(error)}`);
    },
  );
  return { directory, path: join(directory, CLUSTER_FILE), passphrases: [Buffer.from(password)] };
}

const timeOf = ({ header }: BackupFile): string => new Date(millisOf(header.time)).toISOString();

function json(file: BackupFile, { nodeId, counts }: Restored): string {
  const { clusterId, index } = file.header;
  const objects = Object.fromEntries(counts);
  return `${JSON.stringify({ clusterId, nodeId, index, time: timeOf(file), objects })}\n`;
}

function text(file: BackupFile, { nodeId, counts }: Restored, stateDir: string): string {
  const { clusterId, index } = file.header;
  const objects = [...counts].map(([kind, count]) => `${kind} ${count}`).join(', ');
  return `Restored cluster ${clusterId} as of ${timeOf(file)}, index ${index} (${objects}).

Node ${nodeId} is its only manager. Start it with:

    skein manager --state-dir ${stateDir} --listen-remote-api HOST:2377

If its address has changed, restart the workers with --join-addr HOST:2377.
`;
}
