/**
 * All that says who is who is replaced in a cluster of three managers, a Skein worker and two stock Docker Engines:
 * new tasks start on each of the three all the while, and those that ran before notice nothing.
 */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, describe, test } from 'node:test';
import { NodeStatusState, TaskState } from '../../src/shared/wire/gen/types.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { type ManagerProcess, Managers } from '../support/managers.ts';
import { killMarked } from '../support/programs.ts';
import { SecretPlugin } from '../support/secret-plugin.ts';
import { filesContaining } from '../support/files-containing.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 120_000;
const CALL = { timeoutMs: 5000 } as const;
const HOUR_MS = 3_600_000;
const WORKERS = 3;
const TEXTS = {
  secret: 'what the secret says',
  driven: 'what the plugin gives',
  config: 'what the config says',
  variable: `SKEIN_TEST_IDENTITY=${process.pid}`,
} as const;
const ON_WORKERS = ['--quiet', '--constraint=node.role==worker', '--stop-grace-period=0s'];
/** Succeeds where a task has all three files, in a container or as a process. */
const HAS_FILES =
  'cd ${SKEIN_SECRETS_DIR:-/run/secrets} && grep -q says stored && grep -q gives driven && ' +
  'grep -q says $SKEIN_CONFIGS_DIR/site';
const FILES = ['--secret=stored', '--secret=driven', '--config=site', `--env=${TEXTS.variable}`];

