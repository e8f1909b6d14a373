/** `skein cluster update`. */
import { forFlag } from '../../cli/flags/flag-map.ts';
import { Flags } from '@oclif/core';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { ROTATE_NETWORK_KEYS, withLabel } from '../../../shared/model/cluster-labels.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { EXTERNAL_CA, externalCasOf } from '../../cli/flags/external-cas.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { mapOf } from '../../../shared/spec/syntax/fields.ts';
import { setExternalAccount } from '../../../shared/client/routes/certificates.ts';
import { externalAccountIn, withAcmeCaFile } from '../../cli/https/settings.ts';
import { setNewUnlockKey } from '../../cli/keys/new-unlock-key.ts';
import { EDITS, withLogOptions } from '../../cli/cluster-file/setting-edits.ts';

export class ClusterUpdateCommand extends ClientCommand {
  static override summary = 'Update the cluster settings';
  static override examples = ['<%= config.bin %> <%= command.id %> --task-history-limit 2'];
  static override flags = {
    ...Object.fromEntries(
      Object.entries(EDITS).map(([name, { about }]) => [
        name,
        Flags.string({ description: about }),
      ]),
    ),
    'rotate-network-keys': Flags.boolean({
      description:
        'Rotate the oldest encryption key of Docker Engine networks now; this also happens ' +
        'every 12 hours',
    }),
    'acme-ca-file': Flags.string({
      description: 'PEM file with the root that verifies a private ACME server; "" removes it',
    }),
    'acme-eab-file': Flags.string({
      description:
        'File with the key ID and the HMAC key of an external ACME account, one per line; "" removes them',
    }),
    'external-ca': Flags.string(EXTERNAL_CA),
    'log-opt': Flags.string({
      description:
        'Option of the default log driver, e.g. max-size=10m; replaces all current options',
      multiple: true,
      multipleNonGreedy: true,
    }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ClusterUpdateCommand);
    const values: Readonly<Record<string, unknown>> = flags;
    await withCluster(flags.socket, async (cluster) => {
      const { control } = cluster;
      const { id, spec, meta } = await theCluster(control);
      let wanted = spec;
      for (const [flag, { edit }] of Object.entries(EDITS)) {
        const value = values[flag];
        if (typeof value === 'string') wanted = forFlag(flag, () => edit(wanted, value));
      }
      if (flags['rotate-network-keys']) wanted = withLabel(wanted, ROTATE_NETWORK_KEYS, 'now');
      const outside = flags['external-ca'];
      if (Array.isArray(outside)) {
        const externalCas = externalCasOf(outside);
        wanted = { ...wanted, caConfig: { ...wanted.caConfig, externalCas } };
      }
      const options = flags['log-opt'];
      if (options !== undefined && typeof options !== 'string') {
        wanted = withLogOptions(
          wanted,
          forFlag('log-opt', () => mapOf(options)),
        );
      }
      const [caFile, eabFile] = [flags['acme-ca-file'], flags['acme-eab-file']];
      if (typeof caFile === 'string') wanted = await withAcmeCaFile(wanted, caFile);
      const hasAccount = typeof eabFile === 'string';
      const account = hasAccount ? await externalAccountIn(eabFile) : undefined;
      const locks =
        wanted.encryptionConfig.autoLockManagers && !spec.encryptionConfig.autoLockManagers;
      if (locks) wanted = { ...wanted, encryptionConfig: spec.encryptionConfig };
      if (!deepEqual(wanted, spec)) {
        await control.UpdateCluster({ clusterId: id, clusterVersion: meta.version, spec: wanted });
      } else if (!hasAccount && !locks) throw new CommandError('no changes detected');
      if (locks) await setNewUnlockKey(cluster, 'err');
      if (hasAccount) await setExternalAccount(cluster, account);
      this.print(id);
    });
  }
}
