/** What an update changes in a service, for people: `image: nginx:1.26 -> nginx:1.27`. */
import { deepEqual } from '../../../kit/deep-equal.ts';
import { RESTART_DEFAULT_LABEL } from '../../../model/services/default-restart.ts';
import {
  GROUP_CONSTRAINTS_LABEL,
  GROUP_RESERVATIONS_LABEL,
  GROUP_LABEL,
  ONE_HOST_LABEL,
} from '../../../model/data/data-groups.ts';
import { FILES_LABEL } from '../../../model/data/data-sharing.ts';
import { SKIPPED_JOBS_LABEL } from '../../../model/services/releases.ts';
import { hasImpliedOrder } from '../../../model/services/routed-updates.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import { secretPrefixOf, stackOf } from '../../../stack/labels.ts';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import { type Json, messageJson } from '../../../spec/message-json.ts';
import { BUILD_LABEL, SOURCE_LABEL } from '../../../model/images/built.ts';
import { withoutPrivateValues } from '../../../model/routes/route-options.ts';
import { ROUTE_LABEL_PREFIX } from '../../../model/routes/http-routes.ts';
import { AWAITED_COMPLETED_LABEL, AWAITED_HEALTHY_LABEL } from '../../../model/readiness.ts';
import { EXPOSED_LABEL } from '../../../model/services/declared-ports.ts';
import { isPart } from '../../../model/data/sent-archives.ts';
import { parseStoredImage } from '../../../model/images/stored-images.ts';
import { VARIABLES_LABEL } from '../../variables-label.ts';
import { FIELD_KEYS } from '../../../model/labels/field-keys.ts';
import { isUserLabel, LABELS } from '../../../model/labels/table.ts';

/** Of a spec's parts, those that say nothing to a reader. */
const ABOVE = /^(?:task\.runtime\.container|task|mode\.\w+|annotations|endpoint)\./;
/** They follow from others. */
const FOLLOWING = new Set([
  'secretId',
  'configId',
  'com.docker.stack.image',
  BUILD_LABEL,
  SOURCE_LABEL,
  VARIABLES_LABEL,
  FILES_LABEL,
  GROUP_LABEL,
  GROUP_CONSTRAINTS_LABEL,
  GROUP_RESERVATIONS_LABEL,
  RESTART_DEFAULT_LABEL,
  AWAITED_COMPLETED_LABEL,
  ONE_HOST_LABEL,
  SKIPPED_JOBS_LABEL,
]);
const SHOWN_MAX = 120;
/** Lists that are read as a whole, by what files call them. */
const WORDS: ReadonlyMap<string, string> = new Map([
  ['args', 'command'],
  ['command', 'entrypoint'],
  ['healthcheck.test', 'healthcheck.test'],
  [`labels.${EXPOSED_LABEL}`, 'expose'],
  [`labels.${AWAITED_HEALTHY_LABEL}`, 'awaited as healthy'],
  ...FIELD_KEYS.map(({ key, name }) => [`labels.${key}`, name] as const),
  [`labels.${LABELS.unhealthy.key}`, 'x-skein.unhealthy'],
]);

/** Text that Skein only passes on to a program, and into which files put passwords (VAL1). */
const PASSED_ON = [
  /^(?:args|command|healthcheck\.test)$/,
  /(?:logDriver\.options|driverConfig\.options|driverAttachmentOpts|pullOptions)\./,
];

function isPassedOn(name: string): boolean {
  const label = /(?:^|\.)labels\.(.*)/s.exec(name)?.[1];
  return (label !== undefined && isUserLabel(label)) || PASSED_ON.some((each) => each.test(name));
}

/** @param before and `after` with the names of networks in the place of their ids */
export function differencesOf(
  before: ServiceSpec,
  after: ServiceSpec,
  showsValues = false,
): readonly string[] {
  const [old, now] = [splitSentFiles(before), splitSentFiles(after)];
  // A first update config stores an order that its author has not chosen, and that does not apply.
  const hidesOrder = before.update === undefined && hasImpliedOrder(after);
  const lines = [...new Set(differences('', old.rest, now.rest, !showsValues))];
  return [
    ...lines.filter((line) => !(hidesOrder && line.startsWith('update.order: '))),
    ...(deepEqual(old.sent, now.sent) ? [] : ['sent files: changed']),
  ];
}

