/** A thread's end of the access calls: runs each one, and sends its output to the main thread. */
import { Batcher } from '../../kit/batcher.ts';
import type { AccessCalls } from '../../lanes/access.ts';
import { type Handlers, PART_BYTES } from '../../lanes/calls.ts';
import type { Access } from '../../model/tasks/task-access.ts';
import { AccessRequest, AccessResponse, AccessStart } from '../../wire/gen/access.ts';
import { EMPTY_BYTES, Writer } from '../../wire/runtime.ts';

/** With its headers, a piece crosses the lane in one part. */
const PIECE_BYTES = PART_BYTES - 256;

/** The protobuf tags of the two streams in an `AccessResponse`. */
const TAGS = { data: (1 << 3) | 2, errorData: (2 << 3) | 2 } as const;

type Output = Partial<AccessResponse>;

async function* decoded(input: AsyncIterable<Uint8Array>): AsyncGenerator<AccessRequest> {
  for await (const bytes of input) yield AccessRequest.decode(bytes);
}

/** The stream of an output that has nothing but that stream's bytes. */
function streamOf(output: Output): keyof typeof TAGS | undefined {
  const [key, ...others] = Object.keys(output);
  return others.length === 0 && (key === 'data' || key === 'errorData') ? key : undefined;
}

/** Encodes the consecutive outputs of each stream as one response, which is valid until the next is read. */
function* encoded(outputs: readonly Output[], writer: Writer): Generator<Uint8Array> {
  const parts: Uint8Array[] = [];
  for (const [at, output] of outputs.entries()) {
    const stream = streamOf(output);
    if (stream === undefined) AccessResponse.write(writer, AccessResponse.create(output));
    else {
      parts.push(output[stream] ?? EMPTY_BYTES);
      if (streamOf(outputs[at + 1] ?? {}) === stream) continue;
      for (const part of parts.splice(0).toReversed()) writer.raw(part);
      writer.close(0);
      writer.varint(TAGS[stream]);
    }
    yield writer.take();
  }
}

export const accessHandler =
  (access: Access): Handlers<AccessCalls>['access'] =>
  async ({ kind, start }, call) => {
    const { signal } = call;
    const input = decoded(call.input());
    // The lane copies each response, so one buffer serves them all.
    const writer = new Writer(0);
    const batcher = new Batcher<Output>(PIECE_BYTES, async (outputs) => {
      for (const bytes of encoded(outputs, writer)) await call.write(bytes);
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
