/** A Docker Engine node gets a companion, serves Skein's features through it, and loses it again. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import * as v from 'valibot';
import { connect, findRunningTask, forwardPort, loginRegistry } from '../../src/main/api.ts';
import { collect, pulledImages } from '../../src/main/workloads/images/pulled/collector.ts';
import { silentLog } from '../../src/main/log.ts';
import { whyNoEngine } from '../support/dockerd.ts';
import { filesContaining } from '../support/files-containing.ts';
import { Lab } from '../support/lab.ts';
import { longTest, RUNS_LONG } from '../support/long.ts';
import { TestRegistry } from '../support/registry.ts';
import { run } from '../support/run.ts';
import { importSkeinImage } from '../support/skein-image.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 120_000;
const IMAGE = 'local/skein:1';
const SERVE = 'echo hello >/index.html; echo serving; exec httpd -f -h /';

const UsageRow = v.object({ used: v.object({ memoryBytes: v.number() }) });
const NodeRow = v.object({ id: v.string(), companion: v.nullable(v.string()) });

const get = async (address: string): Promise<string> =>
  (await fetch(`http://${address}/`, { signal: AbortSignal.timeout(15_000) })).text();

async function untilServed(host: string): Promise<void> {
  await until(
    'the port answers',
    TIMEOUT_MS,
    async () => (await get(`${host}:8080`)) === 'hello\n',
  );
}

test('the companion of a Docker Engine', { skip: whyNoEngine() ?? false }, async (t) => {
  using lab = new Lab();
  const [{ engine, namespace }] = await Promise.all([
    lab.startEngine('engine'),
    lab.startManager(),
  ]);
  const skein = async (...words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await lab.skein(...words);
    assert.equal(code, 0, `skein ${words.join(' ')}: ${stderr}`);
    return stdout;
  };
  const { worker: token } = (await lab.swarm.cluster()).rootCa.joinTokens;
  await engine.docker('swarm', 'join', `--token=${token}`, lab.address);
  const nodeId = await engine.docker('info', '-f', '{{.Swarm.NodeID}}');
  const edge = lab.network.namespace();
  await lab.startWorkerIn(edge.prefix, 'edge', '--executor=simulated');
  const create = (name: string, ...words: readonly string[]): Promise<string> => {
    const flags = ['-q', '--resolve-image=never', '--update-monitor=1s', `--name=${name}`];
    return skein('service', 'create', ...flags, `--constraint=node.id==${nodeId}`, ...words);
  };
  await skein('network', 'create', 'back');
  const web = ['--network=back', '--publish=8080:80', '--stop-signal=SIGKILL', 'busybox'];
  await Promise.all([create('web', ...web, 'sh', '-c', SERVE), importSkeinImage(engine, IMAGE)]);
  // With or without IPVS in the kernel, only the companion leads to the task.
  const drop = '-t raw -I PREROUTING -i eth0 -p tcp --dport 8080 -j DROP';
  run('nsenter', ...namespace.prefix.slice(1), 'iptables', ...drop.split(' '));

  const container = await engine.docker('ps', '-q', '--filter=name=web');
  const startOf = (id: string): Promise<string> =>
    engine.docker('inspect', '-f', '{{.Id}} {{.State.Running}} {{.State.StartedAt}}', id);
  const started = await startOf(container);
  const equip = [`--image=${IMAGE}`, `--engine-socket=${engine.socketPath}`];
  const companion = async (): Promise<string | null | undefined> =>
    (await skein('node', 'ls', '--format=json'))
      .trim()
      .split('\n')
      .map((line) => v.parse(NodeRow, JSON.parse(line)))
      .find(({ id }) => id === nodeId)?.companion;
  const stateDir = join(lab.folder('engine'), 'data/volumes/skein-companion/_data');

  await t.test('without it, a command names the node and the fix', async () => {
    const { code, stderr } = await lab.skein('exec', 'web', '--', 'true');
    assert.equal(code, 125);
    assert.match(stderr, /node (\S+) is a Docker Engine .*"skein node equip \1 /);
  });

  await t.test('[CMP7] equip installs it, and the job gets no task on a Skein worker', async () => {
    assert.match(
      await skein('node', 'equip', '--all', ...equip),
      /: companion \S+ is connected\n$/,
    );
    assert.match((await companion()) ?? '', /^\d/);
    const { tasks } = await lab.swarm.control.ListTasks({});
    assert.deepEqual(new Set(tasks.map((task) => task.nodeId)), new Set([nodeId]));
  });

  await t.test('[CMP1] exec, cp and port-forward reach the task', async () => {
    const { code, stdout } = await lab.skein('exec', 'web', '--', 'sh', '-c', 'echo in; exit 7');
    assert.deepEqual([code, stdout], [7, 'in\n']);
    const folder = lab.folder('copies');
    writeFileSync(join(folder, 'there'), 'both ways');
    await skein('cp', join(folder, 'there'), 'web:/tmp/file');
    await skein('cp', 'web:/tmp/file', join(folder, 'back'));
    assert.equal(readFileSync(join(folder, 'back'), 'utf8'), 'both ways');
    using client = connect(lab.controlSocket);
    const { id: taskId } = await findRunningTask(client.control, 'web');
    using forward = await forwardPort(client, {
      taskId,
      port: 80,
      localPort: 0,
      onError: assert.ifError,
    });
    assert.equal(await get(`127.0.0.1:${forward.localPort}`), 'hello\n');
  });

  await t.test("[CMP3] a Skein node's published port reaches the task", () =>
    untilServed(edge.address),
  );

  if (RUNS_LONG)
    await t.test('[EDG14] a route that is added later reaches the running task', async () => {
      await skein('service', 'update', '--detach', `--route-add=${edge.address}:80,tls=off`, 'web');
      await until(
        'the route answers',
        TIMEOUT_MS,
        async () => (await get(edge.address)) === 'hello\n',
      );
      await skein('service', 'update', '--detach', `--route-rm=${edge.address}`, 'web');
    });

  await t.test('[CMP1] the logs of a removed service are found, and are encrypted', async () => {
    const script = 'trap "echo last words; sleep 1; exit" TERM; echo first; sleep 1000 & wait';
    await create('brief', 'busybox', 'sh', '-c', script);
    await skein('service', 'rm', 'brief');
    await until('its container is gone', TIMEOUT_MS, async () => {
      return (await engine.docker('ps', '-aq', '--filter=name=brief')) === '';
    });
    assert.match(await skein('logs', 'brief'), /first\n.*last words\n$/);
    assert.match(await skein('logs', 'web'), /serving\n$/);
    assert.deepEqual(filesContaining(stateDir, 'last words'), []);
  });

  await t.test('[CMP1] top measures the task, and problems has nothing to report', async () => {
    const memoryBytes = await until('the task is measured', TIMEOUT_MS, async () => {
      return v.parse(UsageRow, JSON.parse(await skein('top', 'web', '--format=json'))).used
        .memoryBytes;
    });
    assert.ok(memoryBytes > 0);
    assert.match(
      await skein('top', '--nodes', `--node=${nodeId}`, '--format=json'),
      /"freeBytes":\d/,
    );
    assert.equal(await skein('problems'), 'No problems found\n');
  });

  if (RUNS_LONG)
    await t.test('[CMP2] it follows a rotation of the root CA', async () => {
      await skein('cluster', 'ca', '--rotate');
      // A new worker trusts only the new root, and has no old connection.
      const late = lab.network.namespace();
      await lab.startWorkerIn(late.prefix, 'late', '--executor=simulated');
      await untilServed(late.address);
      await until('exec works', TIMEOUT_MS, () => skein('exec', 'web', '--', 'true'));
    });

  if (RUNS_LONG)
    await t.test('[CMP7] another image replaces it, and the stored logs stay', async () => {
      const first = await startOf('skein-companion');
      await engine.docker('tag', IMAGE, 'local/skein:2');
      await skein('node', 'equip', nodeId, '--image=local/skein:2', ...equip.slice(1));
      assert.notEqual(await startOf('skein-companion'), first);
      assert.match(await skein('logs', 'brief'), /last words\n$/);
      assert.match(await skein('logs', 'web'), /^[^\n]*serving\n$/);
    });

  await t.test('[CMP8] a paused node cannot be equipped, but can be unequipped', async () => {
    await skein('node', 'update', '--availability=pause', nodeId);
    const { code, stderr } = await lab.skein('node', 'equip', nodeId, ...equip);
    assert.equal(code, 1);
    assert.match(stderr, /it is paused .*: docker run --rm -v \S+ local\/skein:1 companion /);
    assert.match(await skein('node', 'unequip', '--all'), /: companion removed\n$/);
    assert.equal(await companion(), null);
    await until('only the task is left', TIMEOUT_MS, async () => {
      return (await engine.docker('ps', '-aq')) === container;
    });
    assert.deepEqual(
      readdirSync(stateDir).filter((name) => !name.startsWith('lock-')),
      [],
    );
  });

  await t.test('[CMP4] the task ran throughout, and the engine kept its session', async () => {
    assert.equal(await startOf(container), started);
    assert.doesNotMatch(engine.log(), /session invalid/);
  });
});

longTest(
  "[REG2] [REG6] an engine pulls with the cluster's login, and its companion removes the image",
  { skip: whyNoEngine() ?? false },
  async (t) => {
    using lab = new Lab();
    await using registry = await TestRegistry.start();
    const [{ engine, namespace }] = await Promise.all([
      lab.startEngine('engine', { pulls: true }),
      lab.startManager(),
    ]);
    await registry.serveIn(namespace.prefix);
    const { worker: token } = (await lab.swarm.cluster()).rootCa.joinTokens;
    lab.startCompanion(engine, namespace);
    await engine.docker('swarm', 'join', `--token=${token}`, lab.address);
    using client = connect(lab.controlSocket);
    await until(
      'the companion is connected',
      TIMEOUT_MS,
      async () => (await client.companions.ListCompanions({})).companions.length > 0,
    );
    const { host, password } = registry;
    const image = `${host}/private:1@${await registry.push('private', '1', 'one', '/bin/busybox')}`;
    await loginRegistry(client, { host, username: 'ana', password });
    const created = await lab.skein(
      'service',
      'create',
      '--update-monitor=1s',
      '--name=app',
      image,
    );
    assert.equal(created.code, 0, created.stderr);

    const id = await engine.docker('image', 'inspect', '-f', '{{.Id}}', image);
    const directory = join(lab.folder('companion'), 'records/pulled-images');
    const options = {
      socketPath: engine.socketPath,
      directory,
      disks: async () => [],
      log: silentLog,
    };
    await until(
      'only that image is noted',
      TIMEOUT_MS,
      async () => (await pulledImages(options, t.signal)).map((each) => each.id).join() === id,
    );
    await lab.skein('service', 'rm', 'app');
    await until('the image is removed', TIMEOUT_MS, async () => {
      const order = { unneededIds: [id], unusedMs: 0, nowMs: Date.now() };
      return (await collect(options, order, t.signal)).length > 0;
    });
    assert.equal(await engine.docker('images', '--format={{.Repository}}'), 'busybox');
  },
);
