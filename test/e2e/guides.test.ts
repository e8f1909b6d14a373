/**
 * Follows the guides in the order of the manual's index, on one cluster and one growing project. Every command and
 * Compose block comes from the pages. The functions here add what the prose asks for, and check what it promises.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bootGuideLab } from '../support/guides/lab.ts';
import { GUIDES, stepsToRun } from '../support/guides/pages.ts';
import { TESTING_ENV } from '../support/guides/previews.ts';
import { Reader } from '../support/guides/reader.ts';
import { whyNoLaptop } from '../support/laptop.ts';
import { missingCommands } from '../support/run.ts';
import { Undo } from '../support/undo.ts';

const COMMIT = 'git add -A; git -c user.name=Ana -c user.email=ana@example.com commit -qm Change';
const CHANGE = `echo '// A change' >> server.js; ${COMMIT}`;
const BREAK = `sed -i "1i throw new Error('broken');" server.js`;
const VISIT = 'curl -sS https://shop.example.com';
/** A line for server.js, with which a damaged file keeps the application from starting. */
const READS_INDEX =
  'if (require("fs").existsSync("/app/uploads/index.json")) require("/app/uploads/index.json");';

const pointNamesAt = (reader: Reader, address: string): Promise<string> =>
  reader.type(
    `sed -i /example/d /etc/hosts; echo ${address} {shop,staging,blog}.example.com >> /etc/hosts`,
  );

async function saveAccounts(reader: Reader, ...names: readonly string[]): Promise<void> {
  for (const name of names)
    await reader.saveKeys({ [name]: reader.lab.accounts[name] ?? assert.fail() });
}

async function assertData(reader: Reader, stack: string): Promise<void> {
  const query = `skein exec ${stack}_db -- psql -U shop -Atc 'select item from orders'`;
  await reader.type(query, { prints: /^tea$/m });
  await reader.type(`skein exec ${stack}_web -- cat /app/uploads/tea.txt`, { prints: /^green$/m });
}

const assertStagingIsProtected = (reader: Reader): Promise<string> =>
  reader.type(
    'curl -sI https://staging.example.com; curl -su ana:tea https://staging.example.com',
    {
      prints: /^HTTP\S+ 401[^]*version 2/,
    },
  );

async function assertOwnPasswords(reader: Reader): Promise<void> {
  const [, password = assert.fail()] = (await reader.type('cat ~/production.env'))
    .trim()
    .split('=');
  const settingsOf = (stack: string): Promise<string> =>
    reader.type(`skein env export --stack ${stack}
      skein service inspect --format json ${stack}_web ${stack}_db
      skein exec ${stack}_db -- cat /run/secrets/db_password`);
  assert.ok((await settingsOf('shop')).trim().endsWith(password));
  assert.ok(!(await settingsOf('shop-staging')).includes(password));
}

/** Each job of CI reaches the cluster through a host alias that has only its key. */
const JOBS = {
  staging: { env: 'SKEIN_SOCKET=ssh://root@ci-staging' },
  production: { env: 'SKEIN_SOCKET=ssh://root@ci-production' },
};

async function firstDeploy(reader: Reader): Promise<void> {
  await pointNamesAt(reader, '203.0.113.1');
  await reader.run('node ls', { prints: /ready/ });
  await reader.run('mkdir shop');
  reader.enterProject('shop');
  await reader.run('skein deploy');
  await reader.type('skein cert root > ~/root.pem');
  await reader.run('curl', { prints: /version 1/ });
  await reader.upTo('skein deploy');
  await reader.type("sed -i 's/version 1/version 2/' server.js");
  await reader.run('curl', { prints: /version 2/ });
  await reader.run('curl', { prints: /version 1/ });
  await reader.type(BREAK);
  await reader.inline('skein deploy', { code: 5, prints: /Error: broken/ });
  await reader.type(VISIT, { prints: /version 1/ });
  await reader.type(`sed -i '1c ${READS_INDEX}' server.js`);
  await reader.inline('skein deploy');
}

async function database(reader: Reader): Promise<void> {
  await reader.run('env import');
  // All later commands run without the file.
  await reader.type('mv .env ~/production.env');
  await reader.upTo('passphrase.txt');
  await reader.inline('mkdir -p -m 700 ~/shop-keys');
  await saveAccounts(reader, 's3.env');
  await reader.run('backup target create');
  await reader.run('select * from orders', { prints: /tea/ });
  await reader.type("skein exec db -- psql -U shop -c 'drop table orders; create table today ()'");
  await reader.run('volume rm');
  await reader.type("skein exec db -- psql -U shop -c 'table today; table orders'", {
    prints: /tea/,
  });
  await reader.run('volume ls', { prints: /shop_db +\d+ \w+ ago/, waits: true });
}

async function uploads(reader: Reader): Promise<void> {
  await reader.run('stack deploy');
  await reader.type("skein exec web -- sh -c 'echo green > /app/uploads/tea.txt'");
  await reader.run('backup create', { prints: /shop_uploads[^]*one instant/ });
  await reader.type('skein exec web -- mv /app/uploads/tea.txt /app/uploads/today.txt');
  await reader.run('volume rm');
  await reader.type('skein exec web -- cmp /app/uploads/tea.txt /app/uploads/today.txt');
}

