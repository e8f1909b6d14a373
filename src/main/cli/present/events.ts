/** Events of the history, as lines and as JSON. */
import { type Json, timeText } from '../../../shared/spec/message-json.ts';
import type { HistoryEvent } from '../../../shared/wire/gen/events.ts';
import { singleLine } from '../terminal/terminal-text.ts';
import { requesterText, eventDetails } from '../../../shared/client/text/event-text.ts';

const orNull = (text: string): string | null => (text === '' ? null : text);

export const eventJson = (event: HistoryEvent): Json => ({
  time: timeText(event.time),
  kind: event.kind,
  action: event.action,
  id: orNull(event.objectId),
  name: orNull(event.name),
  service: orNull(event.service),
  stack: orNull(event.stack),
  attributes: event.attributes,
  command: event.command.length === 0 ? null : event.command,
  by: event.by === undefined ? null : { ...event.by, name: orNull(event.by.name) },
  call: orNull(event.call),
});

export function eventLine(event: HistoryEvent): string {
  const { time, kind, action, name, objectId, attributes, by } = event;
  const parts =
    kind === 'gap'
      ? ['gap', `earlier events may be missing: ${attributes['reason']}`]
      : [`${kind} ${action}`, name || objectId, eventDetails(event).join(' ')];
  const [what = '', ...rest] = parts;
  const who = by === undefined ? '' : `by ${requesterText(by)}`;
  const columns = [timeText(time), what.padEnd(14), ...rest, who];
  return singleLine(columns.filter((text) => text !== '').join('  '));
}
