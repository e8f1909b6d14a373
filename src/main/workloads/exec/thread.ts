/** The main thread's end of the access calls that controller threads carry out. */
import type { AccessCalls } from '../../../shared/lanes/access.ts';
import type { Caller } from '../../../shared/lanes/calls.ts';
import type { Access } from '../../../shared/model/tasks/task-access.ts';
import { AccessRequest, AccessResponse, AccessStart } from '../../../shared/wire/gen/access.ts';

/** Requests that are sent before the thread reads them. */
const REQUESTS_AHEAD = 7;

async function* encoded(requests: AsyncIterable<AccessRequest>): AsyncGenerator<Uint8Array> {
  for await (const request of requests) yield AccessRequest.encode(request);
}

/** @param callerOf returns the caller of the thread that has the task */
export const threadAccess = (
  callerOf: (taskId: string) => Pick<Caller<AccessCalls>, 'stream'>,
): Access =>
  async function* ({ kind, start, input, signal }) {
    const request = { kind, start: AccessStart.encode(start) };
    const options = { signal, input: encoded(input), inputAhead: REQUESTS_AHEAD };
    for await (const bytes of callerOf(start.taskId).stream('access', request, options)) {
      yield AccessResponse.decode(bytes);
    }
  };
