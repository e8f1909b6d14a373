/** A project's directories and large files, from a laptop to containers on its servers. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { RUNS_LONG } from '../support/long.ts';
import type { Project } from '../support/laptop-project.ts';
import { until } from '../support/until.ts';

const FILE = `
name: app
x-idle: &idle { image: redis:8-alpine, stop_grace_period: 0s, entrypoint: sleep 999, deploy: { update_config: { monitor: 1s } } }
services:
  web: { <<: *idle, user: redis, volumes: ["./conf:/conf", "./state:/state", "./plugins:/usr/local/share"] }
  reader: { <<: *idle, volumes: ["./conf:/conf:ro", "./conf/uploads:/uploads"] }
  site: { <<: *idle, volumes: ["./site:/site:ro", "/site/cache", "./large.bin:/large.bin:ro", "./conf/key:/site/key:ro"], user: redis }
`;
const FILL = `mkdir -p conf/old site plugins; echo 1 | tee conf/a conf/b conf/old/c conf/key; chmod 600 conf/key
  for n in $(seq 300); do echo $n >site/$n; done; head -c 1500000 /dev/urandom >large.bin`;

export async function sendDirectories(
  t: TestContext,
  { laptop, skein, addNode }: Project,
): Promise<void> {
  if (RUNS_LONG) await addNode('h2');
  await laptop.sh(FILL);
  await laptop.write('compose.yaml', FILE);
  async function deploy(...flags: readonly string[]): Promise<string> {
    const words = ['./skein', 'stack', 'deploy', '--timeout=3m', ...flags];
    const result = await laptop.try('env', 'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1', ...words);
    assert.equal(result.code, 0, result.stderr);
    return result.stdout + result.stderr;
  }
  async function inside(service: string, script: string): Promise<string> {
    const result = await laptop.try('./skein', 'exec', service, '--', 'sh', '-ec', script);
    assert.equal(result.code, 0, result.stderr);
    return result.stdout.trim().replaceAll('\n', ' ');
  }

  await t.test(
    "[SENT1] [SENT5] a container's named user can read and write the sent directories",
    async () => {
      await deploy();
      const writes = 'echo mine | tee /conf/a /conf/b /state/row /conf/uploads/photo >/dev/null';
      assert.equal(await inside('web', `${writes}; cat /conf/key; ls -A /usr/local/share`), '1');
      assert.equal(await inside('reader', 'cat /conf/a /uploads/photo'), 'mine mine');
      const sum = (await laptop.sh('md5sum <large.bin')).trim();
      const script =
        'ls -A /site | wc -l; md5sum </large.bin; test ! -e /.skein-archive; ! touch /site/x';
      assert.equal(await inside('site', script), `302 ${sum}`);
      assert.match(await deploy(), /nothing to change|up to date/);
    },
  );

  if (!RUNS_LONG) return;

  const isOnFirst = (await skein('service', 'ps', 'web')).includes(' h1 ');
  await skein('volume', 'move', 'app_dir-conf', isOnFirst ? 'h2' : 'h1');

  await t.test('[SENT2] [SENT3] [SENT35] a deploy merges and names the conflict', async () => {
    await laptop.sh('echo 2 | tee conf/a plugins/p; rm -r conf/old');
    await assert.rejects(deploy(), /has written: a\.[^]*--yes/);
    assert.equal(await inside('reader', 'cat /conf/a'), 'mine');
    const output = await deploy('--yes');
    assert.match(output, /\.\/conf replaces files that a container has written: a\./);
    assert.match(output, /kept as "\/conf\/\.skein-sent\/kept\/[^/]+\/a"\./);
    const script = 'cd /conf; cat a b /usr/local/share/p /state/row; ls';
    assert.equal(await inside('web', script), '2 mine 2 mine a b key uploads');
    const hidden = 'find /conf -path "*/.skein-sent/*"';
    assert.deepEqual([await inside('web', hidden), await inside('reader', hidden)], ['', '']);
    const kept = './skein cp reader:/conf/.skein-sent/kept kept >&2; cat kept/*/a';
    assert.equal((await laptop.sh(kept)).trim(), 'mine');
    await until('the problem is listed', 60_000, async () =>
      /files-replaced[^]*skein cp app_\w+:\/conf\/\.skein-sent\/kept \./.test(
        (await laptop.try('./skein', 'problems')).stdout,
      ),
    );
  });

  await t.test('[SENT4] a rollback brings the earlier files back', async () => {
    await skein('stack', 'rollback', 'app');
    assert.equal(await inside('reader', 'cat /conf/a /conf/b /conf/old/c'), 'mine mine 1');
    assert.equal(await inside('web', 'ls -A /usr/local/share; test ! -e /conf/.skein-sent'), '');
  });

  await t.test('[SENT6] a failed migration leaves the services their files', async () => {
    const migrate = `  migrate: { <<: *idle, entrypoint: "sh -c 'cp /conf/a /conf/seen; exit 1'", restart: "no", volumes: ["./conf:/conf"] }\n`;
    const awaits = '*idle, depends_on: { migrate: { condition: service_completed_successfully } },';
    await laptop.write('compose.yaml', FILE.replaceAll('*idle,', awaits) + migrate);
    await laptop.sh('echo 3 >conf/a');
    await assert.rejects(deploy('--yes'), /job app_migrate has failed/);
    assert.equal(await inside('reader', 'cat /conf/a /conf/seen'), 'mine 3');
  });

  await t.test('[SENT35] a run deletes the kept files', async () => {
    await laptop.write('compose.yaml', FILE);
    await deploy('--yes');
    const kept = '/conf/.skein-sent/kept';
    await skein('run', '--write-volumes', '--entrypoint', 'rm', 'web', '--', '-r', kept);
    await assert.rejects(skein('cp', `web:${kept}`, 'gone'), /no such file/);
  });

  await t.test(
    "[REM26] with the mounts that the danger names, a build follows and the data stays production's",
    async () => {
      const mount = (...mounts: readonly string[]) =>
        laptop.write(
          'compose.yaml',
          `${FILE}  shop: { <<: *idle, volumes: ["./shop:/shop", ${mounts.join()}] }\nvolumes: { data-shop.data: , dir-logs: }`,
        );
      const files = 'shop/data/a logs/a dist/a';
      await laptop.sh(
        `git init -q; printf '%s\\n' data logs dist >.gitignore; mkdir -p shop/data logs dist; echo 1 | tee ${files}`,
      );
      await mount('"./logs:/logs"', '"./dist:/dist"');
      await deploy();
      await inside('shop', `cd /; echo real | tee ${files}`);
      await laptop.sh(`echo 2 | tee ${files}`);
      const refusal = await deploy().then(() => assert.fail(), String);
      const added = new Set(refusal.match(/"(?:data-shop\.data|dir-logs):\/.*?"/g));
      assert.equal(added.size, 2, refusal);
      await mount(...added, '"./dist:/dist:ro"');
      await assert.rejects(deploy(), /\.\/dist replaces files that a container has written: a\./);
      await skein('cp', 'shop:/shop/data', 'saved');
      await deploy('--yes');
      await skein('cp', 'saved/.', 'shop:/shop/data');
      await laptop.sh(`echo 3 | tee ${files}`);
      await deploy();
      assert.equal(await inside('shop', `cd /; cat ${files}`), 'real real 3');
    },
  );
}
