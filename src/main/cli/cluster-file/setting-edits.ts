/** The settings of `cluster update` whose value is one text. */
import {
  ENCRYPT_NETWORKS_LABEL,
  MESH_ALLOW_LABEL,
  withLabel,
} from '../../../shared/model/cluster-labels.ts';
import {
  allowsEngineManagers,
  withEngineManagers,
} from '../../../shared/model/nodes/engine-managers.ts';
import type { ClusterSpec } from '../../../shared/wire/gen/specs.ts';
import { integerOf, SyntaxProblem, wordOf } from '../../../shared/spec/syntax/problem.ts';
import { durationOf, durationMsOf } from '../../../shared/spec/syntax/quantities.ts';
import {
  isValidKeep,
  LOG_KEEP_LABEL,
  LOG_STORE,
  logKeepMs,
} from '../../../shared/model/monitoring/log-store.ts';
import {
  IMAGE_UNUSED_LABEL,
  imageUnusedMs,
  isValidImageRetention,
} from '../../../shared/model/images/registries.ts';
import { IMAGE_KEEP_LABEL, imageKeepOf } from '../../../shared/model/images/stored-images.ts';
import { HTTPS_EDITS } from '../https/settings.ts';
import { ANY_SOURCE, sourceOf, SOURCES_MAX } from '../../../shared/model/networks/mesh-sources.ts';
import { encryptionModeOf } from '../../../shared/model/networks/network-encryption.ts';
import { durationMs } from '../../../shared/model/time.ts';
import { CLUSTER_DEFAULTS } from '../../../shared/model/cluster-defaults.ts';
import { exactSpanText } from '../present/age.ts';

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
  if (isValidImageRetention(ms)) return String(ms / 1000);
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

export type Setting = {
  readonly about: string;
  /** @throws SyntaxProblem */
  readonly edit: (spec: ClusterSpec, value: string) => ClusterSpec;
  /** The value in effect, in a normal form that `edit` accepts. */
  readonly read: (spec: ClusterSpec) => string;
};

export const EDITS: Readonly<Record<string, Setting>> = {
  'cert-expiry': {
    about: 'Validity period of node certificates (initially 2160h)',
    edit: (spec, v) => ({ ...spec, caConfig: { ...spec.caConfig, nodeCertExpiry: durationOf(v) } }),
    read: ({ caConfig }) =>
      exactSpanText(durationMs(caConfig.nodeCertExpiry) || CLUSTER_DEFAULTS.nodeCertExpiryMs),
  },
  'dispatcher-heartbeat': {
    about: 'Interval between the heartbeats that nodes send to the managers (initially 5s)',
    edit: (spec, v) => ({
      ...spec,
      dispatcher: { ...spec.dispatcher, heartbeatPeriod: durationOf(v) },
    }),
    read: ({ dispatcher }) =>
      exactSpanText(durationMs(dispatcher.heartbeatPeriod) || CLUSTER_DEFAULTS.heartbeatMs),
  },
  'task-history-limit': {
    about: 'Number of tasks to keep in the history of each replica (initially 5)',
    edit: (spec, v) => ({
      ...spec,
      orchestration: { ...spec.orchestration, taskHistoryRetentionLimit: integerOf(v) },
    }),
    read: ({ orchestration }) => String(orchestration.taskHistoryRetentionLimit),
  },
  'snapshot-interval': {
    about: 'Number of raft log entries between snapshots (initially 10000)',
    edit: (spec, v) => ({ ...spec, raft: { ...spec.raft, snapshotInterval: integerOf(v, 1) } }),
    read: ({ raft }) => String(raft.snapshotInterval || CLUSTER_DEFAULTS.snapshotInterval),
  },
  autolock: {
    about: 'Require the unlock key to start a manager: true or false (initially false)',
    edit: (spec, v) => ({
      ...spec,
      encryptionConfig: { autoLockManagers: wordOf(ON_OR_OFF, v, 'a choice') },
    }),
    read: ({ encryptionConfig }) => String(encryptionConfig.autoLockManagers),
  },
  'engine-managers': {
    about:
      'Whether Docker Engines may be managers alongside Skein managers: allowed or refused ' +
      '(initially refused)',
    edit: (spec, v) => withEngineManagers(spec, wordOf(PERMISSION, v, 'a permission')),
    read: (spec) => (allowsEngineManagers(spec) ? 'allowed' : 'refused'),
  },
  'encrypt-networks': {
    about:
      'Whether new overlay networks are encrypted: always, never, or auto, which encrypts them if a node has a public address (initially auto)',
    edit: (spec, v) => withLabel(spec, ENCRYPT_NETWORKS_LABEL, wordOf(ENCRYPTION, v, 'a choice')),
    read: (spec) => encryptionModeOf(spec) ?? 'never',
  },
  'mesh-allow': {
    about:
      'Senders that the tunnel and mesh ports accept: any, nodes, or nodes and subnets, e.g. nodes,10.0.0.0/16 (initially nodes)',
    edit: (spec, v) => withLabel(spec, MESH_ALLOW_LABEL, meshAllowOf(v)),
    read: ({ annotations }) => annotations.labels[MESH_ALLOW_LABEL] ?? ANY_SOURCE,
  },
  'image-unused': {
    about:
      'Time after which nodes remove an unused image that they pulled, e.g. 30d, or never (initially 7d)',
    edit: (spec, v) => withLabel(spec, IMAGE_UNUSED_LABEL, imageUnusedOf(v)),
    read: (spec) => {
      const ms = imageUnusedMs(spec);
      return ms === undefined ? 'never' : exactSpanText(ms);
    },
  },
  'image-keep': {
    about:
      'Number of newest stored images of each name to keep although no service uses them (initially 5)',
    edit: (spec, v) => withLabel(spec, IMAGE_KEEP_LABEL, String(integerOf(v, 0))),
    read: (spec) => String(imageKeepOf(spec)),
  },
  'log-keep': {
    about: "How long the nodes' log stores keep task logs, e.g. 36h or 30d (initially 14d)",
    edit: (spec, v) => withLabel(spec, LOG_KEEP_LABEL, String(keepMsOf(v) / 1000)),
    read: (spec) => exactSpanText(logKeepMs(spec) ?? LOG_STORE.keepMsDefault),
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
    read: ({ taskDefaults }) => taskDefaults.logDriver?.name ?? '',
  },
};

export function withLogOptions(
  spec: ClusterSpec,
  options: Readonly<Record<string, string>>,
): ClusterSpec {
  const logDriver = { name: spec.taskDefaults.logDriver?.name ?? '', options };
  return { ...spec, taskDefaults: { ...spec.taskDefaults, logDriver } };
}
