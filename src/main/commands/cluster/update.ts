/** `skein cluster update`. */
import { forFlag } from '../../cli/flags/flag-map.ts';
import { Flags } from '@oclif/core';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import {
  ENCRYPT_NETWORKS_LABEL,
  MESH_ALLOW_LABEL,
  ROTATE_NETWORK_KEYS,
  withLabel,
} from '../../../shared/model/cluster-labels.ts';
import { withEngineManagers } from '../../../shared/model/nodes/engine-managers.ts';
import type { ClusterSpec } from '../../../shared/wire/gen/specs.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { EXTERNAL_CA, externalCasOf } from '../../cli/flags/external-cas.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { mapOf } from '../../../shared/spec/syntax/fields.ts';
import { integerOf, SyntaxProblem, wordOf } from '../../../shared/spec/syntax/problem.ts';
import { durationOf, durationMsOf } from '../../../shared/spec/syntax/quantities.ts';
import { isValidKeep, LOG_KEEP_LABEL } from '../../../shared/model/monitoring/log-store.ts';
import { IMAGE_UNUSED_LABEL, isValidImageUnused } from '../../../shared/model/images/registries.ts';
import { IMAGE_KEEP_LABEL } from '../../../shared/model/images/stored-images.ts';
import { setExternalAccount } from '../../../shared/client/routes/certificates.ts';
import { externalAccountIn, HTTPS_EDITS, withAcmeCaFile } from '../../cli/https/settings.ts';
import { setNewUnlockKey } from '../../cli/keys/new-unlock-key.ts';
import { ANY_SOURCE, sourceOf, SOURCES_MAX } from '../../../shared/model/networks/mesh-sources.ts';

const ON_OR_OFF = { true: true, false: false };
const PERMISSION = { allowed: true, refused: false };
const ENCRYPTION = { auto: 'auto', always: 'always', never: 'never' };

function keepMsOf(text: string): number {
  const ms = durationMsOf(text);
  if (isValidKeep(ms)) return ms;
  throw new SyntaxProblem(`"${text}" is out of range; use a duration from 1m to 3650d`);
}

function imageUnusedOf(text: string): string {
  if (text === 'never') return text;
  const ms = durationMsOf(text);
  if (isValidImageUnused(ms)) return String(ms / 1000);
  throw new SyntaxProblem(`"${text}" is out of range; use a duration from 1h to 3650d, or never`);
}

function meshAllowOf(text: string): string {
  if (text.trim() === ANY_SOURCE) return ANY_SOURCE;
  const entries = text
    .split(',')
    .map((entry) => entry.trim())
    .filter((entry) => entry !== 'nodes');
  if (entries.length > SOURCES_MAX.ofCluster)
    throw new SyntaxProblem(`at most ${SOURCES_MAX.ofCluster} subnets are allowed`);
  const invalid = entries.find((entry) => sourceOf(entry) === undefined);
  if (invalid === undefined) return ['nodes', ...entries].join(',');
  throw new SyntaxProblem(
    `"${invalid}" is not an address or a subnet; use any, nodes, or a list such as nodes,10.0.0.0/16`,
  );
}

type Edit = (spec: ClusterSpec, value: string) => ClusterSpec;

const EDITS: Readonly<Record<string, { readonly about: string; readonly edit: Edit }>> = {
  'cert-expiry': {
    about: 'Validity period of node certificates (initially 2160h)',
    edit: (spec, v) => ({ ...spec, caConfig: { ...spec.caConfig, nodeCertExpiry: durationOf(v) } }),
  },
  'dispatcher-heartbeat': {
    about: 'Interval between the heartbeats that nodes send to the managers (initially 5s)',
    edit: (spec, v) => ({
      ...spec,
      dispatcher: { ...spec.dispatcher, heartbeatPeriod: durationOf(v) },
    }),
  },
  'task-history-limit': {
    about: 'Number of tasks to keep in the history of each replica (initially 5)',
    edit: (spec, v) => ({
      ...spec,
      orchestration: { ...spec.orchestration, taskHistoryRetentionLimit: integerOf(v) },
    }),
  },
  'snapshot-interval': {
    about: 'Number of raft log entries between snapshots (initially 10000)',
    edit: (spec, v) => ({ ...spec, raft: { ...spec.raft, snapshotInterval: integerOf(v, 1) } }),
  },
  autolock: {
    about: 'Require the unlock key to start a manager: true or false (initially false)',
    edit: (spec, v) => ({
      ...spec,
      encryptionConfig: { autoLockManagers: wordOf(ON_OR_OFF, v, 'a choice') },
    }),
  },
  'engine-managers': {
    about:
      'Whether Docker Engines may be managers alongside Skein managers: allowed or refused ' +
      '(initially refused)',
    edit: (spec, v) => withEngineManagers(spec, wordOf(PERMISSION, v, 'a permission')),
  },
  'encrypt-networks': {
    about:
      'Whether new overlay networks are encrypted: always, never, or auto, which encrypts them if a node has a public address (initially auto)',
    edit: (spec, v) => withLabel(spec, ENCRYPT_NETWORKS_LABEL, wordOf(ENCRYPTION, v, 'a choice')),
  },
  'mesh-allow': {
    about:
      'Senders that the tunnel and mesh ports accept: any, nodes, or nodes and subnets, e.g. nodes,10.0.0.0/16 (initially nodes)',
    edit: (spec, v) => withLabel(spec, MESH_ALLOW_LABEL, meshAllowOf(v)),
  },
  'image-unused': {
    about:
      'Time after which nodes remove an unused image that they pulled, e.g. 30d, or never (initially 7d)',
    edit: (spec, v) => withLabel(spec, IMAGE_UNUSED_LABEL, imageUnusedOf(v)),
  },
  'image-keep': {
    about:
      'Number of newest stored images of each name to keep although no service uses them (initially 5)',
    edit: (spec, v) => withLabel(spec, IMAGE_KEEP_LABEL, String(integerOf(v, 0))),
  },
  'log-keep': {
    about: "How long the nodes' log stores keep task logs, e.g. 36h or 30d (initially 14d)",
    edit: (spec, v) => withLabel(spec, LOG_KEEP_LABEL, String(keepMsOf(v) / 1000)),
  },
  ...HTTPS_EDITS,
  'log-driver': {
    about: 'Default log driver for services that do not set their own (initially none)',
    edit: (spec, v) => ({
      ...spec,
      taskDefaults: {
        ...spec.taskDefaults,
        logDriver: { options: {}, ...spec.taskDefaults.logDriver, name: v },
      },
    }),
  },
};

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
        const logDriver = {
          name: wanted.taskDefaults.logDriver?.name ?? '',
          options: forFlag('log-opt', () => mapOf(options)),
        };
        wanted = { ...wanted, taskDefaults: { ...wanted.taskDefaults, logDriver } };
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
