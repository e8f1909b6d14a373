/** The main thread's end of the access calls that controller threads carry out. */
import type { AccessCalls } from '../../../shared/lanes/access.ts';
import type { Caller } from '../../../shared/lanes/calls.ts';
import type { EncodedAccess } from '../../../shared/model/tasks/task-access.ts';
import { AccessStart } from '../../../shared/wire/gen/access.ts';

/** Requests that are sent before the thread reads them. */
const REQUESTS_AHEAD = 7;

/** @param callerOf returns the caller of the thread that has the task */
export const threadAccess = (
  callerOf: (taskId: string) => Pick<Caller<AccessCalls>, 'stream'>,
): EncodedAccess =>
  async function* ({ kind, start, input, signal }) {
    const request = { kind, start: AccessStart.encode(start) };
    const options = { signal, input, inputAhead: REQUESTS_AHEAD };
    yield* callerOf(start.taskId).stream('access', request, options);
  };
