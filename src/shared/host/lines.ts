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
