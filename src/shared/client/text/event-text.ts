/** The parts of an event in words, for the CLI and the console. */
import type { HistoryEvent, Requester } from '../../wire/gen/events.ts';

const word = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text) ? text : JSON.stringify(text);

export function requesterText({ kind, name, manager }: Requester): string {
  if (kind === 'control-socket') return name || `the control socket of ${manager}`;
  return kind === 'docker-api' ? `the Docker API of ${manager}` : `${kind} ${name}`;
}

export function eventDetails({
  action,
  call,
  attributes,
  command,
}: HistoryEvent): readonly string[] {
  const pairs = Object.entries(attributes).flatMap(([key, value]) => {
    if (key.endsWith('.old') || value === '') return [];
    const name = key.replace(/\.new$/, '');
    const old = attributes[`${name}.old`];
    return [`${name}=${old === undefined ? '' : `${word(old)}->`}${word(value)}`];
  });
  // A stop, a restart and a rollback are all stored as updates.
  const verb = /^Operator\/([A-Z][a-z]+)/.exec(call)?.[1]?.toLowerCase();
  if (action === 'update' && verb !== undefined) pairs.unshift(`action=${verb}`);
  return command.length === 0 ? pairs : [...pairs, `command=[${command.map(word).join(' ')}]`];
}
