/** Volumes enter and leave the pool of a single worker with Docker. Each test continues from the one before. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { VolumeOperationStep } from '../../src/shared/wire/gen/volume_records.ts';
import { whyNoDisk } from '../../src/workers/volumes/testing/fake-engine.ts';
import type { Daemon } from '../support/daemon.ts';
import type { DockerEngine } from '../support/dockerd.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { longTest } from '../support/long.ts';
import { until } from '../support/until.ts';
import type { UseLab, WorkerLab } from '../support/worker-lab.ts';

const VOLUMES = ['bank_data', 'bank_wal'];
/** Each line goes to both volumes, and then to a directory that does not move. */
const WRITER = `trap exit TERM; while :; do line=$$(cat /proc/sys/kernel/random/uuid)
  for to in data wal witness; do echo $$line >>/$$to/lines; done; usleep 50000; done`;

let lab: WorkerLab;
let engine: DockerEngine;
let worker: Daemon;

const skein = (...args: readonly string[]): Promise<string> => lab.succeed(...args);

async function record() {
  const { volumes } = await lab.swarm.client.volumes.ListNamedVolumes({});
  return volumes.find(({ name }) => name === 'bank_data')?.record ?? assert.fail('no record');
}

const witnessed = (): string => readFileSync(join(lab.folder('witness'), 'lines'), 'utf8');

const inPool = (): Promise<string> =>
  skein('volume', 'ls', '--filter=name=bank_', '--format={{.InPool}}');

const writer = (): Promise<string> => engine.docker('ps', '-q', '--filter=volume=bank_data');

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

export function describePoolMoves(useLab: UseLab): void {
  describe('moves within a node', { skip: whyNoDisk('btrfs') }, () => {
    useLab(async (given) => {
      lab = given;
      ({ engine, daemon: worker } = lab.worker());
      const db = {
        image: 'busybox',
        command: ['sh', '-c', WRITER],
        restart: 'always',
        deploy: { update_config: { monitor: '1s' } },
        volumes: ['data:/data', 'wal:/wal', `${lab.folder('witness')}:/witness`],
      };
      const file = join(lab.folder('bank'), 'compose.json');
      writeFileSync(file, JSON.stringify({ services: { db }, volumes: { data: {}, wal: {} } }));
      await skein('stack', 'deploy', '--resolve-image=never', '-c', file, 'bank');
    });

    test('[VMOV53] [VND40] without a pool, or with another container on the volume, the task keeps running', async () => {
      const id = await writer();
      const move = () => lab.skein('volume', 'move', '--pool', 'bank_data');
      assert.match((await move()).stderr, /node a has no pool/);
      await lab.addPool('a');
      await engine.docker('create', '--name=old', '--volume=bank_wal:/wal', 'busybox', 'true');
      assert.match(
        (await move()).stderr.replaceAll(/\s+/g, ' '),
        /container old refers to volume bank_wal/,
      );
      await engine.docker('rm', 'old');
      assert.equal(await writer(), id);
    });

    test('[VMOV30] both volumes of the task enter the pool', async () => {
      await skein('volume', 'move', '--pool', 'bank_data');
      await assertIntact(true);
      assert.equal(await inPool(), 'true\ntrue\n');
    });

    longTest('[VMOV30] both volumes of the task leave the pool', async () => {
      await skein('volume', 'move', '--no-pool', 'bank_data');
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
            await skein('volume', 'move', '-d', isPooled ? '--no-pool' : '--pool', 'bank_data');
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
        await skein('volume', 'move', '--pool', 'bank_data');
        await skein('volume', 'move', '--no-pool', 'bank_data');
        for (const isPooled of [true, false]) {
          const lines = witnessed();
          const directory = (await record()).setAside.at(-1)?.directory ?? '';
          const old = `bank_data.skein-${directory}`;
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
          assert.equal(await inPool(), `${isPooled}\n${isPooled}\n`);
          assert.ok(!found.startsWith(lines.trim()), 'the later lines are gone');
        }
        await skein('volume', 'confirm', 'bank_data');
      },
    );
  });
}
