/** The anonymous volumes of a Compose service on real engines. Each test continues from the one before. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import type { DockerEngine } from '../support/dockerd.ts';
import { longTest } from '../support/long.ts';
import { until } from '../support/until.ts';
import type { UseLab, Worker, WorkerLab, WorkerOptions } from '../support/worker-lab.ts';

const LIMIT_MS = 180_000;

/** Like Redis, it writes to /dump only when it stops. */
const PROGRAM = 'trap "test -e /save && echo saved >/dump/file; exit" TERM; sleep 9999 & wait';

let lab: WorkerLab;
let hosts: readonly Worker[];

const skein = (...args: readonly string[]): Promise<string> => lab.succeed(...args);

async function buildImage(engine: DockerEngine, version: number): Promise<void> {
  const fill = `for dir in /static /app/node_modules; do mkdir -p $dir; echo ${version} >$dir/file; done`;
  await engine.docker('run', `--name=v${version}`, '--network=none', 'busybox', 'sh', '-c', fill);
  await engine.docker(
    'commit',
    '--change=VOLUME /data /dump /static',
    `v${version}`,
    `images.invalid/blog:${version}`,
  );
}

/** Each worker takes a SIGTERM for a shutdown of its host. */
function twoHosts(own: WorkerLab): WorkerOptions {
  const bin = own.folder('bin');
  writeFileSync(join(bin, 'systemctl'), '#!/bin/sh\necho stopping\n', { mode: 0o755 });
  const boot = `mount -t tmpfs none /run && mkdir -p /run/systemd/system && PATH=${bin}:$PATH exec "$@"`;
  return { names: ['a', 'b'], prefix: ['unshare', '--mount', 'sh', '-c', boot, 'sh'] };
}

function deploy(version: number): Promise<string> {
  const blog = {
    image: `images.invalid/blog:${version}`,
    pull_policy: 'never',
    command: ['sh', '-c', PROGRAM],
    restart: 'always',
    volumes: ['/declared', '/app/node_modules'],
    deploy: { placement: { constraints: ['node.role==worker'] }, update_config: { monitor: '1s' } },
  };
  const path = join(lab.folder('site'), 'compose.yaml');
  writeFileSync(path, JSON.stringify({ services: { blog } }));
  return skein('stack', 'deploy', '-c', path, 'site');
}

const running = (among = hosts): Promise<{ host: Worker; id: string }> =>
  until('the service runs', LIMIT_MS, async () => {
    for (const host of among) {
      const id = (await host.engine.docker('ps', '-q', '--filter=name=site_blog')).trim();
      if (id !== '') return { host, id };
    }
    return false;
  });

async function inside(script: string, among = hosts): Promise<string> {
  const { host, id } = await running(among);
  return (await host.engine.inside(id, 'sh', '-c', script)).trim();
}

const others = (host: Worker): readonly Worker[] => hosts.filter((each) => each !== host);

async function assertData(among = hosts): Promise<void> {
  assert.equal(
    await inside('cat /data/file /declared/file /dump/file', among),
    'photo\nrow\nsaved',
  );
}

async function powerOn({ name, engine, daemon }: Worker): Promise<void> {
  await engine.restart();
  daemon.start();
  await lab.swarm.readyNode(name, LIMIT_MS);
}

export function describeAnonymousVolumes(useLab: UseLab): void {
  describe('anonymous volumes', { concurrency: 1 }, () => {
    useLab(async (given) => {
      lab = given;
      hosts = lab.workers;
      for (const { engine } of hosts)
        for (const version of [1, 2]) await buildImage(engine, version);
      await deploy(1);
    }, twoHosts);

    test('[ANON6] [ANON7] an update keeps what was written, and the rest follows the image', async () => {
      await inside(
        'echo photo >/data/file; echo row >/declared/file; touch /save /app/node_modules/cache',
      );
      assert.doesNotMatch(await deploy(2), /keeps \/(data|declared|dump|static)/);
      await assertData();
      assert.equal(await inside('cat /static/file /app/node_modules/file'), '2\n2');
    });

    longTest('[ANON6] a rollback keeps the data', async () => {
      await skein('stack', 'rollback', '--yes', 'site');
      await assertData();
      assert.equal(await inside('cat /static/file'), '1');
    });

    longTest('[ANON6] the data outlives all containers of a service', async () => {
      const { engine } = (await running()).host;
      await skein('service', 'scale', 'site_blog=0');
      await until(
        'the containers are gone',
        LIMIT_MS,
        async () => (await engine.docker('ps', '-aq', '--filter=name=site_blog')).trim() === '',
      );
      await skein('service', 'scale', 'site_blog=1');
      await assertData();
    });

    longTest('[ANON9] the task waits for a reboot', async () => {
      const { host } = await running();
      await host.daemon.stop();
      await host.engine.stop();
      await until('the task waits', LIMIT_MS, async () =>
        /waiting for volume.*host was shut down/.test(
          await skein('service', 'ps', '--no-trunc', 'site_blog'),
        ),
      );
      await powerOn(host);
      await assertData([host]);
    });

    longTest('[ANON6] a drain moves the data', async () => {
      const { host } = await running();
      await skein('node', 'drain', host.name);
      await assertData(others(host));
      await skein('node', 'update', '--availability=active', host.name);
    });

    longTest(
      '[ANON9] the command of a waiting task starts it empty, and adopt returns to the data',
      async () => {
        const { host } = await running();
        await host.daemon.kill();
        await host.engine.stop();
        // The task names one volume at a time.
        const names = new Set<string>();
        await until('the three volumes are reset', LIMIT_MS, async () => {
          const tasks = await skein('service', 'ps', '--no-trunc', 'site_blog');
          for (const [, name = ''] of tasks.matchAll(/skein volume reset (\w+)/g)) {
            if (!names.has(name)) await skein('volume', 'reset', '--yes', name);
            names.add(name);
          }
          return names.size === 3;
        });
        assert.equal(await inside('ls /data', others(host)), '');
        await powerOn(host);
        for (const name of names) await skein('volume', 'adopt', '--yes', name, host.name);
        await assertData([host]);
      },
    );
  });
}