async function ci(reader: Reader): Promise<void> {
  // No deploy may merge this file, which would stop both services.
  await reader.write(
    'compose.override.yaml',
    'services: { web: { command: [exit] }, db: { command: [exit] } }\n',
  );
  await reader.write('testing.env', TESTING_ENV);
  await reader.upTo('skein deploy shop-staging');
  await reader.type('skein env ls --stack shop-staging', { prints: /DATABASE_URL/ });
  await reader.type('skein deploy', { code: 2, prints: /cannot choose a stack/ });
  await reader.type(`git init -qb main; ${COMMIT}`);
  await reader.upTo('--atomic');
  await reader.type(
    String.raw`printf 'Host %s\nHostName 203.0.113.1\nIdentityFile ~/.ssh/%s\n' ci-staging{,} ci-production{,} > ~/.ssh/config`,
  );
  await reader.type(CHANGE);
  await reader.run('--atomic', JOBS.staging);
  await reader.run('skein run', { ...JOBS.staging, prints: /version 2/ });
  await reader.run('backup create', { ...JOBS.production, prints: /one instant/ });
  await reader.run('--atomic', JOBS.production);
  await reader.run('stack history', { prints: /ci-production/ });
  await assertOwnPasswords(reader);
}

async function staging(reader: Reader): Promise<void> {
  // Types the password at the prompt.
  const typist = '#!/bin/sh\necho tea | /usr/bin/htpasswd -i "$@"\n';
  await reader.lab.laptop.write('/usr/local/bin/htpasswd', typist, '755');
  await reader.run('deploy shop-staging', { isDangerous: true });
  await reader.type(COMMIT);
  await reader.run('service start');
  await assertStagingIsProtected(reader);
  await assertData(reader, 'shop-staging');
}

/** A teammate has a fresh checkout. */
async function variables(reader: Reader): Promise<void> {
  await reader.type('git clone -q . ~/teammate');
  await reader.run('env ls', { prints: /DB_PASSWORD .* ago/ });
  await reader.type('cd ~/teammate; skein stack deploy shop', {
    prints: /^(?![^]*(?:secret|service shop_db))[^]*1 from the cluster/,
  });
  await assertOwnPasswords(reader);
}

/** Commits new code, and runs the two deploys of the CI guide. */
async function push(reader: Reader): Promise<void> {
  const [first, second] = stepsToRun('ci').filter(({ text }) => text.includes('--atomic'));
  assert.ok(first !== undefined && second !== undefined);
  await reader.type(CHANGE);
  await reader.type(first.text, JOBS.staging);
  await reader.type(second.text, JOBS.production);
}

async function production(reader: Reader): Promise<void> {
  const { cloudflare, adapt } = reader.lab;
  const record = { type: 'A', content: adapt('203.0.113.1'), ttl: 300, proxied: false };
  for (const host of ['shop', 'staging'])
    cloudflare.records.set(host, { ...record, name: `${host}.example.test` });
  await saveAccounts(reader, 'token.txt', 'slack-url.txt', 'monitor-url.txt');
  await reader.run('cluster apply', {
    prints: /worker -> manager[^]*Not compared: .*tokens/,
  });
  await reader.run('stack deploy', { prints: /dns adopt/ });
  await reader.inline('skein dns adopt shop.example.com');
  const onlyNotes = /^Stack shop\n(?: {2}\S.*\n| +note .*\n| {5,}.*\n)+\n/m;
  await reader.run('doctor --production', { prints: onlyNotes, waits: true });
  await reader.run('dns adopt');
  await push(reader);
  await assertOwnPasswords(reader);
  await assertStagingIsProtected(reader);
  assert.equal([...cloudflare.records.values()].filter(({ type }) => type === 'A').length, 6);
}

async function failingTask(reader: Reader): Promise<void> {
  await reader.type('skein exec shop_web -- touch /app/uploads/index.json');
  await reader.type('skein service stop shop_web; skein service start --detach shop_web');
  await reader.run('problems', { code: 1, prints: /crashing/, waits: true });
  await reader.run('service ps', { prints: /failed/ });
  await reader.run('logs --previous', { prints: /index\.json/ });
  await reader.run('service restart');
}

async function badReleases(reader: Reader): Promise<void> {
  const [good = ''] = (await reader.type('skein stack history -q shop')).split('\n');
  reader.placeholders.set('NUMBER', good);
  await reader.type(BREAK);
  await reader.run('stack deploy', { code: 5, prints: /Error: broken/ });
  await reader.type("sed -i '1d; s/version 2/wrong prices/' server.js");
  await reader.type('skein deploy shop --message "New prices"');
  await reader.run('stack rollback shop');
  await reader.type('git checkout -q server.js');
  await reader.type(`${VISIT}/cart`, { prints: /version 2/ });
  await reader.run('logs --requests', { prints: /\/cart/, waits: true });
}

