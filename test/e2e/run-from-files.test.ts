/** `skein run` for services that are not deployed, or not as the files have them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import { Undo } from '../support/undo.ts';

const fileOf = (word: string): string => `
name: app
services:
  cache: { image: redis:8-alpine, volumes: ["rows:/data"] }
  web:
    build: { context: web }
    image: localhost:1/app_web
    command: sleep 999
    stop_signal: SIGKILL
    environment: { WORD: ${word} }
    secrets: [key]
    volumes: ["uploads:/uploads"]
    depends_on: [cache]
  backup: { image: redis:8-alpine, stop_signal: SIGKILL, entrypoint: sleep 999, volumes: ["uploads:/a:ro", "rows:/b:ro"] }
  tools: { image: redis:8-alpine, profiles: [tools], entrypoint: redis-cli -h cache }
secrets: { key: { content: "key of ${word}" } }
volumes: { uploads: {}, rows: {} }
`;
const REPORT = ['--', 'sh', '-c', 'echo "$WORD, $(cat /run/secrets/key), $(cat /uploads/a)"'];

test('[RUN6] a run takes its service from the files', { skip: whyNoLaptop() }, async (t) => {
  using undo = new Undo();
  const { laptop, addServer, skein, describe } = await bootLaptop(undo, new LabNetwork(undo), {
    stack: 'app',
    images: ['redis'],
  });
  const servers = await Promise.all(['h1', 'h2'].map((name) => addServer(name, 'redis')));
  for (const [index, { address }] of servers.entries()) {
    const command = index === 0 ? ['cluster', 'init'] : ['node', 'add'];
    await skein(...command, `ssh://root@${address}`, ...SETUP);
  }
  await laptop.sh('mkdir web; printf "FROM redis:8-alpine\\nENTRYPOINT []\\n" >web/Dockerfile');
  await laptop.write('compose.yaml', fileOf('one'));
  async function run(...words: readonly string[]) {
    // There is no registry.
    const offline = ['env', 'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1'] as const;
    const result = await laptop.try(...offline, './skein', ...words);
    if (result.code !== 0) assert.fail(result.stderr + (await describe()));
    return result;
  }

  await t.test(
    'a run works before the first deploy, which then finds what the run wrote',
    async () => {
      const first = await run('run', '--rm', '--entrypoint=sh -c', 'web', 'echo photo >/uploads/a');
      assert.match(first.stderr, /deploying app_cache first/);
      assert.doesNotMatch(await skein('service', 'ls'), /app_web /);
      await run('stack', 'deploy', '--timeout=3m');
      assert.equal((await run('run', 'web', ...REPORT)).stdout, 'one, key of one, photo\n');
    },
  );

  await t.test('a run works for a service of an inactive profile', async () => {
    assert.equal((await run('run', 'tools', 'ping')).stdout, 'PONG\n');
  });

  await t.test(
    "a run with --build uses the files' settings, while the deployed service keeps its own",
    async () => {
      await laptop.write('compose.yaml', fileOf('two'));
      const { stdout, stderr } = await run('run', '--build', 'web', ...REPORT);
      assert.equal(stdout, 'two, key of two, photo\n');
      assert.match(stderr, /the files differ from the deployed service: env: change WORD/);
      assert.equal((await run('exec', 'web', ...REPORT)).stdout, 'one, key of one, photo\n');
    },
  );

  await t.test(
    'a run uses the deployed variables and secrets if this machine lacks a variable',
    async () => {
      await laptop.write('compose.yaml', fileOf('"$UNSET"').replace(/"key of .*"/, 'other'));
      const { stdout, stderr } = await run('run', '--build', 'web', ...REPORT);
      assert.equal(stdout, 'one, key of one, photo\n');
      assert.match(stderr, /deployed variables and secrets, because this machine lacks UNSET/);
    },
  );
});
