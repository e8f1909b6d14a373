/** SSH keys that may only deploy: one for a stack, and one for a pattern of previews. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import type { TestContext } from 'node:test';
import { BUILDX_DIRECTORY } from '../docker-clients/clients.ts';
import { WAIT_MS } from '../support/hosts.ts';
import type { Project } from '../support/laptop-project.ts';
import { RUNS_LONG } from '../support/long.ts';
import { until } from '../support/until.ts';

const CI_STACK = `volumes: { data: {} }
services:
  web:
    build:
      dockerfile_inline: "FROM busybox\\nCOPY --from=lib /word /"
      additional_contexts: [lib=service:lib]
    command: [sh, -c, 'echo started; exec httpd -f']
    stop_grace_period: 0s
    volumes: [data:/data]
    deploy: { update_config: { monitor: 1s } }
    x-skein: { routes: [{ host: ci.test, port: 80 }] }
  lib:
    build: { dockerfile_inline: "FROM scratch\\nCOPY word /" }
    deploy: { replicas: 0 }
`;

const PREVIEW_STACK = `x-skein: { stacks: { app: {}, app-pr-*: {} } }
volumes: { data: {} }
services:
  web:
    build: { dockerfile_inline: "FROM busybox" }
    command: [httpd, -f]
    stop_grace_period: 0s
    volumes: [data:/data]
    deploy: { update_config: { monitor: 1s } }
    x-skein: { routes: [{ host: "\${COMPOSE_PROJECT_NAME}.preview.test", port: 80 }] }
`;

export async function deployWithKeys(
  t: TestContext,
  { laptop, server, skein }: Project,
): Promise<void> {
  const trySkein = (...words: readonly string[]) => laptop.try('./skein', ...words);

  const needsBuildx = { skip: !existsSync(BUILDX_DIRECTORY) && 'needs docker-buildx' };
  await t.test(
    "[TOK24] a deployer's key deploys its stack with BuildKit, and has no shell",
    needsBuildx,
    async (subtest) => {
      for (const host of [laptop, server])
        await host.sh('mkdir -p .docker; ln -s "$1" .docker/cli-plugins', BUILDX_DIRECTORY);
      await laptop.sh('ssh-keygen -q -t ed25519 -N "" -f ci');
      await laptop.write(
        '.ssh/config',
        `Host ci\nHostName ${server.address}\nUser admin\nIdentityFile ~/ci\n`,
      );
      await laptop.write('api/compose.yaml', CI_STACK);
      await laptop.write('api/word', 'first\n');
      const create = `token create ci --role=deployer --stack=api --ssh-key=ci.pub --hosts=ci.test --socket=ssh://admin@${server.address}`;
      assert.match(await skein(...create.split(' ')), /Installed the key on/);
      const asCi = '--socket=ssh://ci';
      const deploy = ['stack', 'deploy', asCi, '-c', 'api/compose.yaml', '--timeout=5m', 'api'];
      const output = await skein(...deploy, '--verbose');
      assert.doesNotMatch(output, /cannot|token ci/);
      assert.match(output, /exporting to image[^]*https:\/\/ci\.test/);
      await until('the line is collected', WAIT_MS, async () =>
        (await skein('logs', asCi, 'api_web')).includes('started'),
      );
      assert.match(await skein('run', asCi, '-T', 'api_web', '--', 'cat', '/word'), /^first$/m);

      if (RUNS_LONG)
        await subtest.test('[BAK74] a deployer backs up its stack', async () => {
          await laptop.write('passphrase', 'for this test only\n');
          await skein(
            'backup',
            'target',
            'create',
            'vault',
            '/root/vault',
            '--passphrase-file=passphrase',
          );
          await skein('volume', 'update', '--backup-to=vault', 'api_data');
          await skein('backup', 'create', asCi, 'api');
          assert.match(await skein('backup', 'ls', '--format=json', 'api'), /"byDeployer":true/);
          await skein('volume', 'update', '--no-backup', 'api_data');
        });

      await laptop.write('api/compose.yaml', `${CI_STACK}    privileged: true\n`);
      assert.match(
        (await trySkein(...deploy, '--dry-run')).stderr,
        /service api_lib: .*may not add.* privileged/,
      );
      assert.doesNotMatch(await laptop.sh('ssh ci id </dev/null'), /uid=/);
      await skein('token', 'rm', 'ci');
      assert.match((await trySkein('service', 'ls', asCi)).stderr, /token ci has been removed/);
      const events = await skein('events', '--since=1h');
      assert.match(events, /token create +ci .*by root@laptop \(SSH as admin\)/);
      assert.match(events, /service create +api_web .*by token ci/);
    },
  );

  await t.test("a pattern's key deploys a preview, and removes it with its data", async () => {
    await laptop.sh('ssh-keygen -q -t ed25519 -N "" -f pr');
    await laptop.write(
      '.ssh/config',
      `Host pr\nHostName ${server.address}\nUser root\nIdentityFile ~/pr\n`,
    );
    await laptop.write('preview/compose.yaml', PREVIEW_STACK);
    const create =
      'token create pr --role=deployer --stack=app-pr-* --ssh-key=pr.pub --hosts=*.preview.test';
    await skein(...create.split(' '));
    const withKey = (line: string) => skein(...line.split(' '), '--socket=ssh://pr');
    assert.match(
      await withKey('deploy -c preview/compose.yaml app-pr-1'),
      /^https:\/\/app-pr-1\.preview\.test$/m,
    );
    assert.match(await withKey('stack ls'), /^app-pr-1 +https:/m);
    await withKey('stack rm --volumes --yes app-pr-1');
    for (const kind of ['stack', 'volume', 'image'])
      assert.doesNotMatch(await skein(kind, 'ls'), /app-pr-1/);
  });

  if (RUNS_LONG)
    await t.test("BuildKit builds through Skein's Docker socket", needsBuildx, async () => {
      await server.write('image/Dockerfile', 'FROM scratch\nCOPY Dockerfile /\n');
      const build =
        'DOCKER_BUILDKIT=1 DOCKER_HOST=unix://$(ls /run/skein/*docker.sock) docker build -q image';
      assert.match(await server.sh(build), /^sha256:/);
    });
}
