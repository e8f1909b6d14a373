/** The shop's web service. Each order also moves money between two accounts, and reports which database stored it. */
import { randomInt } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { queryAt } from '../../../../examples/shop/app/postgres.ts';
import { serveBytes } from '../../../support/bytes/backend.ts';
import { ACCOUNTS } from '../observations.ts';

const release = readFileSync('/app/release', 'utf8');
if (release.startsWith('broken')) throw new Error('broken release');

/** The container's short ID. Its host name is also that of the slot's earlier tasks. */
const replica = /([\da-f]{12})[\da-f]{52}\/hostname /.exec(
  readFileSync('/proc/self/mountinfo', 'utf8'),
)?.[1];
if (replica === undefined) throw new Error('cannot find the ID of this container');

const SCHEMA = [
  // The other databases would be three quarters of the files in every copy.
  'UPDATE pg_database SET datistemplate = false',
  ...['template0', 'template1', 'postgres'].map((name) => `DROP DATABASE IF EXISTS ${name}`),
  'CREATE TABLE IF NOT EXISTS orders (item text NOT NULL)',
  'CREATE TABLE IF NOT EXISTS migrations (release text, run text, UNIQUE (release, run))',
  'CREATE TABLE IF NOT EXISTS accounts (id int PRIMARY KEY, balance bigint NOT NULL)',
  `INSERT INTO accounts SELECT generate_series(0, ${ACCOUNTS - 1}), 0 ON CONFLICT DO NOTHING`,
];
const ORDER = `
  WITH paid AS (UPDATE accounts SET balance = balance + CASE id WHEN $2::int THEN $4::int ELSE -$4::int END WHERE id IN ($2::int, $3::int))
  INSERT INTO orders VALUES ($1) RETURNING extract(epoch FROM pg_postmaster_start_time())`;
const AUDIT = `
  SELECT json_build_object('items', ARRAY(SELECT item FROM orders), 'accounts', count(*), 'sum', sum(balance)) FROM accounts`;
const RUNS = "SELECT json_build_object('runs', count(*)) FROM migrations WHERE release = $1";

/** Looks the database up by name for each connection. */
async function queryValue(sql: string, ...parameters: readonly string[]): Promise<string> {
  return (await queryAt('db', sql, ...parameters))[0]?.[0] ?? 'null';
}

async function respond(url: string): Promise<string> {
  const [, action, item = ''] = url.split('/');
  if (action !== 'up' && release.startsWith('errors')) throw new Error('a bug on every page');
  if (action === 'runs') return queryValue(RUNS, item);
  if (action === 'audit') return queryValue(AUDIT);
  if (action === 'order') {
    const half = ACCOUNTS / 2;
    const transfer = [randomInt(half), half + randomInt(half), randomInt(1, 1e9)];
    return queryValue(ORDER, item, ...transfer.map(String));
  }
  if (action === 'migrate') for (const statement of SCHEMA) await queryValue(statement);
  return JSON.stringify({ release, replica });
}

const server = createServer((request, response) => {
  if (request.url === '/download') {
    const timer = setInterval(() => response.write(replica), 1000);
    response.on('close', () => clearInterval(timer));
    return;
  }
  if (request.url?.startsWith('/bytes?') && !release.startsWith('errors')) {
    void serveBytes(request, response);
    return;
  }
  respond(request.url ?? '').then(
    (body) => response.end(body),
    (error: unknown) => response.writeHead(500).end(`${replica}: ${String(error)}`),
  );
}).listen(8000);
process.on('SIGTERM', () => server.close(() => process.exit()));
