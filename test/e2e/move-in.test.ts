/**
 * A site moves from Docker Compose to Skein under load: on its own server, after several attempts that fail, and with
 * the guides' commands to another server and back to Compose.
 */
import assert from 'node:assert/strict';
import { cpSync } from 'node:fs';
import { test } from 'node:test';
import { whyNoDisk } from '../../src/workers/volumes/testing/fake-engine.ts';
import { hasCompose, NO_COMPOSE } from '../compose/docker-compose.ts';
import { mountBtrfs } from '../support/btrfs-disk.ts';
import {
  assertVisits,
  bootComposeSite,
  installCompose,
  SERVER_DIRECTORY,
  siteFile,
  Typist,
  Visitors,
} from '../support/compose-site.ts';
import { readGuide } from '../support/guides/pages.ts';
import { SETUP, whyNoLaptop } from '../support/laptop.ts';
import { TestRegistry } from '../support/registry.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const DEPLOY = ['deploy', '-c', 'blog/compose.yaml', '--break-lock'];
const ALL = 'blog-db-1 blog-proxy-1 blog-web-1';

/** In place of `cp` on the server: the target's disk is full after a megabyte. */
const FULL_DISK = `#!/bin/sh
for to; do :; done
exec unshare --mount sh -c 'mount -t tmpfs -o size=1m tmpfs "$0"; exec /usr/bin/cp "$@"' "$to" "$@"`;

/** The same: the copy stands still after its first file, until the marker file is gone. */
const SLOW_COPY = `#!/bin/sh
for to; do :; done
touch "$to/half" /run/copying; while [ -e /run/copying ]; do sleep 0.1; done`;

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

const skip = whyNoLaptop() ?? (!hasCompose() && NO_COMPOSE);