describe('identity changes while a mixed cluster works', { skip: whyNoEngine() ?? false }, () => {
  const undo = new Undo();
  const plugin = new SecretPlugin(() => ({ Value: Buffer.from(TEXTS.driven).toString('base64') }));
  const engines: DockerEngine[] = [];
  /** Of every node. */
  const certificateFolders: string[] = [];
  const over = new AbortController();
  let managers: Managers;
  /** The one that commands go to, which never stops. */
  let door: ManagerProcess;
  let worker: ManagerProcess;
  let kept: readonly string[];
  let rounds = 0;
  let working: Promise<void>;

  async function skein(words: readonly string[], input = ''): Promise<string> {
    const { code, stdout, stderr } = await door.skein(words, input);
    assert.equal(code, 0, `skein ${words.join(' ')}: ${stderr}`);
    return stdout;
  }

  const create = (name: string, flags: readonly string[], script: string): Promise<string> =>
    skein([
      'service',
      'create',
      `--name=${name}`,
      ...ON_WORKERS,
      ...flags,
      'busybox',
      'sh',
      '-c',
      script,
    ]);

  async function tasksOf(name: string, state: TaskState): Promise<readonly string[]> {
    const { services } = await door.control.ListServices({ filters: { names: [name] } }, CALL);
    const [{ id: serviceId } = assert.fail(name)] = services;
    const { tasks } = await door.control.ListTasks({ filters: { serviceIds: [serviceId] } }, CALL);
    return tasks.flatMap(({ id, status }) => (status.state === state ? [id] : [])).toSorted();
  }

  /** Job after job, each of which has to succeed on every worker. */
  async function work(): Promise<void> {
    while (!over.signal.aborted) {
      const name = `round-${rounds}`;
      const flags = ['--detach', '--mode=global-job', '--restart-condition=none', ...FILES];
      await until(`${name} has run on every worker`, TIMEOUT_MS, async () => {
        const { services } = await door.control.ListServices({ filters: { names: [name] } }, CALL);
        // A write fails while the leader changes.
        if (services.length === 0) await create(name, flags, HAS_FILES);
        return (await tasksOf(name, TaskState.COMPLETE)).length === WORKERS;
      });
      rounds += 1;
    }
  }

  /** What each node has on its own disk. */
  const certificates = (): readonly X509Certificate[] =>
    certificateFolders.map(
      (folder) => new X509Certificate(readFileSync(join(folder, 'swarm-node.crt'))),
    );

  before(async () => {
    const folder = mkdtempSync(join(tmpdir(), 'skein-identity-'));
    undo.add(`remove ${folder}`, () => rmSync(folder, { recursive: true, force: true }));
    undo.add('end the tasks', () => killMarked(TEXTS.variable));
    await plugin.listen(join(folder, 'vault.sock'));
    const network = new LabNetwork(undo);
    managers = new Managers(undo, { network, flags: [`--plugin-dir=${folder}`] });
    await managers.start(3);
    door = managers.all[2] ?? assert.fail();
    worker = await managers.addWorker('w', { executor: 'process', env: {} });
    for (const { stateDir } of [...managers.all, worker])
      certificateFolders.push(join(stateDir, 'certificates'));
    const token = await skein(['cluster', 'token', 'worker', '--quiet']);
    for (const directory of [join(folder, 'e1'), join(folder, 'e2')]) {
      mkdirSync(directory);
      const { prefix } = network.namespace();
      const engine = await DockerEngine.start({ directory, undo, prefix, flags: ['--debug'] });
      await engine.docker('swarm', 'join', '--token', token, door.address);
      engines.push(engine);
      certificateFolders.push(join(directory, 'data/swarm/certificates'));
    }
    await skein(['secret', 'create', 'stored', '-'], TEXTS.secret);
    await skein(['secret', 'create', '--driver=vault', 'driven']);
    await skein(['config', 'create', 'site', '-'], TEXTS.config);
    await create('kept', ['--mode=global', ...FILES], `${HAS_FILES} && exec sleep 100000`);
    kept = await tasksOf('kept', TaskState.RUNNING);
    assert.equal(kept.length, WORKERS);
    working = work();
  });

  afterEach(async () => {
    // One that began after the test's last step.
    const wanted = rounds + 2;
    await Promise.race([working, until('new tasks start', TIMEOUT_MS, () => rounds >= wanted)]);
    assert.deepEqual(await tasksOf('kept', TaskState.RUNNING), kept);
  });

  after(async () => {
    await using ends = new AsyncDisposableStack();
    ends.use(undo);
    ends.use(plugin);
    over.abort();
    await working;
  });

  test('after a rotation of the root CA, the new root has signed every certificate', async () => {
    const old = await skein(['cluster', 'ca']);
    await skein(['cluster', 'ca', '--rotate']);
    const root = await skein(['cluster', 'ca']);
    assert.notEqual(root, old);
    const { publicKey } = new X509Certificate(root);
    for (const each of certificates()) assert.ok(each.verify(publicKey), each.subject);
  });

  test('tokens rotate, and the old one lets nobody in', async () => {
    const late = await managers.prepare();
    managers.all.pop();
    for (const role of ['worker', 'manager']) {
      const old = await skein(['cluster', 'token', role, '--quiet']);
      assert.notEqual(await skein(['cluster', 'token', role, '--rotate', '--quiet']), old);
    }
    late.daemon.start();
    assert.equal((await late.daemon.ended).code, 1);
    assert.match(late.daemon.tail(), /valid join token/i);
  });

  test('[KEY3] all network keys rotate, and engines still tell each other of their containers', async () => {
    for (let step = 1; step <= 3; step += 1) {
      await skein(['cluster', 'update', '--rotate-network-keys']);
      await until('both engines have dropped a key', TIMEOUT_MS, () =>
        engines.every((engine) => engine.log().match(/Remove Key/g)?.length === step),
      );
    }
    await skein(['network', 'create', 'inner']);
    const flags = [
      '--replicas=2',
      '--replicas-max-per-node=1',
      '--network=inner',
      '--endpoint-mode=dnsrr',
    ];
    await create('web', flags, 'exec sleep 100000');
    for (const engine of engines) {
      const container = await engine.docker('ps', '--quiet', '--filter=name=web');
      await until('both containers are known', TIMEOUT_MS, async () => {
        const answer = await engine.inside(container, 'nslookup', '-type=a', 'tasks.web.');
        return new Set(answer.match(/\b10(?:\.\d+){3}/g)).size === 2;
      });
    }
  });

  test('a manager is locked and unlocked; no file of it or of the worker tells what is secret', async () => {
    await skein(['cluster', 'update', '--autolock', 'true']);
    const key = await skein(['cluster', 'unlock-key', '--quiet']);
    const [firstManager = assert.fail()] = managers.all;
    const keyFile = join(firstManager.stateDir, 'certificates/swarm-node.key');
    await until('its key is locked', TIMEOUT_MS, () => readFileSync(keyFile).includes('ENCRYPTED'));
    await firstManager.daemon.kill();
    firstManager.daemon.start();
    await until('it waits for the key', TIMEOUT_MS, async () =>
      (await firstManager.skein(['service', 'ls'])).stderr.includes('this manager is locked'),
    );
    for (const { stateDir } of [firstManager, worker]) {
      // A running node can rename a file during the scan.
      const found = await until('its files are read', TIMEOUT_MS, () =>
        filesContaining(stateDir, key, ...Object.values(TEXTS)),
      );
      assert.deepEqual(found, []);
    }
    assert.equal((await firstManager.skein(['cluster', 'unlock'], key)).code, 0);
    await managers.nodeIs(firstManager.name, NodeStatusState.READY);
  });

  test('every node renews its certificate for one of an hour', async () => {
    await skein(['cluster', 'update', '--cert-expiry', '1h']);
    await until('none lives longer', TIMEOUT_MS, () =>
      certificates().every(({ validToDate }) => validToDate.getTime() < Date.now() + 1.1 * HOUR_MS),
    );
  });
});
