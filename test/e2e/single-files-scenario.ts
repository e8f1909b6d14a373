/** Files that are mounted by themselves, from a laptop to real containers. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { RUNS_LONG } from '../support/long.ts';
import type { Project } from '../support/laptop-project.ts';
import { until } from '../support/until.ts';

/** It goes on writing for a while after it is asked to stop. */
const SERVER = `echo start-$V >>/data/app.db
trap 'sleep 4; echo stop-$V >>/data/app.db; exit' TERM
/busybox httpd -h /tmp; echo ok >/tmp/index.html
sleep 999 & wait`;

const fileOf = (version: number, large = ''): string => `
name: files
services:
  web:
    image: redis:8-alpine
    entrypoint: sh /server.sh
    environment: { V: ${version} }
    volumes: ["./app.db:/data/app.db", "./server.sh:/server.sh:ro", "./busybox:/busybox:ro", "./key:/key:ro", "./app.ini:/app.ini"]
    x-skein: { routes: [{ host: files.test, port: 80, tls: "off" }] }
  large: { image: redis:8-alpine, user: redis, stop_grace_period: 0s, entrypoint: sleep 999, deploy: { update_config: { monitor: 1s } }, volumes: [${large}] }
`;

const FILL = String.raw`git init -q; printf 'app.db\nkey\nbusybox\n' >.gitignore; cp "$(command -v busybox)" .
  printf 'SQLite format 3\0\n' | tee app.db >large.db; head -c 900000 /dev/urandom >>large.db
  echo secret >key; echo a=1 >app.ini; chmod 600 key; chown 1234:1234 key app.ini`;

export async function sendSingleFiles(
  t: TestContext,
  { laptop, server, skein, addNode }: Project,
): Promise<void> {
  await laptop.sh(FILL);
  await laptop.write('server.sh', SERVER);
  async function deploy(file: string, code = 0): Promise<string> {
    await laptop.write('compose.yaml', file);
    const words = ['./skein', 'stack', 'deploy', '--timeout=3m'];
    const result = await laptop.try('env', 'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1', ...words);
    assert.equal(result.code, code, result.stderr);
    return result.stdout + result.stderr;
  }
  async function inside(service: string, script: string, user = '0'): Promise<string> {
    const result = await laptop.try(
      './skein',
      'exec',
      '--user',
      user,
      service,
      '--',
      'sh',
      '-ec',
      script,
    );
    assert.equal(result.code, 0, result.stderr);
    return result.stdout.trim();
  }
  const rows = (): Promise<string> => inside('web', 'tail -n +2 /data/app.db | xargs');

  await t.test(
    '[DATA2] the old task of a routed service leaves its database before the new one starts',
    async () => {
      await deploy(fileOf(1));
      await deploy(fileOf(2));
      assert.equal(await rows(), 'start-1 stop-1 start-2');
    },
  );

  await t.test(
    '[RUN2] a one-off command cannot write to the database of a running service',
    async () => {
      const words = [
        'run',
        '--entrypoint',
        'sh',
        'files_web',
        '--',
        '-c',
        'echo run >>/data/app.db',
      ];
      assert.match((await laptop.try('./skein', ...words)).stderr, /Read-only file system/);
    },
  );

  if (!RUNS_LONG) return;

  await t.test(
    '[REM30] neither a local run nor a checkout without the sent files replaces them',
    async () => {
      await laptop.sh('echo local >>app.db');
      assert.match(await deploy(fileOf(2)), /held back/);
      await laptop.sh('rm app.db key busybox');
      await deploy(fileOf(3));
      assert.equal(await rows(), 'start-1 stop-1 start-2 stop-2 start-3');
    },
  );

  await t.test('[BIND13] a worker that has restarted still reports writes', async () => {
    await server.sh('systemctl restart skein-manager');
    await until('the file is written', 120_000, () => inside('web', 'echo c=3 | tee -a /app.ini'));
    await laptop.sh('echo a=2 >app.ini');
    await until('the plan warns', 60_000, async () =>
      (await laptop.try('./skein', 'stack', 'diff', '--resolve-image=never')).stderr.includes(
        'has changed ./app.ini',
      ),
    );
    await laptop.sh('echo a=1 >app.ini');
  });

  await t.test(
    '[REM31] the owner of sent files can use them in a container that starts as root',
    async () => {
      assert.equal(await inside('web', 'echo b=2 >>/app.ini; cat /key', '1234'), 'secret');
    },
  );

  await t.test('[REM32] the advice for a large database works', async () => {
    const refusal = await deploy(fileOf(3, '"./large.db:/large.db"'), 1);
    await deploy(fileOf(3, /mount the directory ("\S+")/.exec(refusal)?.[1]));
    for (const command of refusal.match(/(?<=^ +)skein .*/gm) ?? [])
      await laptop.sh(`./${command}`);
    const script = 'test -w /database/large.db; md5sum </database/large.db';
    assert.equal(
      await inside('large', script, 'redis'),
      (await laptop.sh('md5sum <large.db')).trim(),
    );
  });

  await t.test(
    "[BIND42] [DOC159] the stack's backups and restores have the written files",
    async () => {
      await server.sh('mkdir -p /srv/vault');
      await laptop.sh(`echo for-this-test-only >passphrase
      ./skein backup target create vault /srv/vault --passphrase-file passphrase`);
      await deploy(`${fileOf(3, '"./database:/database"')}x-skein: { backup: { to: vault } }`);
      const before = await inside('web', 'cat /app.ini');
      await skein('backup', 'create', 'files');
      await inside('web', 'echo lost >>/data/app.db; echo lost >/app.ini; touch /tmp/later');
      await skein('backup', 'restore', 'files', '--yes');
      await until(
        'the file is restored',
        120_000,
        async () => (await inside('web', 'cat /app.ini')) === before,
      );
      assert.match(await rows(), /^start-1 stop-1 (?!.*lost)/);
      assert.doesNotMatch(await inside('web', 'ls /tmp'), /later/);
    },
  );

  await t.test('[BIND38] a drain copies written files with their modes and owners', async () => {
    await skein('service', 'rm', 'files_large');
    const other = await addNode('h2');
    await inside('web', 'chown 1000:1001 /data/app.db; chmod 600 /app.ini');
    const access = (): Promise<string> =>
      inside('web', 'stat -c %a:%u:%g /data/app.db /app.ini | xargs');
    assert.equal(await access(), '644:1000:1001 600:1234:1234');
    await skein('node', 'drain', 'h1');
    assert.match(await other.sh('docker ps --format {{.Names}}'), /files_web/);
    assert.equal(await access(), '644:1000:1001 600:1234:1234');
    assert.match(await inside('web', 'cat /app.ini'), /b=2/);
  });
}