async function lostServer(reader: Reader): Promise<void> {
  const [server = assert.fail()] = reader.lab.servers;
  await reader.upTo('problems');
  // A clean stop makes a last copy, so the data after the failover does not depend on the schedule of copies.
  await server.sh('systemctl stop skein-manager');
  await reader.run('problems', { code: 1, prints: /node-down/, waits: true });
  await reader.run('journalctl');
  server.kill();
  await pointNamesAt(reader, '203.0.113.3');
  await reader.run('volume ls', { prints: /shop_pgdata.*node-down/, waits: true });
  await reader.run('volume failover');
  const volumes = await reader.type('skein volume ls');
  for (const name of volumes.match(/^shop\S+(?=.*node-down)/gm) ?? []) {
    reader.placeholders.set('VOLUME', name);
    if (name.startsWith('shop-staging')) await reader.inline('skein volume reset VOLUME');
    else await reader.type('skein volume failover VOLUME');
  }
  reader.placeholders.set('NODE', 'server1');
  await reader.type("sed -i 's/@203.0.113.1:/@203.0.113.4:/' cluster.yaml");
  await reader.run('cluster apply');
  await assertData(reader, 'shop');
}

async function somethingIsWrong(reader: Reader): Promise<void> {
  await failingTask(reader);
  await badReleases(reader);
  await lostServer(reader);
  const points = await reader.type('skein backup ls -q shop');
  reader.placeholders.set('ID', points.trim().split('\n').at(-1) ?? '');
  await reader.type("skein exec shop_db -- psql -U shop -c 'delete from orders'");
  await reader.type('skein exec shop_web -- rm /app/uploads/tea.txt');
  await reader.run('service start');
  await assertData(reader, 'shop');
}

async function upgrades(reader: Reader): Promise<void> {
  reader.placeholders.set('NODE', 'server2');
  await reader.run('problems', { waits: true });
  await reader.run('problems', { waits: true });
  // The test images have one version of Postgres.
  for (const server of reader.lab.servers.slice(1))
    await server.sh('docker tag postgres:18-alpine postgres:19-alpine');
  await reader.upTo('--service db');
  await reader.type("sed -i '/^  pgdata19:/d; s/^  pgdata:/  pgdata19:/' compose.yaml");
  await reader.run('--service db', { isDangerous: true });
  await reader.run('service start');
  await assertData(reader, 'shop');
  await reader.type(VISIT, { prints: /version 2/ });
}

/** The laptop is also the old server. Its containers have the names that Docker Compose would give them. */
async function composeProject(reader: Reader): Promise<void> {
  await reader.type('mkdir ~/blog; cp Dockerfile server.js ~/blog');
  reader.enterProject('blog');
  reader.placeholders.set('OLD_SERVER', reader.lab.laptop.address);
  await reader.write('.env', 'POSTGRES_PASSWORD=example\n');
  await reader.write('compose.yaml', 'services: { web: { build: . } }\n');
  await reader.type(`cp ~/.ssh/id_ed25519.pub ~/.ssh/authorized_keys
    echo OLD_SERVER $(cat /etc/ssh/host_key.pub) >> ~/.ssh/known_hosts
    docker run -d --name blog-db-1 --env-file .env postgres:15-alpine
    docker run --name blog-web-1 -v /app/uploads node:26-alpine touch /app/uploads/photo.jpg`);
  await reader.turnTo('docs/reference/moving-rules.md', 'From a server that is not a node');
  await reader.upTo('docker stop');
  await reader.type(
    "docker exec blog-db-1 psql -h 127.0.0.1 -U postgres -c 'create table posts ()'",
    {
      waits: true,
    },
  );
  await reader.run('> uploads.tar');
  await reader.write('.dockerignore', '*.tar\n');
  await reader.run('stack deploy', { isDangerous: true });
  await reader.run('problems', { waits: true });
  await reader.type("skein exec db -- psql -U postgres -c 'table posts'");
  await reader.type('skein exec web -- ls /app/uploads/photo.jpg');
}

const PROSE: Readonly<Record<string, (reader: Reader) => Promise<void>>> = {
  'first-deploy': firstDeploy,
  database,
  uploads,
  ci,
  staging,
  variables,
  production,
  'something-is-wrong': somethingIsWrong,
  upgrades,
  'compose-project': composeProject,
};

const missing = missingCommands('git', 'curl', 'openssl', 'htpasswd');
const skip = whyNoLaptop() ?? (missing.length > 0 && `needs ${missing.join(', ')}`);

test('the guides work in their order', { skip, timeout: 2_400_000 }, async (t) => {
  for (const name of Object.keys(PROSE)) assert.ok(GUIDES.includes(name), name);
  using undo = new Undo();
  const lab = await bootGuideLab(undo, 4);
  const reader = new Reader(lab, (text) => t.diagnostic(text));
  // previews.test.ts follows that guide.
  for (const name of GUIDES.filter((guide) => guide !== 'previews')) {
    try {
      await reader.follow(name, PROSE[name]);
    } catch (cause) {
      throw new Error(`${name}.md fails\n${await lab.describe()}`, { cause });
    }
  }
});
