/** Managers of Skein's beside a real Docker Engine that manages a swarm: joining, being counted, taking over. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import Docker from 'dockerode';
import { dockerSocketBeside } from '../../src/main/cli/places.ts';
import { Channel } from '../../src/main/cluster/rpc/client.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import { dockerClient } from '../support/docker-api.ts';
import { assertSameAnswers } from '../support/docker-parity.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { type ManagerProcess, Managers } from '../support/managers.ts';
import { type Finished, tryRun } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 60_000;
const SNAPSHOT_EVERY = 10;
/** More than the engine's log keeps, so that a newcomer gets a snapshot. */
const WRITES = 35;

/** An engine with a swarm of its own, which runs one service and has compacted its log. */
async function usedSwarm(undo: Undo, network: LabNetwork) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-swarm-'));
  undo.add('remove the engine', () => rmSync(directory, { recursive: true, force: true }));
  const { address, prefix } = network.namespace();
  const engine = await DockerEngine.start({ directory, undo, prefix });
  await engine.docker('swarm', 'init', `--advertise-addr=${address}`, `--listen-addr=${address}`);
  const service = ['--name=kept', '--replicas=2', '--detach', '--no-resolve-image', 'busybox'];
  await engine.docker('service', 'create', '--stop-grace-period=0s', ...service, 'sleep', '99999');

  const api = new Docker({ socketPath: engine.socketPath, host: undefined, protocol: 'http' });
  const swarm = await api.swarmInspect();
  const raft = { SnapshotInterval: SNAPSHOT_EVERY, LogEntriesForSlowFollowers: 1 };
  await api.swarmUpdate({
    ...swarm.Spec,
    Raft: { ...swarm.Spec.Raft, ...raft },
    version: swarm.Version.Index,
  });
  for (let i = 0; i < WRITES; i += 1) await api.createSecret({ Name: `s${i}`, Data: 'eA==' });
  const token = await engine.docker('swarm', 'join-token', '--quiet', 'manager');
  return { engine, cluster: { address: `${address}:2377`, token } };
}

const containers = (engine: DockerEngine): Promise<string> =>
  until('both tasks run', TIMEOUT_MS, async () => {
    const ids = await engine.docker('ps', '--quiet', '--no-trunc', '--filter=name=kept');
    return ids.split('\n').length === 2 && ids.split('\n').toSorted().join();
  });

const skein = ({ socketPath }: ManagerProcess, ...words: readonly string[]): Promise<Finished> =>
  tryRun(...skeinCommand(), ...words, '--socket', socketPath);

async function statusIs(at: ManagerProcess, pattern: RegExp): Promise<void> {
  let last: Finished | undefined;
  try {
    await until(String(pattern), TIMEOUT_MS, async () => {
      last = await skein(at, 'cluster', 'status');
      return last.code === 0 && pattern.test(last.stdout + last.stderr);
    });
  } catch (cause) {
    throw new Error(`no ${pattern} in ${last?.stdout}${last?.stderr}`, { cause });
  }
}

/** The engine is a follower, and the only node that runs tasks. */
async function checkPlacedEarly(
  undo: Undo,
  engine: DockerEngine,
  manager: ManagerProcess,
): Promise<void> {
  const { control } = manager;
  const { network } = await control.CreateNetwork({ spec: { annotations: { name: 'inner' } } });
  const script = 'mkdir /www; echo placed > /www/index.html; httpd -f -p 80 -h /www';
  const container = { image: 'busybox', command: ['sh', '-c', script], stopGracePeriod: {} };
  const channel = new Channel({ to: 'socket', path: manager.socketPath });
  undo.add('close the watch', () => channel.close());
  const watch = channel.service('Watch').Watch({ entries: [{ kind: 'task', action: 1 }] });
  const creations = watch[Symbol.asyncIterator]();
  await creations.next();
  const { service } = await control.CreateService({
    spec: {
      annotations: { name: 'early' },
      mode: { case: 'replicated', value: { replicas: 2n } },
      task: {
        runtime: { case: 'container', value: container },
        networks: [{ target: network?.id ?? '' }],
      },
      endpoint: { ports: [{ targetPort: 80, publishedPort: 8080 }] },
    },
  });
  const created = await creations.next();
  const object = created.done === true ? undefined : created.value.events[0]?.object?.object;
  assert.equal(object?.case === 'task' && object.value.status.state, TaskState.ASSIGNED);
  await creations.return?.();
  const filters = { serviceIds: [service?.id ?? ''] };
  const tasks = await until('both tasks run', TIMEOUT_MS, async () => {
    const { tasks: all } = await control.ListTasks({ filters });
    return all.filter(({ status }) => status.state === TaskState.RUNNING).length === 2 && all;
  });
  assert.equal(tasks.length, 2, 'no task has failed');
  for (const { id, networks, status } of tasks) {
    const [ingress, inner] = networks.map(({ addresses }) => addresses.join());
    const format =
      '--format={{range .NetworksAttachments}}{{.Network.Spec.Name}} {{.Addresses}} {{end}}';
    assert.equal(
      await engine.docker('inspect', '--type=task', format, id),
      `ingress [${ingress}] inner [${inner}]`,
    );
    const inside = status.runtimeStatus?.value.containerId ?? '';
    const actual = await engine.inside(inside, 'ip', '-o', '-4', 'addr');
    for (const address of [ingress, inner]) assert.ok(actual.includes(`inet ${address}`), actual);
    const page = await until('the first task answers', TIMEOUT_MS, () =>
      engine.inside(
        inside,
        'wget',
        '-qO-',

        `http://${tasks[0]?.networks[1]?.addresses[0]?.split('/')[0]}/`,
      ),
    );
    assert.equal(page, 'placed');
  }
}