/** Labels that follow from other settings, or in which Skein keeps its own records. */
const INTERNAL_LABELS = [
  LABELS.abandonedRun,
  LABELS.cluster,
  LABELS.completedFor,
  LABELS.stoppedJob,
  LABELS.stoppedReplicas,
  LABELS.updateDefaults,
].map(({ key }) => RegExp.escape(key));
const INTERNAL_LABEL = new RegExp(
  `^labels\\.(?:com\\.docker\\.|(?:${INTERNAL_LABELS.join('|')})\\b)`,
);
/** In a health check, zero means that the setting is not set. */
const UNSET_DURATION = /^healthcheck\.\w+: (?:nothing -> 0s|0s -> nothing)$/;

/** Whether a line of `differencesOf` shows nothing that a user has written. */
export const isInternalDifference = (line: string): boolean =>
  INTERNAL_LABEL.test(line) || UNSET_DURATION.test(line);

/** Sent files are stored in secrets, whose names say nothing to a reader. */
function splitSentFiles(spec: ServiceSpec) {
  const prefix = secretPrefixOf(stackOf({ spec }) ?? '');
  const { sent = [], secrets = [] } = Object.groupBy(containerOf(spec).secrets, (each) =>
    each.secretName.startsWith(prefix) || isPart(each) ? 'sent' : 'secrets',
  );
  return {
    sent: sent.map(({ secretName, target }) => ({ secretName, target })),
    rest: messageJson(ServiceSpec, sent.length === 0 ? spec : withContainer(spec, { secrets })),
  };
}

type Fields = { readonly [key: string]: Json };

const isFields = (value: Json): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);
const isList = (value: Json): value is readonly Json[] => Array.isArray(value);

const DEFAULTS: readonly Json[] = [null, '', false, [], {}];

const withoutDefaults = (fields: Fields): Fields =>
  Object.fromEntries(
    Object.entries(fields).filter(([, item]) => !DEFAULTS.some((each) => deepEqual(item, each))),
  );

/** A group of settings that is added or removed is listed one by one, like a changed one. */
const hasSettings = (value: Json): value is Fields =>
  isFields(value) && Object.keys(withoutDefaults(value)).length > 0;

function* differences(
  path: string,
  before: Json,
  after: Json,
  hides: boolean,
): Generator<string, void> {
  if (deepEqual(before, after)) return;
  const name = path.replace(ABOVE, '');
  const words = WORDS.get(name);
  if (name === 'env') yield* variablesBetween(before, after);
  else if (isFields(before) && isFields(after)) {
    for (const key of new Set([...Object.keys(before), ...Object.keys(after)])) {
      if (FOLLOWING.has(key)) continue;
      const below = path === '' ? key : `${path}.${key}`;
      yield* differences(below, before[key] ?? null, after[key] ?? null, hides);
    }
  } else if (before === null && hasSettings(after))
    yield* differences(path, {}, withoutDefaults(after), hides);
  else if (after === null && hasSettings(before))
    yield* differences(path, withoutDefaults(before), {}, hides);
  else if (hides && isPassedOn(name))
    yield `${words ?? shownName(name, after ?? before)}: ${verbOf(before, after)}`;
  else if (hides && name.startsWith(`labels.${ROUTE_LABEL_PREFIX}`))
    yield routeChange(name, before, after);
  else if (words !== undefined) yield `${words}: ${lineOf(before)} -> ${lineOf(after)}`;
  else if (isList(before) && isList(after)) yield* itemsBetween(name, before, after, hides);
  else yield changeText(name, before, after);
}

/** In `- KEY:${VALUE}`, the value is part of the name, up to its first `=`. A name such as `Log:Level` is shown whole. */
function shownName(name: string, value: Json | undefined): string {
  const isSetting = /^[\w.:-]+$/.test(name) && typeof value === 'string' && /[^=]/.test(value);
  return isSetting ? name : name.replace(/:.+/s, ':...');
}

