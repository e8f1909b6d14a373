/** Services that need one host, with real containers on two hosts, one of which is lost. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { until } from '../support/until.ts';

const LIMIT_MS = 180_000;

const box = { image: 'busybox:latest', command: ['sleep', '9999'], stop_signal: 'KILL' };
const MEMBERS = ['vpn', 'client', 'debug', 'reader'];
const FILE = {
  services: {
    vpn: {
      ...box,
      command: ['sh', '-c', 'echo shared >/ram/a; echo too >/dev/shm/a; exec sleep 7777'],
      ipc: 'shareable',
      volumes: ['ram:/ram'],
      ports: ['8082:82'],
    },
    client: {
      ...box,
      command: ['sh', '-c', 'mkdir /w; echo client >/w/index.html; exec httpd -f -p 82 -h /w'],
      network_mode: 'service:vpn',
    },
    debug: { ...box, pid: 'service:vpn', ipc: 'service:vpn' },
    reader: { ...box, volumes_from: ['vpn:ro'] },
  },
  volumes: { ram: { driver_opts: { type: 'tmpfs', device: 'tmpfs' } } },
};

const containerOf = async (engine: DockerEngine, key: string): Promise<string> =>
  (await engine.docker('ps', '-q', `--filter=label=com.docker.swarm.service.name=s_${key}`)).trim();

/** Resolves with the containers' IDs once all members run on this engine, and see what they share. */
async function checkGroup(engine: DockerEngine, address: string, replaced: readonly string[] = []) {
  const ids = await until('the group runs', LIMIT_MS, async () => {
    const found = await Promise.all(MEMBERS.map((key) => containerOf(engine, key)));
    return found.every((id) => id !== '' && !replaced.includes(id)) ? found : undefined;
  });
  const [vpn = '', client = '', debug = '', reader = ''] = ids;
  const run = async (id: string, line: string): Promise<string> =>
    (await engine.try('exec', id, 'sh', '-c', line)).stdout.trim();
  const network = 'readlink /proc/self/ns/net';
  assert.match(await run(vpn, network), /^net:/);
  assert.equal(await run(client, network), await run(vpn, network));
  assert.match(await run(debug, 'ps; cat /dev/shm/a'), /sleep 7777.*too$/s);
  assert.equal(
    await run(reader, 'cat /ram/a; touch /ram/b || echo read-only'),
    'shared\nread-only',
  );
  for (const [id, url] of [
    [reader, 'http://vpn:82/'],
    [client, 'http://vpn:82/'],
    [debug, `http://${address}:8082/`],
  ] as const)
    await until(
      url,
      LIMIT_MS,
      async () => (await engine.inside(id, 'timeout', '3', 'wget', '-qO-', url)) === 'client',
    );
  return ids;
}

test(
  '[HOST1] [HOST2] [JOIN1] [JOIN2] a group works after a crash, and after the loss of its host',
  { skip: whyNoEngine() },
  async () => {
    using lab = new Lab();
    await lab.startManager();
    const hosts = await Promise.all(
      ['a', 'b'].map(async (name) => {
        const { engine, namespace } = await lab.startEngine(`engine-${name}`);
        const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
        await lab.startWorkerIn(namespace.prefix, name, ...flags);
        await lab.swarm.readyNode(name, LIMIT_MS);
        return { engine, namespace };
      }),
    );
    const path = join(lab.folder('project'), 'compose.yaml');
    writeFileSync(path, JSON.stringify(FILE));
    const { code, stderr } = await lab.skein('stack', 'deploy', '-c', path, 's');
    assert.equal(code, 0, stderr);

    const found = await Promise.all(hosts.map(({ engine }) => containerOf(engine, 'vpn')));
    const [first, second] = found[0] === '' ? hosts.toReversed() : hosts;
    assert.ok(first && second);
    let ids = await checkGroup(first.engine, first.namespace.address);
    // Once the leader knows that the port was open, a new task of `vpn` waits for it, and `client` has to start first.
    for (let crash = 0; crash < 3; crash += 1) {
      await first.engine.docker('kill', ids[0] ?? '');
      ids = await checkGroup(first.engine, first.namespace.address, ids.slice(0, 3));
    }
    first.namespace.unplug();
    await checkGroup(second.engine, second.namespace.address);
  },
);

test(
  "[MNG243] a deploy succeeds only if volumes_from has the data in the other service's image volumes",
  { skip: whyNoEngine() },
  async () => {
    using lab = new Lab();
    await lab.startManager();
    const { engine, namespace } = await lab.startEngine('engine');
    const flags = ['--executor=docker', `--engine-addr=unix://${engine.socketPath}`];
    await lab.startWorkerIn(namespace.prefix, 'a', ...flags);
    await engine.docker('create', '--name=base', 'busybox', 'true');
    await engine.docker('commit', '--change=VOLUME /data /unused', 'base', 'images.invalid/db');
    await lab.swarm.readyNode('a', LIMIT_MS);
    const path = join(lab.folder('project'), 'compose.yaml');
    const deploy = (ofBackup = {}, ofDb: readonly string[] = [], volumes = {}) => {
      const db = {
        ...box,
        image: 'images.invalid/db',
        pull_policy: 'never',
        command: ['sh', '-c', 'echo row >>/data/rows; exec sleep 9999'],
        volumes: ['init:/init', ...ofDb],
      };
      const services = { db, backup: { ...box, volumes_from: ['db:ro'], ...ofBackup } };
      writeFileSync(path, JSON.stringify({ services, volumes: { init: {}, ...volumes } }));
      return lab.skein('stack', 'deploy', '-c', path, 's');
    };

    for (const attempt of ['first', 'unchanged']) {
      const { code, stderr } = await deploy();
      assert.equal(code, 1, `${attempt}: ${stderr}`);
      assert.match(stderr, /cannot share \/data of service s_db with service s_backup/);
      assert.doesNotMatch(stderr, /cannot share \/unused/);
    }
    const needless = await deploy({ tmpfs: ['/data'] });
    assert.equal(needless.code, 0, needless.stderr);

    const planned = await deploy({}, ['db-data:/data'], { 'db-data': {} });
    assert.notEqual(planned.code, 0, planned.stderr);
    const [, name] =
      /external: true, name: '(\w+)'/.exec(planned.stderr) ?? assert.fail(planned.stderr);
    const shared = await deploy({}, ['db-data:/data'], { 'db-data': { external: true, name } });
    assert.equal(shared.code, 0, shared.stderr);
    const backup = await containerOf(engine, 'backup');
    assert.equal(await engine.inside(backup, 'cat', '/data/rows'), 'row\nrow');
  },
);
