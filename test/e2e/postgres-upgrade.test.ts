/**
 * Runs the Postgres upgrade of docs/guides/upgrades.md, as the page has it, while a client writes. The test images have
 * one version of Postgres, so the new tag is the same program: this tests the order of the steps, not the dump's format.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { testCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';
import { Daemon } from '../support/daemon.ts';
import { DockerEngine } from '../support/dockerd.ts';
import { HttpsClient } from '../support/https-client.ts';
import { imagesDirectory, whyNoImages } from '../support/images.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { missingCommands } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { Swarm } from '../support/swarm.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const WAIT_MS = 120_000;
const HOST = 'shop.example.com';
const guide = (name: string): string => readFileSync(`docs/guides/${name}.md`, 'utf8');
/** With a version from before 18, so that the upgrade also changes the volume's path. */
const COMPOSE_FILE = (/^# compose\.yaml\n[^`]+/m.exec(guide('database'))?.[0] ?? assert.fail())
  .replace('postgres:18', 'postgres:15')
  .replace('/var/lib/postgresql', '$&/data');
const SECTION = guide('upgrades').split(/^## Upgrade Postgres.*/m)[1] ?? assert.fail();
const BLOCKS = [...SECTION.matchAll(/```(sh|yaml)\n([^`]+)```/g)];

/** The application of the database guide. It answers "stored" only after the commit. */
const APPLICATION = {
  Dockerfile: `FROM postgres:18-alpine
COPY order /www/cgi-bin/order
RUN chmod +x /www/cgi-bin/order
CMD ["sh", "-c", "trap exit INT TERM; busybox httpd -f -p 8000 -h /www & wait"]
`,
  order: `#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
PGPASSWORD=$(cat /run/secrets/db_password) psql -qh db -U shop -c "insert into orders values ('$QUERY_STRING')" && printf stored
`,
};

const missing = missingCommands('dockerd', 'docker', 'ip');
const needs = process.getuid?.() === 0 ? missing : ['root', ...missing];
const skip = needs.length > 0 ? `needs ${needs.join(', ')}` : (whyNoImages() ?? false);

test("the guide's Postgres upgrade loses no acknowledged row", { skip }, async (t) => {
  using undo = new Undo();
  const directory = mkdtempSync(join(tmpdir(), 'skein-postgres-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  for (const name of ['engine', 'shop']) mkdirSync(join(directory, name));
  const { prefix, address } = new LabNetwork(undo).namespace();
  const engine = await DockerEngine.start({
    directory: join(directory, 'engine'),
    undo,
    prefix,
    flags: ['--bip=172.31.255.1/24'],
  });
  const socket = join(directory, 'control.sock');
  new Daemon({
    name: 'one',
    prefix: [...prefix, 'env', 'SKEIN_DEFAULT_ACME=0', 'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1'],
    args: [
      'manager',
      `--state-dir=${directory}/state`,
      `--listen-remote-api=${address}:2377`,
      `--listen-control-api=${socket}`,
      `--listen-https=${address}:443`,
      `--engine-addr=unix://${engine.socketPath}`,
      '--hostname=one',
    ],
    logFile: join(directory, 'one.log'),
    undo,
  }).start();
  await engine.docker('load', `--input=${join(imagesDirectory(), 'postgres.tar')}`);
  await engine.docker('tag', 'postgres:18-alpine', 'postgres:19-alpine');
  using swarm = new Swarm(socket);
  await swarm.readyNode('one', WAIT_MS);

  const cwd = join(directory, 'shop');
  const write = (name: string, text: string): void => writeFileSync(join(cwd, name), text);
  const env = {
    ...process.env,
    SKEIN_SOCKET: socket,
    DOCKER_HOST: `unix://${engine.socketPath}`,
    HOME: directory,
    // There is no registry to ask.
    DOCKER_SERVICE_PREFER_OFFLINE_IMAGE: '1',
  };
  const sh = (script: string) =>
    promisify(execFile)('sh', ['-ec', `skein() { ${skeinCommand().join(' ')} "$@"; }\n${script}`], {
      cwd,
      env,
    });
  const { certificatePem, keyPem, rootPem } = await (await testCluster()).member(HOST, Role.WORKER);
  const files = {
    ...APPLICATION,
    'compose.yaml': COMPOSE_FILE,
    '.env': 'DB_PASSWORD=example\n',
    'cert.pem': certificatePem,
    'key.pem': keyPem,
  };
  for (const [name, text] of Object.entries(files)) write(name, text);
  await sh(`skein cert add shop --cert=cert.pem --key=key.pem
    skein env import .env
    skein stack deploy
    skein exec db -- psql -U shop -c 'create table orders (item text)'`);

  const acknowledged: string[] = [];
  const stop = new AbortController();
  using client = new HttpsClient({ host: HOST, address, port: 443, ca: rootPem }, 'HTTP/2');
  const writing = (async () => {
    for (let order = 0; !stop.signal.aborted; order += 1) {
      const answer = await client.fetch(`/cgi-bin/order?${order}`).then(({ text }) => text, String);
      if (answer === 'stored') acknowledged.push(String(order));
      await sleep(50);
    }
  })();
  const moreOrders = (): Promise<unknown> => {
    const wanted = acknowledged.length + 10;
    return until('ten more orders are stored', WAIT_MS, () => acknowledged.length >= wanted);
  };
  try {
    await moreOrders();
    assert.deepEqual(
      BLOCKS.map(([, kind]) => kind),
      ['sh', 'yaml', 'sh', 'sh'],
    );
    // The guide's edit of compose.yaml is a second file here.
    const named = '-c compose.yaml -c compose.override.yaml';
    for (const [, kind, text = ''] of BLOCKS) {
      if (kind === 'yaml') {
        write(
          'compose.override.yaml',
          text.replaceAll(/^ {3}/gm, '').replace('volumes: [', 'volumes: !override ['),
        );
      } else {
        // The page asks the reader to confirm this deploy.
        t.diagnostic((await sh(text.replace('--service db', `$& --yes ${named}`))).stderr);
      }
    }
    await moreOrders();
  } finally {
    stop.abort();
    await writing;
  }

  const { stdout } = await sh("skein exec -T db -- psql -U shop -Atc 'select item from orders'");
  assert.deepEqual([...new Set(acknowledged).difference(new Set(stdout.split('\n')))], []);
  assert.match((await sh('skein service inspect db')).stdout, /postgres:19-alpine[^]*pgdata19/);
  t.diagnostic(`${acknowledged.length} orders were acknowledged`);
});