function verbOf(before: Json, after: Json): string {
  if (before === null || deepEqual(before, [])) return 'added';
  return after === null || deepEqual(after, []) ? 'removed' : 'changed';
}

function routeChange(name: string, before: Json, after: Json): string {
  const [old = null, now = null] = [before, after].map((text) =>
    typeof text === 'string' ? withoutPrivateValues(text) : text,
  );
  return old === now ? `${name}: changed` : changeText(name, old, now);
}

const DEPENDENCY = new RegExp(`^${RegExp.escape(`labels.${LABELS.dependsOn.key}`)}(.+)`);

function changeText(name: string, before: Json, after: Json): string {
  const [, job] = DEPENDENCY.exec(name) ?? [];
  if (job !== undefined && after === 'completed') return `wait for job ${job}`;
  if (job !== undefined && before === 'completed' && after === null)
    return `start without a run of job ${job}`;
  return `${name}: ${shown(before)} -> ${shown(after)}`;
}

const lineOf = (words: Json): string => shown(isList(words) ? words.map(shown).join(' ') : words);

function* itemsBetween(
  name: string,
  before: readonly Json[],
  after: readonly Json[],
  hides: boolean,
): Generator<string, void> {
  const gone = before.filter((item) => !after.some((other) => deepEqual(item, other)));
  const come = after.filter((item) => !before.some((other) => deepEqual(item, other)));
  if (gone.length > 0 && gone.length === come.length && gone.every(isFields)) {
    for (const [at, item] of gone.entries())
      yield* differences(name, item, come[at] ?? null, hides);
    return;
  }
  for (const item of gone) yield `${name}: remove ${shown(hides ? masked(name, item) : item)}`;
  for (const item of come) yield `${name}: add ${shown(hides ? masked(name, item) : item)}`;
  if (gone.length + come.length === 0) yield `${name}: order changed`;
}

function masked(name: string, value: Json): Json {
  if (!isFields(value)) return isPassedOn(name) ? '...' : value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, masked(`${name}.${key}`, item)]),
  );
}

/** Their values may be secret. */
function* variablesBetween(before: Json, after: Json): Generator<string, void> {
  const [old, now] = [variablesOf(before), variablesOf(after)];
  for (const [name, value] of now) {
    if (old.has(name) && old.get(name) === value) continue;
    const text = shownName(name, value);
    if (value === undefined) yield `env: ${old.has(name) ? 'remove' : 'unset'} ${text}`;
    else yield `env: ${old.get(name) === undefined ? 'add' : 'change'} ${text}`;
  }
  for (const [name, value] of old)
    if (!now.has(name)) yield `env: remove ${shownName(name, value)}`;
}

const variablesOf = (env: Json): ReadonlyMap<string, string | undefined> =>
  new Map(
    (isList(env) ? env : []).flatMap((item) => {
      if (typeof item !== 'string') return [];
      const [name = '', ...value] = item.split('=');
      return [[name, value.length === 0 ? undefined : value.join('=')]];
    }),
  );

/** A built image is known only by the digest at its end. */
const cut = (text: string): string =>
  text.length > SHOWN_MAX && parseStoredImage(text) === undefined
    ? `${text.slice(0, SHOWN_MAX)}...`
    : text;

function shown(value: Json): string {
  if (value === null || value === '') return 'nothing';
  if (typeof value === 'string') return cut(value);
  // Only the texts in it are cut, so that no setting is hidden.
  if (isList(value)) return `[${value.map(shown).join('; ')}]`;
  return isFields(value) ? settingsOf(value).join(', ') || 'defaults' : String(value);
}

/** Such as `target=/data` and `volumeOptions.nocopy=true`. */
const settingsOf = (fields: Fields): string[] =>
  Object.entries(withoutDefaults(fields))
    .filter(([key]) => !FOLLOWING.has(key))
    .flatMap(([key, item]) =>
      hasSettings(item)
        ? settingsOf(item).map((text) => `${key}.${text}`)
        : `${key}=${shown(item)}`,
    );
