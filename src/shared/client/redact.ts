/**
 * Removes what only admins may read from a response. The rules are per message type and are applied wherever the
 * schema nests that type, so a new call that returns a service or a task needs no rule of its own.
 */
import { DIGEST_LABEL } from './deploy/versions.ts';
import { isUserLabel } from '../model/labels/table.ts';
import { ROUTE_LABEL_PREFIX } from '../model/routes/http-routes.ts';
import { withoutPrivateValues } from '../model/routes/route-options.ts';
import { withoutOutput } from '../model/tasks/task-cause.ts';
import { groupKey } from '../spec/message-json.ts';
import { type FieldRow, MESSAGES } from '../wire/gen/descriptor.ts';
import { type Codec, EMPTY_BYTES } from '../wire/runtime.ts';

type Message = Readonly<Record<string, unknown>>;
type Redact = (value: unknown) => unknown;

const isMessage = (value: unknown): value is Message => typeof value === 'object' && value !== null;

const mapValues = (map: unknown, change: Redact): unknown =>
  isMessage(map)
    ? Object.fromEntries(Object.entries(map).map(([key, value]) => [key, change(value)]))
    : map;

const absent: Redact = () => undefined;
const noBytes: Redact = () => EMPTY_BYTES;
const noText: Redact = () => '';
const noItems: Redact = () => [];
const keysOnly: Redact = (map) => mapValues(map, noText);
const namesOnly: Redact = (env) =>
  Array.isArray(env) ? env.map((entry) => String(entry).split('=', 1)[0]) : env;
/** A viewer still sees that a command is set. */
const noWords: Redact = (words) =>
  Array.isArray(words) && words.length > 0 ? ['(hidden)'] : words;
const noCheck: Redact = (test) =>
  Array.isArray(test) && test[0] === 'NONE' ? ['NONE'] : noWords(test);
/** Hides what a plan hides (VAL1). */
const withoutPrivateLabels: Redact = (labels) =>
  Object.fromEntries(
    Object.entries(labels ?? {}).map(([key, text]) => {
      if (isUserLabel(key)) return [key, '(hidden)'];
      return [key, key.startsWith(ROUTE_LABEL_PREFIX) ? withoutPrivateValues(String(text)) : text];
    }),
  );
const withPublicLabels: Redact = (annotations) =>
  isMessage(annotations)
    ? { ...annotations, labels: withoutPrivateLabels(annotations['labels']) }
    : annotations;
/** The options of log, volume and secret drivers often contain credentials. */
const withoutOptionValues: Redact = (driver) =>
  isMessage(driver) ? { ...driver, options: keysOnly(driver['options']) } : driver;
/** With a secret's salt and hash, a password can be guessed offline. */
const withoutDigest: Redact = (annotations) => {
  if (!isMessage(annotations) || !isMessage(annotations['labels'])) return annotations;
  const { [DIGEST_LABEL]: _, ...labels } = annotations['labels'];
  return { ...annotations, labels };
};

/** By message type, without its package, and by field. */
type Hidden = Readonly<Record<string, Readonly<Record<string, Redact>>>>;

export const HIDDEN: Hidden = {
  ContainerSpec: {
    labels: withoutPrivateLabels,
    env: namesOnly,
    command: noWords,
    args: noWords,
    pullOptions: absent,
  },
  HealthConfig: { test: noCheck },
  'skein.v1.VolumeBackupSettings': { before: noWords, after: noWords, afterRestore: noWords },
  'skein.v1.VolumeDrillSettings': { check: noWords },
  ServiceSpec: { annotations: withPublicLabels },
  NetworkAttachment: { driverAttachmentOpts: keysOnly },
  NetworkAttachmentConfig: { driverAttachmentOpts: keysOnly },
  GenericRuntimeSpec: { payload: absent },
  Task: {
    annotations: withPublicLabels,
    serviceAnnotations: withPublicLabels,
    logDriver: withoutOptionValues,
  },
  TaskSpec: { logDriver: withoutOptionValues },
  TaskDefaults: { logDriver: withoutOptionValues },
  'Mount.VolumeOptions': { labels: withoutPrivateLabels, driverConfig: withoutOptionValues },
  VolumeSpec: { driver: withoutOptionValues },
  ConfigSpec: { data: noBytes },
  SecretSpec: { annotations: withoutDigest, data: noBytes, driver: withoutOptionValues },
  Resource: { payload: absent },
  Cluster: { unlockKeys: noItems, networkBootstrapKeys: noItems },
  AcceptancePolicy: { policies: noItems },
  JoinTokens: { worker: noText, manager: noText },
  RootCA: { caKey: noBytes },
  RootRotation: { caKey: noBytes },
  CAConfig: { signingCaKey: noBytes },
  'skein.v1.HistoryEvent': { command: noItems },
  ExternalCA: { url: noText, options: keysOnly },
};