test('a site moves from Compose to Skein', { skip, timeout: 1_200_000 }, async (t) => {
  using undo = new Undo();
  await using registry = await TestRegistry.start();
  const site = await bootComposeSite(undo, registry);
  const { laptop, server, skein, compose, image, digest } = site;
  await skein('cluster', 'init', `ssh://root@${server.address}`, ...SETUP);
  await server.sh(`head -c 100M /dev/urandom >${SERVER_DIRECTORY}/uploads/video
    fallocate -l 1G /var/lib/docker/volumes/blog_pgdata/_data/ballast`);
  await laptop.write('blog/uploads/video', 'of a run on the laptop\n');
  await laptop.write('blog/uploads/local', '');

  await laptop.write('blog/compose.yaml', siteFile(image, server.address));
  await using visitors = new Visitors(server.address);

  const names = async (filter: string): Promise<string> =>
    (await server.sh('docker ps --format "{{.Names}}" -f "$1" | sort | xargs', filter)).trim();
  const ofCompose = (): Promise<string> => names('name=^blog-');
  async function assertUntouched(): Promise<void> {
    assert.equal(await ofCompose(), ALL);
    const policies = `docker inspect -f '{{.HostConfig.RestartPolicy.Name}}' ${ALL} | xargs`;
    assert.equal(await server.sh(policies), 'always always always\n');
    assert.equal(await server.sh('docker volume ls -q'), 'blog_pgdata\n');
    await visitors.served();
  }
  async function assertMoved(): Promise<void> {
    await visitors.served();
    const web = await names('name=blog_web');
    await assertVisits(server, web, [...visitors.acknowledged]);
    assert.equal(await ofCompose(), '');
    const db = await names('name=blog_db');
    const running = await server.sh('docker inspect -f {{.Config.Image}} "$1"', db);
    assert.equal(running.trim().split('@')[1], digest);
  }
  async function failure(...words: readonly string[]): Promise<string> {
    const { code, stderr } = await laptop.try('./skein', ...words);
    assert.equal(code, 1, stderr);
    return stderr;
  }
  const onServer = (command: string): Promise<string> =>
    server.sh(`cd ${SERVER_DIRECTORY}; ${command} 2>&1`);
  /** Kills a deploy when the test, a shell command, succeeds. */
  const killWhen = (condition: string): Promise<string> =>
    laptop.sh(
      `./skein "$@" >log 2>&1 & until ${condition}; do kill -0 $! || { cat log; exit 1; }; sleep 0.1; done; kill -9 $!`,
      ...DEPLOY,
      '--yes',
    );

  const composeGapMs = await visitors.gapOf(async () => {
    await compose('down');
    await compose('up', '-d');
  });

  await t.test(
    '[MOVE11] the plan is whole while Compose serves, and a script needs --yes',
    async () => {
      assert.match(await failure(...DEPLOY, '--yes'), /may be data of this machine.*local, video/);
      await laptop.sh('cd blog; git init -q; echo uploads >.gitignore');
      const plan = await skein('stack', 'diff', '-c', 'blog/compose.yaml');
      assert.match(plan, /service blog_db\n +replaces Compose's blog-db-1, and keeps its image\n/);
      assert.match(
        plan,
        /copy \/var\/lib\/blog\/uploads \(10\d\S*MiB\) into volume blog_dir-uploads/,
      );
      assert.match(
        plan,
        /blog-proxy-1 is not in the files, and is stopped because it holds port 80/,
      );
      assert.doesNotMatch(plan, /variables that differ/);
      assert.match(await failure(...DEPLOY), /nothing was changed[^]*stops blog-/);
      await assertUntouched();
    },
  );

  await t.test('[MOVE9] after a full disk, Compose serves again', async () => {
    await server.write('/usr/local/bin/cp', FULL_DISK, '755');
    const text = await failure(...DEPLOY, '--yes');
    assert.match(text, /as before the deploy[^]*No space left/);
    assert.doesNotMatch(text, /DOWN/);
    await assertUntouched();
  });

  await t.test(
    '[MOVE6] [MOVE7] after a killed client, a restart of Docker starts nothing',
    async () => {
      await server.write('/usr/local/bin/cp', SLOW_COPY, '755');
      await killWhen("grep -q '^Stopping' log");
      await killWhen(`ssh root@${server.address} test -e /run/copying`);
      await server.sh('rm /run/copying /usr/local/bin/cp; systemctl restart docker');
      assert.equal(await ofCompose(), '');
      assert.match(await server.sh('docker volume ls -q'), /skein-unfinished-blog_dir-uploads/);
      await compose('up', '-d', '--force-recreate');
    },
  );

  await t.test('[MOVE1] [MOVE12] the deploy loses no visit, and keeps the image', async () => {
    const gapMs = await visitors.gapOf(() => skein(...DEPLOY, '--yes'));
    t.diagnostic(`the gap was ${seconds(gapMs)}; of "down" and "up", ${seconds(composeGapMs)}`);
    await assertMoved();
    const others = 'cd /var/lib/docker/volumes/blog_dir-uploads/_data; ls -A | grep -v visit-';
    assert.equal(await server.sh(others), 'video\n');
    await server.sh(
      'cmp "$1/uploads/video" /var/lib/docker/volumes/blog_dir-uploads/_data/video',
      SERVER_DIRECTORY,
    );
    const tasks = await names('name=blog_');
    assert.match(await failure(...DEPLOY), /nothing was changed[^]*postgres:latest has moved/);
    await skein(...DEPLOY, '--resolve-image', 'changed');
    assert.equal(await names('name=blog_'), tasks);
    assert.equal(await server.sh(others), 'video\n');
  });

  await t.test('after a restart of Docker, only Skein serves', async () => {
    await server.sh('systemctl restart docker');
    await assertMoved();
  });

  await t.test(
    '[MOVE8] a later move uses no outdated copy, and on the server it keeps the proxy and the directory',
    async () => {
      await skein('stack', 'rm', 'blog');
      const back = 'cp -a /var/lib/docker/volumes/blog_dir-uploads/_data/. "$1/uploads"';
      await server.sh(back, SERVER_DIRECTORY);
      await compose('up', '-d', '--force-recreate');
      await visitors.served();
      assert.match(
        await failure(...DEPLOY, '--yes'),
        /earlier copy.*skein volume rm blog_dir-uploads/,
      );
      await skein('volume', 'rm', '--yes', 'blog_dir-uploads');
      await onServer('skein deploy --yes');
      await assertMoved();
      assert.notEqual(await names('name=blog_proxy'), '');
    },
  );

  await t.test(
    'a deploy continues beside the services that exist, and "down" leaves them all',
    async () => {
      await skein('service', 'rm', 'blog_proxy');
      await until('the port is free', 60_000, () => server.sh('docker start blog-proxy-1'));
      await until('the node reports the proxy', 60_000, async () =>
        (await onServer('skein stack diff')).includes('stops blog-proxy-1'),
      );
      await onServer('skein deploy --yes --resolve-image changed');
      await assertMoved();
      const tasks = await names('name=blog_');
      await compose('down');
      assert.equal(await names('name=blog_'), tasks);
      await assertMoved();
    },
  );
});

/** The site's file with what Compose cannot take over by itself: a build, a stored variable and an external secret. */
function withExtras(file: string, apiKey: object, dbImage?: string): string {
  const project = JSON.parse(file);
  const { db, web } = project.services;
  db.image = dbImage ?? db.image;
  delete web.image;
  web.build = '.';
  web.environment.PGPASSWORD = '${DB_PASSWORD:?}';
  web.secrets = ['api_key'];
  const secrets = { api_key: apiKey };
  return JSON.stringify({ ...project, secrets, 'x-skein': { variables: 'cluster' } });
}

const withPool = { skip: skip || whyNoDisk('btrfs'), timeout: 1_200_000 };

test('a site changes servers, and returns to Compose', withPool, async (t) => {
  using undo = new Undo();
  const disk = mountBtrfs(undo);
  await using registry = await TestRegistry.start();
  const site = await bootComposeSite(undo, registry);
  const { laptop, server: old, skein, image, digest } = site;
  const server = await site.addServer('two', 'nginx', 'busybox');
  await registry.serveIn(server.namespace.prefix);
  await skein('cluster', 'init', `ssh://root@${server.address}`, ...SETUP);
  const routed = siteFile(image, old.address, server.address);
  await laptop.write('blog/compose.yaml', withExtras(routed, { external: true }));
  await laptop.write('blog/Dockerfile', `FROM ${image}\nENV BUILT_BY=skein\n`);
  await laptop.sh(`cp skein /usr/local/bin/; cd blog; printf key | skein secret create api_key
    echo DB_PASSWORD=example | skein env import -`);
  await using visitors = new Visitors(old.address);
  await visitors.served();

  async function assertIntact(db: string, web: string): Promise<void> {
    await visitors.served();
    const idOf = async (name: string): Promise<string> =>
      (await server.sh('docker ps -qf "name=$1"', name)).trim();
    await assertVisits(server, await idOf(web), [...visitors.acknowledged]);
    const running = await server.sh('docker inspect -f {{.Config.Image}} "$1"', await idOf(db));
    assert.equal(running.trim().split('@')[1], digest);
    const extras = 'echo $BUILT_BY $PGPASSWORD $(cat /run/secrets/api_key)';
    const found = await server.sh('docker exec "$1" sh -c "$2"', await idOf(web), extras);
    assert.equal(found, 'skein example key\n');
  }

  await t.test('the old server joins, hands the project over, and retires', async () => {
    const [, section = ''] = readGuide('compose-project').split('## Change servers');
    const typist = new Typist(section, laptop, 'blog');
    typist.placeholders.set('OLD_SERVER', old.address).set('OLD_NODE', 'one');
    await typist.through('node add', '--package=$HOME/skein --timeout=5m');
    await typist.through('deploy', '--yes');
    await visitors.served();
    await site.compose('down');
    visitors.address = server.address;
    await visitors.served();
    await typist.through('node retire', '--yes');
    assert.deepEqual(typist.remaining, []);
    assert.equal(await old.sh('docker ps -q'), '');
    await assertIntact('blog_db', 'blog_web');
  });

  await t.test('the way back loses no visit, and keeps the images and the old files', async () => {
    await skein('node', 'pool', 'create', 'two', '--directory', disk);
    await skein('volume', 'move', '--pool', 'blog_pgdata');
    await skein('volume', 'move', '--pool', 'blog_dir-uploads');
    await visitors.served();
    // The old server's directory, whose uploads are outdated.
    cpSync(old.pathOf(SERVER_DIRECTORY), server.pathOf(SERVER_DIRECTORY), { recursive: true });
    const outdated = await server.sh(`ls ${SERVER_DIRECTORY}/uploads`);
    await installCompose(server);
    const typist = new Typist(readGuide('back-to-compose'), server, SERVER_DIRECTORY);
    const [dbImage, webImage = ''] = (await typist.through('service inspect')).split('\n');
    typist.placeholders.set('WEB_IMAGE', webImage);
    await typist.through('docker tag');
    const edited = withExtras(siteFile(image), { file: '../blog-secrets/api_key' }, dbImage);
    await server.write(`${SERVER_DIRECTORY}/compose.yaml`, edited);
    // There is no Docker Hub, so the server has this image already.
    assert.equal(typist.remaining.shift(), 'docker pull busybox');
    assert.match(await typist.through('skein volume ls'), /^blog_dir-uploads .* yes$/m);
    t.diagnostic(await typist.through('compose up'));
    await assertIntact('blog-db-1', 'blog-web-1');
    assert.equal(await server.sh(`ls ${SERVER_DIRECTORY}/../blog-uploads.old`), outdated);
    assert.equal(await server.sh(`find ${SERVER_DIRECTORY}/uploads -name '.*'`), '');

    const copies = await typist.through('docker volume ls');
    t.diagnostic(copies);
    assert.doesNotMatch(copies, /blog_(?:pgdata|dir-uploads)$/m);
    assert.deepEqual(typist.remaining, []);
    await assertIntact('blog-db-1', 'blog-web-1');
    await server.sh('systemctl restart docker');
    await assertIntact('blog-db-1', 'blog-web-1');
    assert.equal(await server.sh('docker ps -a --format {{.Names}} | sort | xargs'), `${ALL}\n`);
    assert.equal(await server.sh("systemctl list-units --no-legend --state=running 'skein-*'"), '');
  });
});
