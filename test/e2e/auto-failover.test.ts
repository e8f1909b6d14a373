/**
 * Volumes leave a host that is drained, stay when Skein's daemon dies there, and fail over once nothing confirms their
 * writer. volume-moves.test.ts and ordinary-failover.test.ts have a real database and further faults.
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { hostDate } from '../../src/shared/model/host-time.ts';
import { NodeStatusState, TaskState } from '../../src/shared/wire/gen/types.ts';
import { whyNoEngine } from '../support/dockerd.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { containerOf } from '../support/swarm.ts';
import { until } from '../support/until.ts';
import { type Worker, WorkerLab } from '../support/worker-lab.ts';

const BOX = `x-box: &box
  image: busybox
  pull_policy: never
  command: [sleep, '9999']
  restart: always
  stop_signal: SIGKILL
  deploy: { update_config: { monitor: 1s } }
`;

const AUTOMATIC = `${BOX}x-skein:
  copies: { count: 1, every: 10s, failover: auto, after: 30s }
services:
  db: { <<: *box, volumes: ['data:/data', 'files:/files'] }
volumes: { data: {}, files: {} }
`;

/** Two services share a volume. One of them writes its last line only when it is stopped. */
const SHARED = `${BOX}services:
  api: { <<: *box, scale: 2, volumes: ['uploads:/uploads'] }
  worker:
    <<: *box
    command: [sh, -c, 'trap "sleep 1; echo stop >>/uploads/log; exit" TERM; echo start >>/uploads/log; sleep 9999 & wait']
    stop_signal: SIGTERM
    volumes: ['uploads:/uploads']
volumes: { uploads: {} }
`;

function deploy(lab: WorkerLab, stack: string, text: string): Promise<string> {
  const file = join(lab.folder(stack), 'compose.yaml');
  writeFileSync(file, text);
  return lab.succeed('stack', 'deploy', '--resolve-image=never', '-c', file, stack);
}

async function runningTasks(lab: WorkerLab, prefix: string) {
  const { tasks } = await lab.swarm.control.ListTasks({});
  const { services } = await lab.swarm.control.ListServices({
    filters: { namePrefixes: [prefix] },
  });
  return tasks.filter(
    ({ serviceId, status }) =>
      status.state === TaskState.RUNNING && services.some(({ id }) => id === serviceId),
  );
}

const containerOn = (lab: WorkerLab, { name, nodeId }: Worker, service: string): Promise<string> =>
  until(`${service} runs on ${name}`, WAIT_MS, async () => {
    const task = (await runningTasks(lab, service)).find((each) => each.nodeId === nodeId);
    return task && containerOf(task);
  });

/** Docker refuses a command while a copy pauses the container. */
const inside = ({ name, engine }: Worker, container: string, script: string): Promise<string> =>
  until(`the task on ${name} runs "${script}"`, WAIT_MS, () =>
    engine.inside(container, 'sh', '-ec', script),
  );

const problem = (lab: WorkerLab, code: string): Promise<unknown> =>
  until(`the problem ${code} is listed`, WAIT_MS, async () => {
    const { problems } = await lab.swarm.client.problems.ListProblems({});
    return problems.some((each) => each.code === code && each.name.startsWith('shop_'));
  });

test(
  'volumes move and fail over between two hosts',
  { skip: whyNoEngine() ?? false },
  async (t) => {
    using lab = new WorkerLab();
    await lab.start({ names: ['a', 'b'] });
    await deploy(lab, 'app', SHARED);
    const [a, b] = [lab.worker('a'), lab.worker('b')];
    const nodesOfApp = async (): Promise<string[]> =>
      (await runningTasks(lab, 'app_')).map(({ nodeId }) => nodeId);
    const [standby, home] = (await nodesOfApp())[0] === a.nodeId ? [a, b] : [b, a];
    const logOn = ({ name }: Worker): string =>
      readFileSync(
        join(lab.folder(`engine-${name}`), 'data/volumes/app_uploads/_data/log'),
        'utf8',
      );

    await t.test(
      'a drain moves a shared volume with its last write, and all tasks that use it',
      async () => {
        assert.deepEqual(await nodesOfApp(), Array(3).fill(standby.nodeId));
        await lab.succeed('node', 'drain', standby.name);
        await until('all tasks run on the other node', WAIT_MS, async () => {
          assert.deepEqual(await nodesOfApp(), Array(3).fill(home.nodeId));
          assert.equal(logOn(home), 'start\nstop\nstart\n');
          return true;
        });
      },
    );

    // Automatic failover needs three managers.
    await lab.succeed('node', 'promote', 'a', 'b');
    await deploy(lab, 'shop', AUTOMATIC);
    const writer = await containerOn(lab, home, 'shop_db');
    const ping = `ping -c1 -W2 ${lab.network.address} >/dev/null`;
    await inside(home, writer, `${ping}; echo row >/data/file; echo photo >/files/file`);
    const writtenMs = Date.now();
    await lab.succeed('node', 'update', '--availability=active', standby.name);
    await lab.succeed('volume', 'update', 'app_uploads', '--copies=1', '--copy-every=1h');
    await until('all volumes are copied', WAIT_MS, async () => {
      const { volumes } = await lab.swarm.client.volumes.ListNamedVolumes({});
      return volumes.every(
        ({ record }) => hostDate(record?.standbys[0]?.capturedAt).getTime() > writtenMs,
      );
    });
    await until('both volumes are protected', WAIT_MS, async () => {
      assert.match(await lab.succeed('volume', 'ls'), /failover ready[^]*failover ready/);
      return true;
    });

    await t.test(
      '[LEASE18] [LEASE20] volumes stay without the daemon while their writer is confirmed',
      async () => {
        await home.daemon.crash();
        await problem(lab, 'standby-stale');
        await inside(home, writer, ping);
      },
    );

    await home.daemon.kill();

    await t.test('a failover by hand starts the tasks on the copy', async () => {
      await lab.swarm.nodeIs(home.nodeId, NodeStatusState.DOWN, WAIT_MS);
      await lab.succeed('volume', 'failover', '--yes', 'app_uploads');
      await until(
        'the task has started on the copy',
        WAIT_MS,
        () => logOn(standby) === 'start\nstop\nstart\nstart\n',
      );
    });

    await t.test(
      'once nothing confirms the writer, the standby takes over both volumes, and the old task is fenced',
      async () => {
        const next = await containerOn(lab, standby, 'shop_db');
        assert.equal(
          await inside(standby, next, `${ping}; cat /data/file /files/file`),
          'row\nphoto',
        );
        assert.equal(await inside(home, writer, `${ping} || echo fenced`), 'fenced');
        await problem(lab, 'failed-over');
      },
    );
  },
);
