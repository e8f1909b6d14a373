/** A pool's life on a worker with Docker, through the commands. Each test continues from the one before. */
import assert from 'node:assert/strict';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { readState } from '../../src/main/cli/cluster-file/cluster-state.ts';
import { readServersFile } from '../../src/main/cli/cluster-file/file.ts';
import { isChange } from '../../src/main/cli/cluster-file/plan.ts';
import { exportedPool, poolItems } from '../../src/main/cli/cluster-file/pools.ts';
import { withCluster } from '../../src/main/cli/connection.ts';
import { factsIn } from '../../src/main/cli/setup/facts.ts';
import { deleteVolumesScript, LIST_VOLUMES } from '../../src/main/cli/hosts/uninstall.ts';
import { defaultEngineVersion } from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';
import { whyNoDisk } from '../../src/workers/volumes/testing/fake-engine.ts';
import type { Daemon } from '../support/daemon.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { Lab } from '../support/lab.ts';
import { run } from '../support/run.ts';
import { until } from '../support/until.ts';

type Host = { readonly engine: DockerEngine; readonly daemon: Daemon; readonly pool: string };

let lab: Lab;
let a: Host;
let b: Host;

async function skein(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await lab.skein(...args);
  assert.equal(code, 0, `skein ${args.join(' ')}: ${stdout}${stderr}`);
  return stdout;
}

async function refused(why: RegExp, ...args: readonly string[]): Promise<void> {
  const { code, stderr } = await lab.skein(...args);
  assert.notEqual(code, 0);
  assert.match(stderr.replaceAll(/\s+/g, ' '), why);
}

async function startHost(name: string): Promise<Host> {
  const { engine, namespace } = await lab.startEngine(name);
  const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
  const daemon = await lab.startWorkerIn(namespace.prefix, name, ...flags);
  await lab.swarm.readyNode(name, WAIT_MS);
  // An image whose directory has content and an owner.
  await engine.docker(
    'run',
    '--name=seed',
    'busybox',
    'sh',
    '-c',
    'mkdir /data; echo image >/data/seed; chown -R 70 /data',
  );
  await engine.docker('commit', 'seed', 'seeded');
  return { engine, daemon, pool: join(lab.folder(name), 'data/skein-pool') };
}

/** Deploys a service on node a that adds a line to `starts` in its volume each time it starts. */
async function deploy(stack: string, settings: object | undefined): Promise<void> {
  const db = {
    image: 'seeded',
    user: '70',
    command: ['sh', '-c', 'echo start >>/data/starts; sync /data/starts; exec sleep 9999'],
    stop_signal: 'SIGKILL',
    volumes: ['data:/data'],
    deploy: { restart_policy: { condition: 'any', delay: '1s' } },
  };
  const file = join(lab.folder('files'), `${stack}.json`);
  writeFileSync(
    file,
    JSON.stringify({
      services: { db },
      volumes: { data: { ...(settings && { 'x-skein': settings }) } },
    }),
  );
  await skein('node', 'update', '--availability=pause', 'b');
  await skein('stack', 'deploy', '--resolve-image=never', '-c', file, stack);
  await skein('node', 'update', '--availability=active', 'b');
}

const volume = async (name: string) =>
  (await lab.swarm.client.volumes.ListNamedVolumes({})).volumes.find((each) => each.name === name);

const pooledFile = ({ pool }: Host, name: string, file: string): string =>
  join(pool, 'volumes', name, '_data', file);

const running = ({ engine }: Host, name: string): Promise<string> =>
  until(`a task runs on ${name}`, WAIT_MS, async () => {
    const filters = [`--filter=volume=${name}`, '--filter=label=com.docker.swarm.task.id'];
    return (await engine.docker('ps', '-q', ...filters)) || undefined;
  });

const problem = (code: string): Promise<string> =>
  until(`problem ${code}`, WAIT_MS, async () => {
    const { stdout } = await lab.skein('problems', '--format=json');
    return stdout.includes(`"${code}"`) && stdout;
  });

const problemEnds = (code: string): Promise<unknown> =>
  until(`problem ${code} ends`, WAIT_MS, async () => {
    const { stdout } = await lab.skein('problems', '--format=json');
    return !stdout.includes(`"${code}"`);
  });

