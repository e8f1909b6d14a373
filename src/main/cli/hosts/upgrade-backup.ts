/** The backup of the cluster's state that precedes an upgrade (UPG10). */
import { mkdir } from 'node:fs/promises';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { UPGRADE_BACKUPS } from '../../../shared/model/backups/backups.ts';
import { isReachableManager } from '../../../shared/model/states.ts';
import { unlockKeyText } from '../../../shared/model/unlock-key.ts';
import { contentOf, writeBackup } from '../../cluster/backup/backup-file.ts';
import { CommandError } from '../command-error.ts';
import { STATE_DIR } from '../setup/facts.ts';
import { isCurrent, type UpgradePlan } from './upgrade-plan.ts';

const timeInName = (): string => new Date().toISOString().replaceAll(/\W/g, '');

/**
 * Each manager's installed binary writes the backup, so that the secrets stay where they already are. An earlier
 * backup is kept, because a run that continues an upgrade sees state that the new version has written.
 * @returns the line to print; empty if no manager is upgraded
 */
export async function backUpOnManagers(
  { authority }: Pick<Cluster, 'authority'>,
  { steps }: Pick<UpgradePlan, 'steps'>,
): Promise<string> {
  const managers = steps.filter(({ node }) => node.managerStatus !== undefined);
  if (managers.every(isCurrent)) return '';
  const running = managers.filter(
    ({ node, installed }) => installed.isRunning && isReachableManager(node),
  );
  if (running.length === 0) {
    throw new CommandError(
      'cannot back up the cluster: every running manager is skipped; add --passphrase-file FILE to write the backup on this machine',
    );
  }
  const { unlockKey } = await authority.GetUnlockKey({});
  const key = unlockKey.length === 0 ? '' : unlockKeyText(unlockKey);
  const directory = `${STATE_DIR}/${UPGRADE_BACKUPS}/${timeInName()}`;
  for (const { host, installed } of running) await host.backUp(installed, directory, key);
  const names = running.map(({ node }) => nodeName(node)).join(', ');
  return `Backup: ${directory} on ${names}${key && ', encrypted with the unlock key'}\n`;
}

/** @returns the line to print */
export async function backUpHere(
  { operations }: Cluster,
  given: string | undefined,
  passphrase: Uint8Array,
): Promise<string> {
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
  return `Backup: ${file}\n`;
}

/** Outside the working directory, which may be a repository or a build context. */
function backupPath(clusterId: string): string {
  const state = process.env['XDG_STATE_HOME'] || join(homedir(), '.local/state');
  return join(state, 'skein-backups', `${clusterId}_${timeInName()}.backup`);
}
