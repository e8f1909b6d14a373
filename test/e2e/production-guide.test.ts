/**
 * Runs the commands and files of docs/guides/production.md from a laptop, on three servers that have only sshd, systemd
 * and Docker. S3, Cloudflare and the webhooks are stand-ins, and the domain ends in .test, so the cluster issues the certificate.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { BACKUP_PROGRAMS } from '../support/backup-programs.ts';
import { CloudflareStandIn } from '../support/cloudflare.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, whyNoLaptop } from '../support/laptop.ts';
import type { SshHost } from '../support/ssh-hosts.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { Webhook } from '../support/webhook.ts';

const [STEPS = ''] = readFileSync('docs/guides/production.md', 'utf8').split('## Try a failure');
const COMPOSE_FILE = /^# compose\.yaml\n[^`]+/m.exec(STEPS)?.[0] ?? assert.fail();
const COMMANDS = (STEPS.match(/(?<=```sh\n)[^`]+/g) ?? []).flatMap((block) =>
  block.trim().split('\n'),
);

/** It creates the table that the guide's drill looks for, and writes to an anonymous volume. Nobody uploads anything. */
const APPLICATION = {
  Dockerfile: 'FROM postgres:15-alpine\nCOPY start /start\nVOLUME /state\nCMD ["sh", "/start"]\n',
  start: `export PGPASSWORD=$(cat /run/secrets/db_password)
until psql -h db -U shop -c 'create table if not exists orders (item text)'; do sleep 1; done
echo ok >/state/index.html
trap exit INT TERM; busybox httpd -f -p 8000 -h /state & wait
`,
};

async function startService(host: SshHost, name: string, command: string): Promise<void> {
  await host.write(`/etc/systemd/system/${name}.service`, `[Service]\nExecStart=${command}\n`);
  await host.sh('systemctl daemon-reload; systemctl start "$1"', name);
}

/** Skein sends a token without TLS only to loopback, so each server forwards a port to the stand-in. */
async function forwardLoopback(server: SshHost, { hostname, port }: URL): Promise<void> {
  await server.write(
    '/etc/forward.cjs',
    `const net = require('net');
net.createServer((client) => require('stream').pipeline(client, net.connect(${port}, '${hostname}'), client, () => {})).listen(${port}, '127.0.0.1');`,
  );
  await startService(server, 'forward', `${process.execPath} /etc/forward.cjs`);
}

test('the production guide has one deploy and at most eight other commands', () => {
  assert.equal(COMMANDS.filter((line) => line.includes('stack deploy')).length, 1);
  assert.ok(COMMANDS.length <= 9, COMMANDS.join('\n'));
  assert.equal(COMMANDS.at(-1), 'skein doctor --production');
});

test(
  '[SET60] the production guide ends with a clean doctor',
  { skip: whyNoLaptop() ?? false, timeout: 1_200_000 },
  async (t) => {
    using undo = new Undo();
    const network = new LabNetwork(undo, 'public');
    const { laptop, addServer, skein, describe } = await bootLaptop(undo, network, {
      stack: 'shop',
      images: ['postgres'],
    });
    const servers = await Promise.all(
      ['one', 'two', 'three'].map((name) => addServer(name, 'postgres')),
    );
    using webhook = await Webhook.start(network.address);
    using cloudflare = new CloudflareStandIn('example.test');
    const api = new URL(await cloudflare.listen(network.address));
    await Promise.all(servers.map((server) => forwardLoopback(server, api)));
    await laptop.sh('mkdir -p /var/lib/s3/backups; cp skein /usr/local/bin/');
    await startService(
      laptop,
      's3',
      `${join(BACKUP_PROGRAMS, 'rclone')} serve s3 --addr ${laptop.address}:9000 --auth-key testkeyid,testsecretkey /var/lib/s3`,
    );
    const files = {
      ...APPLICATION,
      'compose.yaml': COMPOSE_FILE,
      '.env': 'DB_PASSWORD=example\nSHOP_HOST=shop.example.test\n',
      'passphrase.txt': 'a long passphrase for the backups of this test\n',
      's3.env': 'AWS_ACCESS_KEY_ID=testkeyid\nAWS_SECRET_ACCESS_KEY=testsecretkey\n',
      'token.txt': cloudflare.token,
      'slack-url.txt': webhook.url('/team'),
      'monitor-url.txt': webhook.url('/monitor'),
    };
    for (const [name, text] of Object.entries(files))
      await laptop.write(`shop/${name}`, text, '600');

    const type = (line: string): Promise<string> => {
      const adapted = line
        .replaceAll(
          /203\.0\.113\.(\d)/g,
          (_, at) => servers[Number(at) - 1]?.address ?? assert.fail(),
        )
        .replace('cluster init', '$& --package=../skein --timeout=5m')
        .replace('https://s3.example.com/BUCKET', `http://${laptop.address}:9000/backups`)
        .replace('--zone example.com', '--zone example.test')
        .replace('create cloudflare', `$& --api-url=http://127.0.0.1:${api.port}${api.pathname}`);
      // There is no registry to ask.
      return laptop.sh(`cd shop; DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1 ${adapted} 2>&1`);
    };
    const [init = ''] = COMMANDS;
    // The user guest may not use sudo.
    await assert.rejects(type(init.replace('root@203.0.113.3', 'guest@203.0.113.3')), /sudo/);
    for (const server of servers) await server.sh('test ! -e /var/lib/skein');

    try {
      for (const line of COMMANDS.slice(0, -1)) t.diagnostic(`$ ${line}\n${await type(line)}`);
      const report = await until('doctor has only notes', 180_000, async () => {
        const text = await type('skein doctor --production');
        assert.doesNotMatch(text, /^ +(?:data-loss|outage|risk) /m, text);
        return text;
      });
      t.diagnostic(report);
      assert.match(report, /automatic failover.* Volume [\da-f]{64} /);
    } catch (cause) {
      throw new Error(await describe(), { cause });
    }
    assert.doesNotMatch(
      (await laptop.try('./skein', 'problems')).stdout,
      /backup-|copy-|failover-/,
    );
    assert.equal((await type(init)).match(/already a manager/g)?.length, 3);
    assert.match(await skein('dns', 'ls'), /shop\.example\.test/);
  },
);
