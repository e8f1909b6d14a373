/** Stores each upload in the volume, lists it in Postgres, and queues it for the worker. */
import { readFile, writeFile } from 'node:fs/promises';
import { createServer, type IncomingMessage } from 'node:http';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { query } from './pool.ts';
import { redis } from './redis.ts';

const release = await readFile('release', 'utf8');
if (release === 'crashing') throw new Error('cannot find a module');
if (release === 'slow') await sleep(15_000);
if (release === 'migrated') await query('SELECT owner FROM uploads LIMIT 0');

async function respond(request: IncomingMessage): Promise<unknown> {
  const { method } = request;
  const [, url] = /^\/api(\/.*)/.exec(request.url ?? '') ?? [];
  if (url === undefined) return undefined;
  if (release === 'erring') throw new Error('a bug in every call');
  if (url === '/status') return { release, replica: hostname() };
  if (url === '/worker') return (await redis('GET worker')) ?? null;
  if (url === '/uploads') return query('SELECT name, sha256, release FROM uploads');
  if (url === '/migrations') return query('SELECT release FROM migrations ORDER BY at');
  if (url === '/reports') return query('SELECT uploads FROM reports ORDER BY at');
  const [, name] = /^\/uploads\/(\w[\w.-]*)$/.exec(url) ?? [];
  if (name === undefined) return undefined;
  if (method !== 'PUT') return readFile(url, 'utf8');
  await writeFile(url, request, { flush: true });
  await query('INSERT INTO uploads (name) VALUES ($1) ON CONFLICT DO NOTHING', name);
  await redis(`RPUSH jobs ${name}`);
  return name;
}

const server = createServer((request, response) => {
  respond(request).then(
    (body) => response.writeHead(body === undefined ? 404 : 200).end(JSON.stringify(body)),
    (error: unknown) => response.writeHead(500).end(`${hostname()}: ${String(error)}`),
  );
}).listen(8000);
process.on('SIGTERM', () => server.close());