test(
  'Skein joins a swarm that has been in use, counts its engine, and goes on without it and with it',
  { skip: whyNoEngine() ?? false },
  async (t) => {
    using undo = new Undo();
    const network = new LabNetwork(undo);
    const { engine, cluster } = await usedSwarm(undo, network);
    const before = await containers(engine);
    const flags = ['--engine-addr', `unix://${engine.socketPath}`];
    const managers = new Managers(undo, { network, cluster, flags });
    const first = await managers.add();
    const second = await managers.add();
    const { secrets } = await second.control.ListSecrets({}, { timeoutMs: 20_000 });
    assert.equal(secrets.length, WRITES);
    await engine.docker('service', 'update', '--detach', '--label-add=with=skein', 'kept');
    await statusIs(first, /leader, a Docker Engine/);
    await t.test("Skein's Docker API answers as the engine's does", () =>
      assertSameAnswers({
        engine: dockerClient(engine.socketPath),
        skein: dockerClient(dockerSocketBeside(first.socketPath)),
      }),
    );

    // With the engine, one of the two is a majority.
    await second.daemon.stop();
    await statusIs(
      first,
      /Warning: 1 of 3 managers are unreachable; one more failure loses quorum/,
    );
    await first.daemon.stop();
    const forced = managers.again(second, '--force-new-cluster');
    forced.daemon.start();
    assert.equal((await forced.daemon.ended).code, 1);
    assert.match(
      forced.daemon.tail(),
      /the cluster is not lost: .*a Docker Engine at \S+:2377 is still running/,
    );
    for (const { daemon } of [first, second]) daemon.start();
    managers.all.splice(managers.all.indexOf(forced), 1, second);
    await statusIs(second, /leader(?!.*Warning)/s);

    const self = await engine.docker('info', '--format={{.Swarm.NodeID}}');
    await until('the engine is demoted', TIMEOUT_MS, () => engine.docker('node', 'demote', self));
    await statusIs(first, /led by m[12] at/);
    await until('the engine is a worker', TIMEOUT_MS, async () => {
      const role = await engine.docker('info', '--format={{.Swarm.ControlAvailable}}');
      return role === 'false';
    });
    const { services } = await first.control.ListServices({}, { timeoutMs: 20_000 });
    assert.deepEqual(
      services.map(({ spec }) => spec.annotations),
      [{ name: 'kept', labels: { with: 'skein' }, indices: [] }],
    );
    assert.equal(await containers(engine), before, 'no container was restarted');

    // The way back, once it is meant.
    const refused = await skein(first, 'node', 'promote', self);
    assert.match(refused.stderr, /is a Docker Engine, which cannot be a manager .* unless/);
    await skein(first, 'cluster', 'update', '--engine-managers', 'allowed');
    const promoted = await skein(first, 'node', 'promote', self);
    assert.equal(promoted.code, 0, promoted.stderr);
    await until('the engine answers as a manager', TIMEOUT_MS, async () =>
      /kept +replicated +2\/2/.test(await engine.docker('service', 'ls')),
    );
    assert.equal(await containers(engine), before);
    await t.test('[SVC82] an engine follows and runs tasks that are created with their node', () =>
      checkPlacedEarly(undo, engine, first),
    );
  },
);
