/** A site moves from Docker Compose to Skein on its own server, under load, after several attempts that fail. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasCompose, NO_COMPOSE } from '../compose/docker-compose.ts';
import {
  assertVisits,
  bootComposeSite,
  SERVER_DIRECTORY,
  siteFile,
  Visitors,
} from '../support/compose-site.ts';
import { whyNoLaptop } from '../support/laptop.ts';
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

const skip = whyNoLaptop() ?? (!hasCompose() && NO_COMPOSE);

test('a site moves from Compose to Skein', { skip, timeout: 1_200_000 }, async (t) => {
  using undo = new Undo();
  await using registry = await TestRegistry.start();
  const site = await bootComposeSite(undo, registry);
  const { laptop, server, skein, compose, image, digest } = site;
  await server.sh(`head -c 100M /dev/urandom >${SERVER_DIRECTORY}/uploads/video
    fallocate -l 1G /var/lib/docker/volumes/blog_pgdata/_data/ballast`);
  await laptop.write('blog/uploads/video', 'of a run on the laptop\n');
  await laptop.write('blog/uploads/local', '');

  await laptop.write('blog/compose.yaml', siteFile(image, 'route', server.address));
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
    const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
    t.diagnostic(`the gap was ${seconds(gapMs)}; of "down" and "up", ${seconds(composeGapMs)}`);
    await assertMoved();
    const others = 'cd /var/lib/docker/volumes/blog_dir-uploads/_data; ls -A | grep -v visit-';
    assert.equal(await server.sh(others), 'video\n');
    await server.sh(
      'cmp "$1/uploads/video" /var/lib/docker/volumes/blog_dir-uploads/_data/video',
      SERVER_DIRECTORY,
    );
    // The laptop's file of that name replaces the server's only with consent.
    assert.match(await failure(...DEPLOY), /nothing was changed[^]*video/);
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
