/** Services that wait for others, as a user writes them: a late database and a migration. */
import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { NodeStatusState } from '../../src/shared/wire/gen/types.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { processesOf } from '../support/processes.ts';
import { type Finished, tryRunIn } from '../support/run.ts';
import { until } from '../support/until.ts';
import { SKEIN } from '../support/skein-command.ts';

/** Each program writes its name when it begins, and the database when it answers. */
const file = (directory: string): string => `
name: order
workers: [{ executor: process }]
services:
  web:
    image: any
    replicas: 2
    command: [sh, -c, 'echo web >> ${directory}/log; exec sleep 1000']
    depends_on:
      db: { condition: service_healthy }
      migrate: { condition: service_completed_successfully }
  migrate:
    image: any
    mode: replicated-job
    command: [sh, -c, 'echo migrate >> ${directory}/log; sleep 1; echo migrated >> ${directory}/log']
    depends_on: { db: { condition: service_healthy } }
  db:
    image: any
    command: [sh, -c, 'echo db >> ${directory}/log; sleep 3; echo answers >> ${directory}/log; exec sleep 1000']
    healthcheck: { test: [CMD, grep, -q, answers, ${directory}/log], interval: 200ms, retries: 1000 }
`;

test(
  'services start once what they wait for is healthy or has completed',
  { timeout: 300_000 },
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'skein-order-'));
    const path = join(directory, 'order.yaml');
    const skein = async (...words: readonly string[]): Promise<Finished> => {
      const end = await tryRunIn(directory, SKEIN, ...words);
      assert.equal(end.code, 0, `skein ${words.join(' ')}\n${end.stderr}`);
      return end;
    };
    try {
      await writeFile(path, file(directory));
      await skein('up', path, '--detach');
      const log = await readFile(join(directory, 'log'), 'utf8');
      assert.deepEqual(log.trim().split('\n'), [
        'db',
        'answers',
        'migrate',
        'migrated',
        'web',
        'web',
      ]);
      const record: unknown = JSON.parse(
        await readFile(join(directory, '.skein', 'order', 'cluster.json'), 'utf8'),
      );
      assert.ok(typeof record === 'object' && record !== null && 'socket' in record);
      const at = ['--socket', String(record.socket)];
      const command = ['any', 'sleep', '1000'];
      await skein(
        'service',
        'create',
        ...at,
        '--detach',
        '--name',
        'late',
        '--depends-on',
        'cache:healthy',
        ...command,
      );
      const text = 'waits for cache to be healthy, but there is no service cache';
      await until('it says what it waits for', 60_000, async () => {
        const { stdout } = await skein('service', 'ls', ...at, '--format', 'json');
        return stdout.includes(`"waits":"${text}"`) || undefined;
      });
      assert.ok(
        (await skein('service', 'ps', ...at, '--format', 'json', 'late')).stdout.includes(text),
      );
      await skein(
        'service',
        'update',
        ...at,
        '--depends-on-rm',
        'cache',
        '--depends-on',
        'db:healthy',
        'late',
      );
    } finally {
      await tryRunIn(directory, SKEIN, 'down', path, '--purge');
      const left = processesOf(directory);
      await rm(directory, { recursive: true, force: true });
      assert.deepEqual(left, [], 'processes are left behind');
    }
  },
);

/** The database answers after three seconds, and the migration takes one. */
const composeFile = (nodeId: string): string => `
x-here: &here { placement: { constraints: [node.id == ${nodeId}] } }
x-common: &common { image: "busybox:latest", stop_grace_period: 0s, deploy: *here }
services:
  web:
    <<: *common
    command: sleep 1000
    depends_on:
      db: { condition: service_healthy }
      migrate: { condition: service_completed_successfully }
  migrate:
    <<: *common
    command: sleep 1
    deploy: { <<: *here, mode: replicated-job }
    depends_on: { db: { condition: service_healthy } }
  db:
    <<: *common
    command: sh -c 'sleep 3; touch /tmp/answers; exec sleep 1000'
    healthcheck: { test: [CMD, test, -f, /tmp/answers], interval: 500ms, retries: 1000 }
`;

describe('containers start after their dependencies', { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;

  before(async () => {
    lab = new Lab();
    await lab.startManager();
  });
  after(() => lab[Symbol.dispose]());

  /** Brings the file to this node, and compares when its engine started and ended the containers. */
  async function keepsOrder(nodeId: string, engine: DockerEngine): Promise<void> {
    const path = join(lab.folder('files'), `${nodeId}.yaml`);
    await writeFile(path, composeFile(nodeId));
    const deployed = await lab.skein('stack', 'deploy', '--timeout=2m', '-c', path, 'order');
    assert.equal(deployed.code, 0, deployed.stderr);
    const timesOf = async (service: string): Promise<readonly [started: number, ended: number]> => {
      const label = `label=com.docker.swarm.service.name=order_${service}`;
      const id = await engine.docker('ps', '--all', '--quiet', `--filter=${label}`);
      const format = '{{.State.StartedAt}} {{.State.FinishedAt}}';
      const [started = '', ended = ''] = (
        await engine.docker('inspect', `--format=${format}`, id)
      ).split(' ');
      return [Date.parse(started), Date.parse(ended)];
    };
    const [database] = await timesOf('db');
    const [begun, ended] = await timesOf('migrate');
    const [web] = await timesOf('web');
    assert.ok(begun - database >= 3000, `the migration began ${begun - database} ms after db`);
    assert.ok(web >= ended, `web began ${ended - web} ms before the migration had ended`);
    const removed = await lab.skein('stack', 'rm', 'order');
    assert.equal(removed.code, 0, removed.stderr);
  }

  test('on a stock Docker Engine', { timeout: 300_000 }, async () => {
    const { engine } = await lab.startEngine('engine');
    const { worker } = (await lab.swarm.cluster()).rootCa.joinTokens;
    await engine.docker('swarm', 'join', '--token', worker, lab.address);
    const nodeId = await engine.docker('info', '--format={{.Swarm.NodeID}}');
    await lab.swarm.nodeIs(nodeId, NodeStatusState.READY, 60_000);
    await keepsOrder(nodeId, engine);
  });

  test("on an engine behind Skein's worker", { timeout: 300_000 }, async () => {
    const { engine } = await lab.startEngine('worker-engine');
    const address = `--engine-addr=unix://${engine.socketPath}`;
    await lab.startWorker('worker', '--executor=docker', address);
    const { id } = await lab.swarm.readyNode('worker', 60_000);
    await keepsOrder(id, engine);
  });
});
