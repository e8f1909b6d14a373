/** A message as plain text. Sizes are UTF-8 bytes, which is never less than a service's count of characters. */
import { plainReason } from '../../../../shared/model/monitoring/problem-text.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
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

export type Sender = {
  /** The alert's name, which has only letters, digits and `-_.`. */
  readonly alert: string;
  /** The hostname of the manager that sends. */
  readonly manager: string;
  /** The cluster was restored and not resumed, so it may be a test beside the original. */
  readonly isRestored?: boolean;
};

/** The title of a message that says nothing about an outage. It is ASCII, without users' text. */
export function summaryOf(
  { alert, isRestored }: Sender,
  { type, firing, resolved, omitted }: AlertMessage,
): string {
  const start = `Skein alert ${alert}${isRestored === true ? ' (restored cluster)' : ''}`;
  if (type === 'test') return `${start}: test message`;
  if (type === 'heartbeat') return `${start}: heartbeat`;
  const parts = [
    ...counted(firing.length + omitted, 'new problem'),
    ...(resolved.length === 0 ? [] : [`${resolved.length} resolved`]),
  ];
  return `${start}: ${parts.join(', ')}`;
}

/** The first line of the text. */
export function titleOf(sender: Sender, message: AlertMessage): string {
  const fact = message.paragraphs[0]?.lines[0];
  if (fact === undefined) return summaryOf(sender, message);
  return sender.isRestored === true ? `(restored cluster) ${fact}` : fact;
}

export const utcText = (ms: number): string =>
  `${timeText(timestampOf(ms)).slice(0, 19).replace('T', ' ')} UTC`;

const subjectOf = ({ code, kind, name }: AlertItem): string =>
  `${code}: ${kind === name ? name : `${kind} ${name}`}`;

/** How long a resolved problem has lasted. */
export const secondsOf = ({ sinceMs, endedMs }: AlertItem): number =>
  Math.max(0, Math.round((endedMs - sinceMs) / 1000));

function firingText(item: AlertItem): string {
  const flapping = item.flaps > 0 ? ' (flapping)' : '';
  return [
    `PROBLEM ${subjectOf(item)}, since ${utcText(item.sinceMs)}${flapping}`,
    ...(item.reason === '' ? [] : [`  ${plainReason(item.reason)}`]),
    ...(item.command === '' ? [] : [`  $ ${item.command}`]),
  ].join('\n');
}

const resolvedText = (item: AlertItem): string =>
  isOutage(item) && item.reason !== ''
    ? `CLOSED ${subjectOf(item)}, at ${utcText(item.endedMs)}: ${item.reason}`
    : `RESOLVED ${subjectOf(item)}, at ${utcText(item.endedMs)}`;

const ongoingText = (item: AlertItem): string =>
  `ONGOING ${subjectOf(item)}, since ${utcText(item.sinceMs)}`;

const moreText = (count: number): string => `... and ${count} more; run "skein problems"`;

export type TextOptions = {
  readonly maxBytes: number;
  readonly escape?: (text: string) => string;
};

/** What follows the title: as many whole entries as fit, and the number of the others. */
export function bodyOf(sender: Sender, message: AlertMessage, options: TextOptions): string {
  const { maxBytes, escape = (text) => text } = options;
  const [first, ...later] = message.paragraphs;
  const told = new Set(message.paragraphs.flatMap(({ keys }) => keys));
  const untold = (items: readonly AlertItem[]) => items.filter(({ key }) => !told.has(key));
  const listed = [
    ...untold(message.firing).map(firingText),
    ...untold(message.ongoing).map(ongoingText),
    ...untold(message.resolved).map(resolvedText),
  ];
  const gap = first === undefined ? '' : '\n';
  const entries = [
    // Line by line, so that a long note cannot displace the first facts.
    ...(first?.lines.slice(1) ?? []),
    ...later.map(({ lines }) => gap + lines.join('\n')),
    ...listed.map((entry, index) => (index === 0 ? gap + entry : entry)),
  ];
  const origin =
    first === undefined
      ? ''
      : ` for the Skein alert ${sender.alert}, at ${utcText(message.createdMs)}`;
  const footer = escape(`${gap}Sent by manager ${clip(sender.manager, 64)}${origin}`);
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

export function textOf(sender: Sender, message: AlertMessage, options: TextOptions): string {
  const { maxBytes, escape = (text) => text } = options;
  const title = `${escape(titleOf(sender, message))}\n`;
  return title + bodyOf(sender, message, { maxBytes: maxBytes - bytesOf(title), escape });
}
