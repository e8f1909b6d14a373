/** A thread's end of the access calls: runs each one, and sends its output to the main thread. */
import { Batcher, joinBytes } from '../../kit/batcher.ts';
import type { AccessCalls } from '../../lanes/access.ts';
import { type Handlers, PART_BYTES } from '../../lanes/calls.ts';
import type { Access } from '../../model/tasks/task-access.ts';
import { AccessRequest, AccessResponse, AccessStart } from '../../wire/gen/access.ts';
import { EMPTY_BYTES } from '../../wire/runtime.ts';

/** With its tag and length, a piece crosses the lane in one part. */
const PIECE_BYTES = PART_BYTES - 16;

type Output = Partial<AccessResponse>;

async function* decoded(input: AsyncIterable<Uint8Array>): AsyncGenerator<AccessRequest> {
  for await (const bytes of input) yield AccessRequest.decode(bytes);
}

/** The stream of an output that has nothing but that stream's bytes. */
function streamOf(output: Output): 'data' | 'errorData' | undefined {
  const [key, ...others] = Object.keys(output);
  return others.length === 0 && (key === 'data' || key === 'errorData') ? key : undefined;
}

/** Joins the consecutive outputs of each stream. */
function* joined(outputs: readonly Output[]): Generator<Output> {
  const parts: Uint8Array[] = [];
  for (const [at, output] of outputs.entries()) {
    const stream = streamOf(output);
    if (stream === undefined) {
      yield output;
      continue;
    }
    parts.push(output[stream] ?? EMPTY_BYTES);
    if (streamOf(outputs[at + 1] ?? {}) !== stream) yield { [stream]: joinBytes(parts.splice(0)) };
  }
}

export const accessHandler =
  (access: Access): Handlers<AccessCalls>['access'] =>
  async ({ kind, start }, call) => {
    const { signal } = call;
    const input = decoded(call.input());
    const batcher = new Batcher<Output>(PIECE_BYTES, async (outputs) => {
      for (const output of joined(outputs))
        await call.write(AccessResponse.encode(AccessResponse.create(output)));
    });
    try {
      for await (const output of access({
        kind,
        start: AccessStart.decode(start),
        input,
        signal,
      })) {
        signal.throwIfAborted();
        const stream = streamOf(output);
        if (stream === undefined) await batcher.add(output, 0);
        else await batcher.addBytes(output[stream] ?? EMPTY_BYTES, (part) => ({ [stream]: part }));
      }
    } finally {
      // The output before an error is sent too.
      await batcher.flush();
    }
    signal.throwIfAborted();
  };
