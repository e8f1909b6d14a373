/** Makes some calls and has V8 print how it keeps a header of the last request, and of its response. */
import { once } from 'node:events';
import { connect, createServer, type ServerHttp2Stream } from 'node:http2';
import { duplexPair } from 'node:stream';
import { runInNewContext } from 'node:vm';
import { freeHeadersEarly } from '../header-strings.ts';

/** Many, so that the last one meets code that has run often. */
const CALLS = 3000;

if (process.argv.includes('early')) freeHeadersEarly();

let call = 0;
function print(value: unknown): void {
  if (call === CALLS) runInNewContext('%DebugPrint(value)', { value });
}

const [near, far] = duplexPair();
const server = createServer().on('stream', (stream: ServerHttp2Stream, headers) => {
  print(headers['x-note']);
  stream.respond({ 'x-note': 'of the response' }, { endStream: true });
});
server.emit('connection', far);
const client = connect('http://localhost', { createConnection: () => near });
for (call = 1; call <= CALLS; call += 1) {
  const stream = client.request({ 'x-note': 'of the request' });
  stream.on('response', (headers) => print(headers['x-note']));
  await once(stream.resume(), 'close');
}
client.destroy();
