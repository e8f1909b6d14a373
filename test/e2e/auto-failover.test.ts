/** A stack's volumes stay when Skein's daemon dies on their host, and fail over once nothing confirms their writer. ordinary-failover.test.ts has further faults. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { whyNoEngine } from '../support/dockerd.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { Lab } from '../support/lab.ts';
import { until } from '../support/until.ts';
import { hostDate } from '../../src/shared/model/host-time.ts';

const STACK = `x-skein:
  copies: { count: 1, every: 10s, failover: auto, after: 30s }
services:
  db:
    image: busybox
    pull_policy: never
    command: [sleep, '9999']
    restart: always
    stop_signal: SIGKILL
    volumes: ['data:/data', 'files:/files']
    deploy: { update_config: { monitor: 1s } }
volumes: { data: {}, files: {} }
`;

async function skein(lab: Lab, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.skein(...args);
  assert.equal(code, 0, `skein ${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

async function startHost(lab: Lab, name: string) {
  const { engine, namespace } = await lab.startEngine(name);
  const daemon = await lab.startWorkerIn(
    namespace.prefix,
    name,
    '--executor=docker',
    `--engine-addr=unix://${engine.socketPath}`,
    `--listen-remote-api=${namespace.address}:2377`,
    `--listen-control-api=${join(lab.folder('sockets'), name)}`,
  );
  await lab.swarm.readyNode(name, WAIT_MS);
  const container = (): Promise<string> => engine.docker('ps', '-q', '--filter=name=shop_db');
  // Docker refuses a command while a copy pauses the container.
  const inTask = (script: string): Promise<string> =>
    until(`the task on ${name} runs "${script}"`, WAIT_MS, async () =>
      engine.inside(await container(), 'sh', '-ec', script),
    );
  return { daemon, container, inTask };
}

test(
  '[LEASE18] [LEASE20] both volumes stay while their writer is confirmed; then the standby takes over, and the old task is fenced',
  { skip: whyNoEngine() ?? false },
  async () => {
    using lab = new Lab();
    await lab.startManager();
    const [a, b] = await Promise.all([startHost(lab, 'a'), startHost(lab, 'b')]);
    // Automatic failover needs three managers.
    await skein(lab, 'node', 'promote', 'a', 'b');
    const file = join(lab.folder('files'), 'compose.yaml');
    writeFileSync(file, STACK);
    await skein(lab, 'stack', 'deploy', '--resolve-image=never', '-c', file, 'shop');
    const [home, standby] = (await a.container()) === '' ? [b, a] : [a, b];

    const ping = `ping -c1 -W2 ${lab.network.address} >/dev/null`;
    await home.inTask(`${ping}; echo row >/data/file; echo photo >/files/file`);
    const writtenMs = Date.now();
    await until('both volumes are copied', WAIT_MS, async () => {
      const { volumes } = await lab.swarm.client.volumes.ListNamedVolumes({});
      return volumes.every(
        ({ record }) => hostDate(record?.standbys[0]?.capturedAt).getTime() > writtenMs,
      );
    });
    await until('both volumes are protected', WAIT_MS, async () => {
      assert.match(await skein(lab, 'volume', 'ls'), /failover ready[^]*failover ready/);
      return true;
    });

    await home.daemon.crash();
    await until('the leader renews the leases without the daemon', WAIT_MS, async () =>
      (await lab.skein('problems', '--all')).stdout.includes('standby-stale'),
    );
    await home.inTask(ping);

    await home.daemon.kill();
    assert.equal(await standby.inTask(`${ping}; cat /data/file /files/file`), 'row\nphoto');
    assert.equal(await home.inTask(`${ping} || echo fenced`), 'fenced');
    await until('the failover is a problem', WAIT_MS, async () =>
      (await lab.skein('problems')).stdout.includes('failed-over'),
    );
  },
);
