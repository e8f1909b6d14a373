/** What the guide to previews assumes: an application with Postgres, a migration and a seed job. Also its workflow. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { parse } from 'yaml';

/** A block for compose.yaml, as the database guide describes it in words. */
export const MIGRATION = `services:
  web:
    depends_on:
      migrate: { condition: service_completed_successfully }
  migrate:
    build: .
    command: [node, /app/migrate.js]
    secrets: [db_password]
    depends_on:
      db: { condition: service_healthy }
`;

/** The guides' file of values that are not secret. An import needs the password that it refers to. */
export const TESTING_ENV = 'DATABASE_URL=postgres://shop:${DB_PASSWORD}@db/shop\n';

/** `/leak` stops at 1.5 GiB, so that a missing limit fails the test instead of the machine. */
export const APPLICATION = {
  Dockerfile: `FROM node:26-alpine
ENV PGPASSWORD_FILE=/run/secrets/db_password
COPY postgres.ts migrate.js seed.js /app/
COPY server.js /app/
CMD ["node", "/app/server.js"]
`,
  'postgres.ts': readFileSync('examples/shop/app/postgres.ts', 'utf8'),
  'migrate.js': `import { query } from './postgres.ts';
await query('create table if not exists orders (item text primary key)');
`,
  'seed.js': `import { query } from './postgres.ts';
await query("insert into orders values ('sample') on conflict do nothing");
`,
  'server.js': `import { createServer } from 'node:http';
import { query } from './postgres.ts';
const leaked = [];
async function answer({ method, url }) {
  if (url === '/crash') await query("insert into orders values ('poison')");
  if (url === '/leak') setInterval(() => leaked.length < 48 && leaked.push(Buffer.alloc(32 << 20, 1)), 100);
  if (method === 'PUT') await query('insert into orders values ($1)', url.slice(1));
  const items = (await query('select item from orders order by item')).flat();
  if (items.includes('poison')) process.exit(3);
  return 'version 1: ' + items.join(' ') + '\\n';
}
await answer({}).catch(console.error);
const server = createServer((request, response) =>
  answer(request).then((text) => response.end(text), (error) => response.writeHead(500).end(error.message)));
server.listen(8000, () => console.log('listening'));
process.on('SIGTERM', () => process.exit());
`,
};

/** A stand-in for GitHub's client. It logs its calls, and the open pull requests are the lines of ~/open. */
export const GH = `#!/bin/sh
echo "$*" >> ~/gh.log
if [ "$1" != pr ]; then exit; elif grep -qx "$3" ~/open; then echo OPEN; else echo MERGED; fi
`;

const { jobs } = parse(readFileSync('examples/ci/preview.yml', 'utf8'));

/** The script of the job's last step. The others install Skein and the key. */
export const scriptOf = (job: 'deploy' | 'remove' | 'sweep'): string =>
  jobs[job].steps.at(-1).run ?? assert.fail(job);