/** A deployer compares its files with its stack's specs. An admin's registry login is not part of that stack. */
export const HIDDEN_FROM_DEPLOYERS: Hidden = {
  ContainerSpec: { pullOptions: absent },
  Task: { logDriver: withoutOptionValues },
  'skein.v1.HistoryEvent': { command: noItems },
};

const valueTypeOf = (type: string): string => /^map<[^,]+,(.+)>$/.exec(type)?.[1] ?? type;

const rulesOf = (type: string, hidden: Hidden): Readonly<Record<string, Redact>> | undefined =>
  hidden[type.replace('docker.swarmkit.v1.', '')];

function containsHidden(type: string, hidden: Hidden, seen = new Set<string>()): boolean {
  if (rulesOf(type, hidden) !== undefined) return true;
  if (seen.has(type)) return false;
  seen.add(type);
  return (MESSAGES[type] ?? []).some((row) => containsHidden(valueTypeOf(row[3]), hidden, seen));
}

/** The key of a field that contains hidden values further down, and how to redact its value. */
function nested([, key, , type, label]: FieldRow, hidden: Hidden): readonly [string, Redact] {
  const inner: Redact = (value) => redactorOf(valueTypeOf(type), hidden)?.(value);
  if (label === 'map') return [key, (map) => mapValues(map, inner)];
  if (label === 'repeated') return [key, (list) => (Array.isArray(list) ? list.map(inner) : list)];
  if (!label.startsWith('oneof:')) return [key, inner];
  return [
    groupKey(label),
    (chosen) =>
      isMessage(chosen) && chosen['case'] === key
        ? { case: key, value: inner(chosen['value']) }
        : chosen,
  ];
}

function compile(type: string, hidden: Hidden): Redact {
  const rows = (MESSAGES[type] ?? []).filter((row) => containsHidden(valueTypeOf(row[3]), hidden));
  const steps = [
    ...rows.map((row) => nested(row, hidden)),
    ...Object.entries(rulesOf(type, hidden) ?? {}),
  ];
  return (message) => {
    if (!isMessage(message)) return message;
    const copy = { ...message };
    for (const [key, redact] of steps) copy[key] = redact(copy[key]);
    return copy;
  };
}

const redactors = new Map<Hidden, Map<string, Redact | undefined>>();

/** Undefined for a type that has nothing to hide. */
export const redactorOf = (type: string, hidden = HIDDEN): Redact | undefined =>
  redactors
    .getOrInsertComputed(hidden, () => new Map())
    .getOrInsertComputed(type, () =>
      containsHidden(type, hidden) ? compile(type, hidden) : undefined,
    );

/** A message as a viewer gets it. */
export function redacted<T>({ name }: Codec<T>, message: T): T;
export function redacted({ name }: Codec<unknown>, message: unknown): unknown {
  return redactorOf(name)?.(message) ?? message;
}

/** Searches every text, because problems, events, releases and other tasks all quote a task's error. */
export function withoutQuotes(value: unknown, quote: RegExp): unknown {
  if (typeof value === 'string') return withoutOutput(value, quote);
  const inner: Redact = (each) => withoutQuotes(each, quote);
  if (Array.isArray(value)) return value.map(inner);
  return value instanceof Uint8Array ? value : mapValues(value, inner);
}
