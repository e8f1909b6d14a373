/** Compares what the writers' containers had before an event with what they have after it. */
import type { Writer } from '../writers/project.ts';

/** The marks in one container. */
export type Reading = {
  readonly writer: Writer;
  readonly host: string;
  /** What its program has, whether it has saved that or not. */
  readonly state: readonly string[];
  readonly saved: readonly string[];
  /** In the container itself. */
  readonly own: readonly string[];
};

export type Event = {
  /** The programs got no time to save. */
  readonly isAbrupt?: boolean;
  /** The writers that must get a new container. On the same host, all others must keep their files. */
  readonly renews?: (writer: Writer) => boolean;
  /** Their data must return to this state. */
  readonly backup?: readonly Reading[];
};

const without = (marks: readonly string[], others: readonly string[]): string =>
  marks.filter((mark) => !others.includes(mark)).join(', ');

const ofWriter = (readings: readonly Reading[], { name }: Writer): Reading[] =>
  readings.filter(({ writer }) => writer.name === name);

function* harmsTo(now: Reading, before: readonly Reading[], event: Event): Generator<string> {
  const { writer, host } = now;
  const earlier = ofWriter(before, writer);
  const had = [...new Set(earlier.flatMap((each) => (event.isAbrupt ? each.saved : each.state)))];
  const isNew = event.renews?.(writer) === true;
  const predecessor = isNew ? undefined : earlier.find((each) => each.host === host);
  if (isNew && now.own.length > 0) yield 'has not got a new container';
  if (predecessor && without(predecessor.own, now.own))
    yield `has lost its container's files (${without(predecessor.own, now.own)})`;
  if (writer.place === 'container' && predecessor === undefined) return;
  const [backup] = writer.place === 'container' ? [] : ofWriter(event.backup ?? [], writer);
  const lost = without(backup?.saved ?? had, now.state);
  if (lost) yield `has lost ${lost}`;
  if (backup && without(now.state, backup.saved))
    yield `is not restored: it has ${without(now.state, backup.saved)}`;
}

export const harmsOf = (
  before: readonly Reading[],
  after: readonly Reading[],
  event: Event,
): string[] =>
  after.flatMap((now) =>
    Array.from(harmsTo(now, before, event), (harm) => `${now.writer.name} on ${now.host} ${harm}`),
  );

/** The containers that lack a mark which one replica of each service has written. */
export const blindTo = (mark: string, readings: readonly Reading[]): string[] =>
  readings
    .filter(({ state }) => !state.includes(mark))
    .map(
      ({ writer, host }) => `${writer.name} on ${host} does not see ${mark} of its other replica`,
    );