/** Runs the pool's part of `cluster apply` for node b, because the hosts with sshd have no loop devices. */
async function applyPool(size: string, err: (text: string) => void): Promise<object> {
  const text = `{ name: lab, servers: { "ssh://b.invalid": { role: manager, pool: { size: ${size} } } } }`;
  const server = readServersFile(Buffer.from(text), 'cluster.yaml').servers[0] ?? assert.fail();
  const { id: nodeId } = await lab.swarm.readyNode('b', WAIT_MS);
  const facts = { ...factsIn(''), identity: { clusterId: '', nodeId, role: server.role } };
  const socket = lab.controlSocket;
  return withCluster(socket, async (cluster) => {
    const pool = async () => (await readState(cluster, err)).pools.get(nodeId);
    const plan = async () => poolItems({ ...server, facts }, await pool());
    for (const change of (await plan()).filter(isChange))
      await change.run({ cluster, socket, err });
    assert.deepEqual(await plan(), []);
    return exportedPool((await pool()) ?? assert.fail('no pool'));
  });
}

/** Unmounts the pool, as a reboot does. */
async function reboot(host: Host, whileDown: () => Promise<void>): Promise<void> {
  await host.daemon.kill();
  await host.engine.stop();
  if (existsSync(join(host.pool, 'volumes'))) run('umount', host.pool);
  await host.engine.restart();
  await whileDown();
  host.daemon.start();
}

