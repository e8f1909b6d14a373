/** Volumes enter and leave the pool of a single worker with Docker. Each test continues from the one before. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { VolumeOperationStep } from '../../src/shared/wire/gen/volume_records.ts';
import { whyNoDisk } from '../../src/workers/volumes/testing/fake-engine.ts';
import type { Daemon } from '../support/daemon.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { Lab } from '../support/lab.ts';
import { longTest } from '../support/long.ts';
import { until } from '../support/until.ts';

const VOLUMES = ['shop_data', 'shop_wal'];
/** Each line goes to both volumes, and then to a directory that does not move. */
const WRITER = `trap exit TERM; while :; do line=$$(cat /proc/sys/kernel/random/uuid)
  for to in data wal witness; do echo $$line >>/$$to/lines; done; usleep 50000; done`;

let lab: Lab;
let engine: DockerEngine;
let worker: Daemon;

async function skein(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.skein(...args);
  assert.equal(code, 0, `skein ${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

async function record() {
  const { volumes } = await lab.swarm.client.volumes.ListNamedVolumes({});
  return volumes.find(({ name }) => name === 'shop_data')?.record ?? assert.fail('no record');
}

const witnessed = (): string => readFileSync(join(lab.folder('witness'), 'lines'), 'utf8');

const writer = (): Promise<string> => engine.docker('ps', '-q', '--filter=volume=shop_data');

/** The task writes, on that side, and its volumes have every line that it has ever written. */
async function assertIntact(isPooled: boolean): Promise<void> {
  const { length } = witnessed();
  await until('the task writes', WAIT_MS, () => witnessed().length > length);
  const lines = witnessed();
  for (const name of VOLUMES) {
    const options = await engine.docker('volume', 'inspect', '-f', '{{.Options}}', name);
    assert.equal(options.includes('skein-pool'), isPooled, name);
    const found = await engine.inside(await writer(), 'cat', `/${name.slice(5)}/lines`);
    assert.ok(found.startsWith(lines.trim()), `${name} lacks lines`);
  }
}

describe('moves within a node', { skip: whyNoEngine() ?? whyNoDisk('btrfs') }, () => {
  before(async () => {
    lab = new Lab();
    await lab.startManager();
    const started = await lab.startEngine('a');
    ({ engine } = started);
    const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
    worker = await lab.startWorkerIn(started.namespace.prefix, 'a', ...flags);
    await lab.swarm.readyNode('a', WAIT_MS);
    const db = {
      image: 'busybox',
      command: ['sh', '-c', WRITER],
      restart: 'always',
      volumes: ['data:/data', 'wal:/wal', `${lab.folder('witness')}:/witness`],
    };
    const file = join(lab.folder('files'), 'compose.json');
    writeFileSync(file, JSON.stringify({ services: { db }, volumes: { data: {}, wal: {} } }));
    await skein('stack', 'deploy', '--resolve-image=never', '-c', file, 'shop');
  });
  after(() => lab[Symbol.dispose]());

  test('[VMOV53] [VND40] without a pool, or with another container on the volume, the task keeps running', async () => {
    const id = await writer();
    const move = () => lab.skein('volume', 'move', '--pool', 'shop_data');
    assert.match((await move()).stderr, /node a has no pool/);
    await lab.addPool('a');
    await engine.docker('create', '--name=old', '--volume=shop_wal:/wal', 'busybox', 'true');
    assert.match(
      (await move()).stderr.replaceAll(/\s+/g, ' '),
      /container old refers to volume shop_wal/,
    );
    await engine.docker('rm', 'old');
    assert.equal(await writer(), id);
  });

  test('[VMOV30] both volumes of the task enter the pool, and leave it', async () => {
    await skein('volume', 'move', '--pool', 'shop_data');
    await assertIntact(true);
    assert.equal(await skein('volume', 'ls', '--format={{.InPool}}'), 'true\ntrue\n');
    await skein('volume', 'move', '--no-pool', 'shop_data');
    await assertIntact(false);
  });

  longTest(
    '[VMOV1] [VMOV30] a move continues after its node or its leader is killed in any step',
    async () => {
      const { COPYING, STOPPING, FINAL, SWAPPING } = VolumeOperationStep;
      const kills = [
        async () => {
          await worker.kill();
          worker.start();
        },
        async () => {
          await lab.endManager('SIGKILL');
          await lab.startManager();
        },
      ];
      const { services } = await lab.swarm.client.control.ListServices({});
      const service = services[0] ?? assert.fail('no service');
      let isPooled = false;
      for (const step of [COPYING, STOPPING, FINAL, SWAPPING]) {
        for (const kill of step % 2 ? kills : kills.toReversed()) {
          const { epoch } = await record();
          await skein('volume', 'move', '-d', isPooled ? '--no-pool' : '--pool', 'shop_data');
          // A step can be shorter than the interval of `until`.
          while (((await record()).operation?.step ?? SWAPPING) < step);
          await kill();
          const ended = await until('the move has ended', WAIT_MS, async () => {
            const now = await record();
            return now.operation === undefined && now.trial === undefined && now;
          });
          // A restart that takes long fails the move.
          const hasMoved = ended.outcome?.error !== 'node a is down';
          assert.deepEqual(
            [ended.outcome?.error === '', ended.epoch],
            [hasMoved, epoch + Number(hasMoved)],
            ended.outcome?.error ?? 'no outcome',
          );
          if (hasMoved) isPooled = !isPooled;
          await lab.swarm.readyNode('a', WAIT_MS);
          // After a failed move, the old task may still write until its node has carried out the stop.
          await lab.swarm.running(service, 1, WAIT_MS);
          await assertIntact(isPooled);
        }
      }
    },
  );

  longTest(
    '[VMOV13] a revert returns to the data in the pool, and then to the data outside it',
    async () => {
      await skein('volume', 'move', '--pool', 'shop_data');
      await skein('volume', 'move', '--no-pool', 'shop_data');
      for (const isPooled of [true, false]) {
        const lines = witnessed();
        const directory = (await record()).setAside.at(-1)?.directory ?? '';
        const old = `shop_data.skein-${directory}`;
        const expected = await engine.docker(
          'run',
          '--rm',
          `--volume=${old}:/old`,
          'busybox',
          'cat',
          '/old/lines',
        );
        await skein('volume', 'revert', '--yes', old);
        const found = await engine.inside(await writer(), 'cat', '/data/lines');
        assert.ok(found.startsWith(expected));
        assert.equal(
          await skein('volume', 'ls', '--format={{.InPool}}'),
          `${isPooled}\n${isPooled}\n`,
        );
        assert.ok(!found.startsWith(lines.trim()), 'the later lines are gone');
      }
      await skein('volume', 'confirm', 'shop_data');
    },
  );
});
