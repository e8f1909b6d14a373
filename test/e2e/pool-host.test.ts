/** A pool on a host with a real systemd, from a laptop. Such a host has no block devices, so its pool is a directory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { whyNoDisk } from '../../src/workers/volumes/testing/fake-engine.ts';
import { mountBtrfs } from '../support/btrfs-disk.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const POOL = '/var/lib/docker/skein-pool';

const IMAGE = 'redis:8-alpine';

const STACK = `services:
  db:
    image: ${IMAGE}
    entrypoint: [sh, -c, 'echo rows >/data/file; exec sleep 9999']
    user: root
    stop_signal: SIGKILL
    volumes: ['data:/data']
volumes:
  data:
    x-skein: { copies: { count: 1, every: 1h } }
`;

const options = { skip: whyNoLaptop() ?? whyNoDisk('btrfs'), timeout: 900_000 };

test(
  '[POOL14] [POOL10] systemd mounts a pool before Docker, also after the host is retired',
  options,
  async () => {
    using undo = new Undo();
    const disk = mountBtrfs(undo);
    const { laptop, addServer, skein } = await bootLaptop(undo, new LabNetwork(undo), {
      stack: 'shop',
      images: [],
    });
    const [one, two] = await Promise.all([addServer('one', 'redis'), addServer('two', 'redis')]);
    await skein('cluster', 'init', ...SETUP, `ssh://root@${one.address}`);
    await skein('node', 'add', ...SETUP, `ssh://root@${two.address}`);
    assert.match(
      await skein('node', 'pool', 'create', 'two', '--directory', disk),
      /pool of 1 GiB/,
    );
    await laptop.write('compose.yaml', STACK);
    await skein('node', 'update', '--availability=pause', 'one');
    await skein('stack', 'deploy', '--resolve-image=never', '-c', 'compose.yaml', 'shop');
    await skein('node', 'update', '--availability=active', 'one');
    await until(
      'the task has written',
      60_000,
      async () => (await two.try('test', '-s', `${POOL}/volumes/shop_data/_data/file`)).code === 0,
    );

    assert.match(
      await skein('node', 'retire', '--yes', 'two'),
      /The volume pool on \S+ stays on the host/,
    );
    await two.sh(
      `systemctl stop docker; umount --quiet ${POOL} || true; test ! -e ${POOL}/volumes`,
    );
    // systemd does this at boot, except in a container.
    await two.sh('mount --make-rshared /; systemctl start docker');
    const kept = (await two.sh('docker volume ls -q -f name=shop_data.skein-')).trim().split('\n');
    const read = `docker run --rm --user=root --entrypoint=cat -v "$1:/data" ${IMAGE} /data/file`;
    assert.equal(await two.sh(read, kept[0] ?? ''), 'rows\n');
    assert.match(await two.sh(`ls ${POOL}/volumes`), /^shop_data\.skein-/);
  },
);