describe('a pool on a node', { skip: whyNoEngine() ?? whyNoDisk('btrfs') }, () => {
  before(async () => {
    lab = new Lab();
    await lab.startManager();
    [a, b] = await Promise.all([startHost('a'), startHost('b')]);
    await deploy('before', { copies: { count: 1, every: '1h' } });
  });
  after(() => lab[Symbol.dispose]());

  test('[CFL2] [CFL9] a cluster file creates and grows it, and never shrinks it', async (t) => {
    const apply = (size: string) => applyPool(size, (text) => t.diagnostic(text));
    assert.deepEqual(await apply('300M'), { size: '300M' });
    assert.deepEqual(await apply('1G'), { size: '1G' });
    assert.deepEqual(await apply('300M'), { size: '1G' });
    await skein('node', 'pool', 'rm', 'b');
  });

  test('[POOL5] a pool is created with one command, and can be inspected, grown and removed', async () => {
    await refused(/cannot grow the pool of node a: it has no pool/, 'node', 'pool', 'grow', 'a');
    await refused(
      /is not on btrfs/,
      'node',
      'pool',
      'create',
      'a',
      '--directory',
      lab.folder('plain'),
    );
    await lab.addPool('a', '300M');
    assert.match(await skein('node', 'pool', 'rm', 'a'), /no longer has a pool/);
    assert.doesNotMatch(await skein('node', 'inspect', '--pretty', 'a'), /Volume Pool/);
    await Promise.all([lab.addPool('a', '512M'), lab.addPool('b')]);
    assert.match(await skein('node', 'pool', 'grow', 'a', '--size=1G'), /pool of 1 GiB/);
    const pretty = await skein('node', 'inspect', '--pretty', 'a');
    assert.match(pretty, /Volume Pool:\s+State:\s+Ready.*Size:\s+1 GiB.*Direct I\/O:\s+Yes/s);
    assert.match(await skein('node', 'inspect', '--format=json', 'a'), /"pool":\{"kind":"file"/);
  });

  test('[POOL1] [POOL4] only a new volume with copies starts in the pool, with the files of its image', async () => {
    await deploy('plain', undefined);
    await deploy('shop', { copies: { count: 1, every: '1h' } });
    await skein('service', 'update', '--force', 'before_db');
    assert.deepEqual(readdirSync(join(a.pool, 'volumes')), ['shop_data']);
    assert.equal(readFileSync(pooledFile(a, 'shop_data', 'seed'), 'utf8'), 'image\n');
    assert.equal(readFileSync(pooledFile(a, 'shop_data', 'starts'), 'utf8'), 'start\n');
    assert.ok(existsSync(pooledFile(a, 'shop_data', '../skein.json')));
    const labels = await a.engine.docker(
      'volume',
      'inspect',
      '-f',
      '{{json .Labels}}',
      'shop_data',
    );
    assert.deepEqual(JSON.parse(labels), { 'com.docker.stack.namespace': 'shop' });
    await until('it is listed as pooled, with a size and a copy', WAIT_MS, async () => {
      const { isPooled, size, record } = (await volume('shop_data')) ?? {};
      return isPooled === true && (size?.bytes ?? 0) > 0 && record?.standbys[0]?.capturedAt;
    });
    await refused(/has the volumes .*shop_data/, 'node', 'pool', 'rm', 'a');
  });

  test('[POOL12] after a reboot no container starts without the pool, and the node mounts it', async () => {
    await reboot(a, async () => {
      const { code, stderr } = await a.engine.try(
        'run',
        '--rm',
        '-v',
        'shop_data:/data',
        'busybox',
        'true',
      );
      assert.notEqual(code, 0);
      assert.match(stderr, /no such file or directory/);
    });
    await until(
      'the task starts on its data',
      WAIT_MS,
      async () =>
        (await a.engine.inside(await running(a, 'shop_data'), 'cat', '/data/starts')) ===
        'start\nstart',
    );
  });

  test('[POOL2] [POOL9] a pool that cannot be mounted is a problem, and its tasks start when it returns', async () => {
    await reboot(a, async () => renameSync(`${a.pool}.img`, `${a.pool}.away`));
    assert.match(await problem('pool-fault'), /is not mounted/);
    await until('the task is rejected with the cause', WAIT_MS, async () =>
      /is not mounted/.test(await skein('service', 'ps', '--no-trunc', 'shop_db')),
    );
    await running(a, 'plain_data');
    await skein('volume', 'failover', '--dry-run', 'shop_data');
    assert.match(await skein('volume', 'ls'), /^shop_data .* pool-fault/m);
    assert.deepEqual(readdirSync(a.pool), []);
    renameSync(`${a.pool}.away`, `${a.pool}.img`);
    assert.equal(
      await a.engine.inside(await running(a, 'shop_data'), 'cat', '/data/seed'),
      'image',
    );
    // A task mounts the pool itself. The leader learns of that with the node's next check.
    await problemEnds('pool-fault');
  });

  test('[POOL7] a volume enters the pool, moves to another, and its old data can be brought back', async () => {
    await a.engine.docker('create', '--name=holder', '-v', 'before_data:/data', 'busybox', 'true');
    await refused(/container holder refers to volume/, 'volume', 'move', 'before_data', '--pool');
    await a.engine.docker('rm', 'holder');
    await skein('volume', 'move', 'before_data', '--pool');
    await a.engine.inside(await running(a, 'before_data'), 'touch', '/data/pooled');
    assert.ok(existsSync(pooledFile(a, 'before_data', 'pooled')));
    await skein('volume', 'revert', '--yes', 'before_data');
    assert.equal(
      await a.engine.inside(await running(a, 'before_data'), 'ls', '/data'),
      'seed\nstarts',
    );
    assert.ok(!existsSync(join(a.pool, 'volumes/before_data')));
    await skein('volume', 'move', 'shop_data', 'b');
    assert.equal(
      await b.engine.inside(await running(b, 'shop_data'), 'cat', '/data/seed'),
      'image',
    );
    assert.ok(existsSync(pooledFile(b, 'shop_data', 'starts')));
  });

  test('[POOL7] no task starts on former data that another container keeps mounted', async () => {
    const data = pooledFile(b, 'shop_data', '');
    await b.engine.docker(
      'run',
      '-d',
      '--name=reader',
      '-v',
      'shop_data:/data:ro',
      'busybox',
      'sleep',
      '999',
    );
    // As a swap leaves it if the container starts just after the swap's check.
    run(
      'sh',
      '-ec',
      'cd "$1/.."; mv _data former; btrfs subvolume snapshot former _data',
      'sh',
      data,
    );
    writeFileSync(join(data, 'current'), '');
    await skein('service', 'update', '--force', '--detach', 'shop_db');
    await until('the task says why it waits', WAIT_MS, async () =>
      /still has the former data/.test(await skein('service', 'ps', '--no-trunc', 'shop_db')),
    );
    await until(
      'the old task has stopped',
      WAIT_MS,
      async () =>
        (await b.engine.docker('ps', '--format={{.Names}}', '--filter=volume=shop_data')) ===
        'reader',
    );
    await b.engine.docker('rm', '--force', 'reader');
    await b.engine.inside(await running(b, 'shop_data'), 'test', '-e', '/data/current');
  });

  test('[POOL11] a filling pool grows by itself', async () => {
    const filler = pooledFile(b, 'shop_data', 'filler');
    run('fallocate', '--length=760M', filler);
    await until('the pool has room again', WAIT_MS, () => {
      const { bavail, blocks } = statfsSync(b.pool);
      return statSync(`${b.pool}.img`).size > 2 ** 30 && bavail > blocks / 4;
    });
    await problemEnds('pool-low');
    run('rm', filler);
  });

  test('[POOL3] data that "docker volume rm" leaves is not in the next volume, and "volume rm" deletes data', async () => {
    const removeStack = async (host: Host): Promise<void> => {
      await skein('stack', 'rm', 'hand');
      await until(
        'its containers are gone',
        WAIT_MS,
        async () => (await host.engine.docker('ps', '-aq', '--filter=volume=hand_data')) === '',
      );
    };
    const settings = { copies: { count: 1, every: '1h' } };
    await deploy('hand', settings);
    await a.engine.inside(await running(a, 'hand_data'), 'touch', '/data/old');
    await removeStack(a);
    // Docker 20.10 prunes named volumes without that flag, and does not know it.
    const all = defaultEngineVersion() === '20.10' ? [] : ['--all'];
    const filter = '--filter=label=com.docker.stack.namespace=hand';
    await a.engine.docker('volume', 'prune', '--force', filter, ...all);
    await a.engine.docker('volume', 'rm', 'hand_data');
    assert.match(await problem('pool-orphans'), /volumes\/hand_data/);
    const deploying = deploy('hand', settings);
    await assert.rejects(deploying, /hand_data is missing on node a/);
    await skein('volume', 'reset', '--yes', 'hand_data');
    assert.equal(
      await a.engine.inside(await running(a, 'hand_data'), 'ls', '/data'),
      'seed\nstarts',
    );
    await skein('node', 'update', '--availability=active', 'b');
    const [removed = ''] = readdirSync(join(a.pool, 'removed'));
    assert.ok(existsSync(join(a.pool, 'removed', removed, '_data/old')));
    await refused(/DELETED on node a: \S+removed\/hand_data\./, 'node', 'pool', 'prune', 'a');
    await skein('node', 'pool', 'prune', '--yes', 'a');
    assert.deepEqual(readdirSync(join(a.pool, 'removed')), []);
    await removeStack(a);
    await skein('volume', 'rm', '--yes', 'hand_data');
    assert.ok(!existsSync(join(a.pool, 'volumes/hand_data')));
    // The command waits only for the home.
    await until('the standby has deleted its copies', WAIT_MS, () =>
      readdirSync(join(b.pool, 'volumes')).every((name) => !name.startsWith('hand_data')),
    );
  });

  test("[POOL10] without Skein, the pool's script mounts it, and --delete-data deletes its volumes", async () => {
    const onHost = (script: string): string =>
      run('sh', '-ec', `engine() { docker -H unix://${b.engine.socketPath} "$@"; }\n${script}`);
    await b.daemon.kill();
    onHost('engine ps -aq | while read -r id; do engine rm -f $id; done');
    run('umount', b.pool);
    run('sh', `${b.pool}.sh`);
    await b.engine.docker('volume', 'rm', 'shop_data');
    onHost(
      `engine volume create -o type=none -o o=bind -o device=${pooledFile(b, 'shop_data', '')} shop_data`,
    );
    const seed = ['run', '--rm', '-v', 'shop_data:/data', 'busybox', 'cat', '/data/seed'];
    assert.equal(await b.engine.docker(...seed), 'image');
    const directory = join(b.pool, 'volumes/shop_data');
    mkdirSync(join(directory, 'kept'));
    run('btrfs', 'subvolume', 'snapshot', '-r', `${directory}/_data`, `${directory}/kept/1`);
    const names = onHost(LIST_VOLUMES).match(/(?<=^volume=).+/gm) ?? [];
    assert.ok(names.some((name) => name === 'shop_data'));
    onHost(deleteVolumesScript(names));
    assert.deepEqual(readdirSync(join(b.pool, 'volumes')), []);
  });

  test('[POOL5] a node whose mounts do not reach Docker gets no pool', async () => {
    const { engine, namespace } = await lab.startEngine('c');
    const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
    await lab.startWorkerIn([...namespace.prefix, 'unshare', '--mount'], 'c', ...flags);
    await lab.swarm.readyNode('c', WAIT_MS);
    await assert.rejects(lab.addPool('c', '300M'), /does\s+not\s+see\s+Skein's\s+mounts/);
    assert.deepEqual(
      readdirSync(join(lab.folder('c'), 'data')).filter((name) => name.startsWith('skein-pool')),
      [],
    );
  });
});
