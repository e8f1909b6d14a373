/** Readers of streams, for what Node's own cannot do. */

/** The bytes of a stream. It stops once there are more than `maxBytes`, which `node:stream/consumers` cannot. */
export async function bytesOf(stream: NodeJS.ReadableStream, maxBytes = Infinity): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let total = 0;
  for await (const chunk of stream) {
    const bytes = typeof chunk === 'string' ? Buffer.from(chunk) : chunk;
    chunks.push(bytes);
    total += bytes.length;
    if (total > maxBytes) break;
  }
  return Buffer.concat(chunks);
}

/** The lines of a stream, of which the last may lack its end. `node:readline` would also split at a lone CR. */
export async function* linesOf(stream: NodeJS.ReadableStream): AsyncGenerator<string, void> {
  let rest = '';
  for await (const chunk of stream.setEncoding('utf8')) {
    const lines = (rest + String(chunk)).split('\n');
    rest = lines.pop() ?? '';
    yield* lines;
  }
  if (rest !== '') yield rest;
}
