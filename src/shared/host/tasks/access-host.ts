/** A thread's end of the access calls: runs each one, and sends its output to the main thread. */
import type { AccessCalls } from '../../lanes/access.ts';
import type { Handlers } from '../../lanes/calls.ts';
import type { Access } from '../../model/tasks/task-access.ts';
import { AccessRequest, AccessResponse, AccessStart } from '../../wire/gen/access.ts';

async function* decoded(input: AsyncIterable<Uint8Array>): AsyncGenerator<AccessRequest> {
  for await (const bytes of input) yield AccessRequest.decode(bytes);
}

export const accessHandler =
  (access: Access): Handlers<AccessCalls>['access'] =>
  async ({ kind, start }, call) => {
    const { signal } = call;
    const input = decoded(call.input());
    for await (const output of access({ kind, start: AccessStart.decode(start), input, signal })) {
      await call.write(AccessResponse.encode(AccessResponse.create(output)));
    }
    signal.throwIfAborted();
  };
