/** The API of the `app-` operations. The name of its release says how it behaves. */
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

const [release] = process.argv.slice(2);
if (release === 'crashing') throw new Error('cannot find a module');
if (release === 'slow') await sleep(15_000);

const server = createServer(({ url }, response) => {
  if (url === '/api/release')
    response.writeHead(release === 'errors' ? 500 : 200).end(JSON.stringify(release));
  else response.writeHead(404).end();
}).listen(8000);
process.on('SIGTERM', () => server.close());
