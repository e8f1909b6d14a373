/** A message as plain text. Sizes are UTF-8 bytes, which is never less than a service's count of characters. */
import { plainReason } from '../../../../shared/model/monitoring/problem-text.ts';
import { durationOf, durationText, timestampOf } from '../../../../shared/model/time.ts';
import { timeText } from '../../../../shared/spec/message-json.ts';
import type { AlertItem, AlertMessage } from '../../../../shared/wire/gen/alerts.ts';
import { isOutage } from './outage.ts';

const encoder = new TextEncoder();
const bytesOf = (text: string): number => encoder.encode(text).length;

/** The text on one line, without control characters, in at most `maxBytes`. */
export function clip(text: string, maxBytes: number): string {
  const line = text.replaceAll(/[\p{Cc}\u2028\u2029\p{Bidi_Control}]+/gu, ' ').toWellFormed();
  if (bytesOf(line) <= maxBytes) return line;
  const { read } = encoder.encodeInto(line, new Uint8Array(maxBytes - bytesOf('…')));
  return `${line.slice(0, read)}…`;
}

const counted = (count: number, noun: string): string[] =>
  count === 0 ? [] : [`${count} ${noun}${count === 1 ? '' : 's'}`];

/** ASCII without users' text, except for the alert's name, which has only letters, digits and `-_.`. */
export function titleOf(
  { alert, isRestored }: { readonly alert: string; readonly isRestored?: boolean },
  { type, firing, resolved, omitted }: AlertMessage,
): string {
  const start = `Skein alert ${alert}${isRestored === true ? ' (restored cluster)' : ''}`;
  if (type === 'test') return `${start}: test message`;
  if (type === 'heartbeat') return `${start}: heartbeat`;
  const begun = firing.filter(isOutage).length;
  const ended = resolved.filter(isOutage).length;
  const closed = resolved.filter(({ reason }) => reason !== '').length;
  const parts = [
    ...counted(begun, 'outage'),
    ...counted(firing.length + omitted - begun, 'new problem'),
    ...counted(ended - closed, 'outage').map((text) => `${text} over`),
    ...counted(closed, 'outage').map((text) => `${text} closed`),
    ...(resolved.length === ended ? [] : [`${resolved.length - ended} resolved`]),
  ];
  return `${start}: ${parts.join(', ')}`;
}

export const utcText = (ms: number): string =>
  `${timeText(timestampOf(ms)).slice(0, 19).replace('T', ' ')} UTC`;

const subjectOf = ({ code, kind, name }: AlertItem): string =>
  `${code}: ${kind === name ? name : `${kind} ${name}`}`;

const withVerb = (addresses: readonly string[], one: string, several: string): string[] =>
  addresses.length === 0
    ? []
    : [`${addresses.join(', ')} ${addresses.length === 1 ? one : several}`];

function siteOf({ kind, name, addresses, dependentAddresses }: AlertItem): string {
  if (dependentAddresses.length === 0) return `${kind} ${name} (${addresses.join(', ')})`;
  const down = addresses.filter((each) => !dependentAddresses.includes(each));
  const groups = [
    ...withVerb(down, 'is down', 'are down'),
    ...withVerb(dependentAddresses, 'needs a service that is down', 'need a service that is down'),
  ];
  return `${kind} ${name} (${groups.join('; ')})`;
}

/** How long a resolved problem has lasted. */
export const secondsOf = ({ sinceMs, endedMs }: AlertItem): number =>
  Math.max(0, Math.round((endedMs - sinceMs) / 1000));

function firingText(item: AlertItem): string {
  const flapping = item.flaps > 0 ? ' (flapping)' : '';
  const heading = isOutage(item) ? `OUTAGE ${siteOf(item)}` : `PROBLEM ${subjectOf(item)}`;
  return [
    `${heading}, since ${utcText(item.sinceMs)}${flapping}`,
    ...(item.reason === '' ? [] : [`  ${plainReason(item.reason)}`]),
    ...(item.next === '' ? [] : [`  Next: ${item.next}`]),
    ...(item.command === '' ? [] : [`  $ ${item.command}`]),
  ].join('\n');
}

function resolvedText(item: AlertItem): string {
  const at = utcText(item.endedMs);
  if (!isOutage(item)) return `RESOLVED ${subjectOf(item)}, at ${at}`;
  const duration = durationText(durationOf(secondsOf(item) * 1000));
  const text = `outage of ${siteOf(item)}, at ${at}, after ${duration}`;
  return item.reason === '' ? `RESOLVED ${text}` : `CLOSED ${text}: ${item.reason}`;
}

function ongoingText(item: AlertItem): string {
  const mayAnswer = item.dependentAddresses.length === item.addresses.length;
  return `${mayAnswer ? 'ONGOING outage of' : 'STILL DOWN'} ${siteOf(item)}, since ${utcText(item.sinceMs)}`;
}

const moreText = (count: number): string => `... and ${count} more; run "skein problems"`;

export type TextOptions = {
  readonly manager: string;
  readonly maxBytes: number;
  readonly escape?: (text: string) => string;
};

/** As many whole entries as fit, and the number of the others. */
export function bodyOf(message: AlertMessage, options: TextOptions): string {
  const { manager, maxBytes, escape = (text) => text } = options;
  const entries = [
    ...message.firing.map(firingText),
    ...message.ongoing.map(ongoingText),
    ...message.resolved.map(resolvedText),
  ];
  const footer = escape(`Sent by manager ${clip(manager, 64)}`);
  const total = entries.length + message.omitted;
  let room = maxBytes - bytesOf(`${moreText(total)}\n${footer}`);
  const shown = entries.map(escape).filter((entry) => {
    const size = bytesOf(entry) + 1;
    if (size > room) return false;
    room -= size;
    return true;
  });
  const more = shown.length < total ? [moreText(total - shown.length)] : [];
  return [...shown, ...more, footer].join('\n');
}
