/** Checks the uploads of a `ByteLoad`, and sends the responses that it expects. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  CORRUPT_UPLOAD,
  Corruption,
  exchangeOf,
  firstHalf,
  verify,
  writeInPieces,
} from './exchange.ts';

/** The client of a corrupt upload may be gone, so every later response reports it. */
let corruption: string | undefined;

export async function serveBytes(
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const query = new URLSearchParams(request.url?.split('?')[1]);
  const { event, upload, download, random } = exchangeOf(
    query.get('id') ?? '',
    Number(query.get('max')),
  );
  try {
    await verify(request, upload?.bytes ?? Buffer.alloc(0));
  } catch (error) {
    if (error instanceof Corruption)
      corruption ??= `the upload of ${request.url}: ${error.message}`;
    else if (request.readableAborted) return;
    else throw error;
  }
  if (corruption !== undefined) {
    response.writeHead(CORRUPT_UPLOAD, { corruption }).end();
    return;
  }
  response.writeHead(200, download.headers);
  if (event === 'cut response') {
    response.write(firstHalf(download.bytes), () => response.destroy());
  } else {
    await writeInPieces(response, download.bytes, random);
    response.end();
  }
}
