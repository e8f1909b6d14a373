/** Shortens the report of a run to the files that failed. */
import type { TestEvent } from 'node:test/reporters';
import { isSharedScript } from './shared-processes.ts';

/** Node sends these for one process after another, although the processes run at the same time. */
const IN_ORDER = ['start', 'pass', 'fail', 'diagnostic', 'stdout', 'stderr'].map(
  (name) => `test:${name}`,
);

const isOutput = ({ type }: TestEvent): boolean => type === 'test:stdout' || type === 'test:stderr';

/** The script of the process that an event is about. Undefined for the events of the whole run. */
function scriptOf({ data }: TestEvent): unknown {
  return Reflect.get(data ?? {}, 'entryFile') ?? Reflect.get(data ?? {}, 'file');
}

const startsSharedFile = ({ type, data }: TestEvent): boolean =>
  type === 'test:start' && data.nesting === 0 && isSharedScript(data.entryFile ?? '');

/** Passes on the run's own events, such as its counts, and all tests, diagnostics and output of each failed file. */
export async function* onlyFailedFiles(
  events: AsyncIterable<TestEvent>,
): AsyncGenerator<TestEvent> {
  let script: unknown;
  let held: TestEvent[] = [];
  let failed = { file: false, process: false };
  for await (const event of events) {
    // `t.log` asks for its line to be printed at once.
    if (scriptOf(event) === undefined || event.type === 'test:log') {
      yield event;
      continue;
    }
    if (!IN_ORDER.includes(event.type)) continue;
    if (scriptOf(event) !== script) {
      script = scriptOf(event);
      held = [];
      failed = { file: false, process: false };
    } else if (startsSharedFile(event)) {
      // Output does not say which file of a shared process wrote it, so all of it is kept.
      held = held.filter(isOutput);
      failed.file = false;
    }
    if (event.type === 'test:fail' && event.data.todo === undefined) {
      failed = { file: true, process: true };
    }
    if (failed.file) yield* [...held.splice(0), event];
    else if (failed.process && isOutput(event)) yield event;
    else held.push(event);
  }
}
