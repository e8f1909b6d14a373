/** The shop's web application: orders are stored in Postgres, and visits are counted in Redis. */
import { createServer, type IncomingMessage } from 'node:http';
import { hostname } from 'node:os';
import { text } from 'node:stream/consumers';
import { query } from './postgres.ts';
import { increment } from './redis.ts';

type Reply = readonly [status: number, body: unknown];

async function route(request: IncomingMessage): Promise<Reply> {
  switch (`${request.method} ${request.url}`) {
    // Does not check the database: restarting this process would not repair it.
    case 'GET /health':
      return [200, 'ok'];
    case 'GET /':
      return [200, { visits: await increment('visits'), replica: hostname() }];
    case 'POST /orders': {
      const item = new URLSearchParams(await text(request)).get('item');
      if (!item) return [400, { error: 'item is required' }];
      const [row] = await query('INSERT INTO orders (item) VALUES ($1) RETURNING id', item);
      return [201, { id: Number(row?.[0]), item, replica: hostname() }];
    }
    case 'GET /orders': {
      const rows = await query('SELECT id, item FROM orders ORDER BY id');
      return [200, rows.map(([id, item]) => ({ id: Number(id), item }))];
    }
    default:
      return [404, { error: 'not found' }];
  }
}

const server = createServer((request, response) => {
  void route(request)
    .catch((error: unknown): Reply => {
      process.stderr.write(`${request.method} ${request.url}: ${String(error)}\n`);
      return [503, { error: String(error) }];
    })
    .then(([status, body]) =>
      response
        .writeHead(status, { 'content-type': 'application/json' })
        .end(`${JSON.stringify(body)}\n`),
    );
});
server.listen(8000, () => process.stdout.write('listening on port 8000\n'));

// Finish the requests in progress before exiting, so that an update loses none.
process.on('SIGTERM', () => server.close());
