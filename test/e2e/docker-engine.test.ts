/**
 * A stock Docker Engine as a node of a Skein cluster, beside a Skein worker that runs its tasks on an
 * engine of its own. What a task is given is checked from inside its container, on both.
 */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { hostname } from 'node:os';
import { after, before, describe, test } from 'node:test';
import { Code } from '../../src/shared/rpc/errors.ts';
import type { Init } from '../../src/shared/wire/runtime.ts';
import type { Node, Service, Task } from '../../src/shared/wire/gen/objects.ts';
import {
  type ContainerSpec,
  EndpointSpecResolutionMode,
  NodeSpecAvailability,
  type ServiceSpec,
} from '../../src/shared/wire/gen/specs.ts';
import type { LogMessage } from '../../src/shared/wire/gen/logbroker.ts';
import {
  IssuanceStatusState,
  MountType,
  NodeRole,
  NodeStatusState,
  PortConfigPublishMode,
  RestartPolicyRestartCondition,
  TaskState,
  UpdateConfigUpdateOrder,
} from '../../src/shared/wire/gen/types.ts';
import { type DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import type { Namespace } from '../support/lab-network.ts';
import { longTest, RUNS_LONG } from '../support/long.ts';
import type { Finished } from '../support/run.ts';
import { containerOf } from '../support/swarm.ts';
import { until } from '../support/until.ts';

const why = whyNoEngine();
const WORKER = 'skein-worker';
/** Ends at once when asked to. */
const FOREVER = "trap 'exit 0' TERM; while :; do sleep 1 & wait; done";

const shell = (script: string): readonly string[] => ['sh', '-c', script];

/** A service of one busybox task, or of `replicas`. */
function serviceSpec(
  name: string,
  container: Init<ContainerSpec> = {},
  replicas = 1,
): Init<ServiceSpec> & { readonly task: Init<ServiceSpec['task']> } {
  const { ANY } = RestartPolicyRestartCondition;
  const value: Init<ContainerSpec> = {
    image: 'busybox:latest',
    command: shell(FOREVER),
    stopGracePeriod: { seconds: 1 },
    ...container,
  };
  return {
    annotations: { name },
    task: {
      runtime: { case: 'container', value },
      restart: { condition: ANY, delay: { seconds: 0 } },
    },
    mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
  };
}

const HOST_PORT = {
  targetPort: 80,
  publishedPort: 8082,
  publishMode: PortConfigPublishMode.HOST,
} as const;

/** A web server with variables, labels, every kind of mount, a secret and a config. */
const containerWith = (
  folder: string,
  secretId: string,
  configId: string,
): Init<ContainerSpec> => ({
  command: shell(`mkdir /www; echo from a port > /www/index.html; httpd -p 80 -h /www; ${FOREVER}`),
  env: ['GREETING=hello world', 'EMPTY='],
  hostname: '{{.Service.Name}}-{{.Task.Slot}}',
  labels: { tint: 'blue' },
  dir: '/tmp',
  mounts: [
    { type: MountType.BIND, source: folder, target: '/bound' },
    { type: MountType.BIND, source: folder, target: '/read-only', readonly: true },
    { type: MountType.VOLUME, source: 'kept', target: '/volume' },
    { type: MountType.TMPFS, target: '/memory', tmpfsOptions: { sizeBytes: 1 << 20 } },
  ],
  secrets: [
    {
      secretId,
      secretName: 'pass',
      target: { case: 'file', value: { name: 'pass', uid: '7', gid: '8', mode: 0o400 } },
    },
  ],
  configs: [
    {
      configId,
      configName: 'conf',
      target: { case: 'file', value: { name: '/etc/app.conf', uid: '0', gid: '0', mode: 0o444 } },
    },
  ],
});

const tasksOn = (tasks: readonly Task[], node: Node): readonly Task[] =>
  tasks.filter((task) => task.nodeId === node.id);

const text = ({ data }: LogMessage): string => Buffer.from(data).toString();

const overlayAddress = ({ networks }: Task): string =>
  networks[0]?.addresses[0]?.split('/')[0] ?? 'none';

/** The same but for its last character. */
const altered = (word: string): string => word.slice(0, -1) + (word.endsWith('0') ? '1' : '0');

/** A place where tasks run: a node of the cluster, and the engine that has its containers. */
type Host = { readonly node: Node; readonly engine: DockerEngine; readonly namespace: Namespace };

const onNode = (node: Node, spec: ReturnType<typeof serviceSpec>): Init<ServiceSpec> => ({
  ...spec,
  task: { ...spec.task, placement: { constraints: [`node.id==${node.id}`] } },
});

describe('a stock Docker Engine in a Skein cluster', { skip: why ?? false }, () => {
  let lab: Lab;
  let stock: Omit<Host, 'node'>;
  let engineNode: Node;
  let workerNode: Node;
  let workerHost: Host;
  let rejoined: string;
  let refusals: ReturnType<typeof refusedJoins>;

  before(async () => {
    lab = new Lab();
    const [first, own] = await Promise.all([
      lab.startEngine('engine'),
      lab.startEngine('worker-engine'),
      lab.startManager(),
    ]);
    stock = first;
    // Lost nodes are noticed sooner.
    await lab.swarm.updateCluster((spec) => ({
      ...spec,
      dispatcher: { ...spec.dispatcher, heartbeatPeriod: { seconds: 2, nanos: 0 } },
    }));
    const address = `--engine-addr=unix://${own.engine.socketPath}`;
    await lab.startWorker(WORKER, '--executor=docker', address);
    workerNode = await lab.swarm.readyNode(WORKER, 30_000);
    workerHost = { ...own, node: workerNode };
    if (RUNS_LONG) refusals = refusedJoins(own.engine);
  });

  after(() => lab[Symbol.dispose]());

  const hosts = {
    'the stock engine': (): Host => ({ ...stock, node: engineNode }),
    "Skein's worker": (): Host => workerHost,
  };

  const onEngine = (spec: ReturnType<typeof serviceSpec>): Init<ServiceSpec> =>
    onNode(engineNode, spec);

  /** Runs one task of the service, hands it over, and removes the service. */
  async function withTask(
    spec: Init<ServiceSpec>,
    check: (container: string, task: Task, service: Service) => Promise<void>,
  ): Promise<void> {
    const service = await lab.swarm.createService(spec);
    const task = await lab.swarm.onlyTask(service);
    await check(containerOf(task), task, service);
    await lab.swarm.remove(service);
  }

  /** Starts the manager again and waits for both nodes, which reconnect after random delays. */
  async function restartManager(timeoutMs: number): Promise<void> {
    await lab.startManager();
    for (const node of [engineNode, workerNode]) {
      await lab.swarm.nodeIs(node.id, NodeStatusState.READY, timeoutMs);
      // READY may still be the stored state. Only a task that starts shows that the node is back.
      await withTask(onNode(node, serviceSpec('probe')), () => Promise.resolve());
    }
  }

  const containers = async (on = stock.engine): Promise<readonly string[]> =>
    (await on.docker('ps', '-q', '--no-trunc')).split('\n').filter((id) => id !== '');

  /** Joins with what cannot be right, one after the other: an engine tries for 10 s each time. */
  async function refusedJoins(on: DockerEngine) {
    const { worker } = (await lab.swarm.cluster()).rootCa.joinTokens;
    const [prefix, version, digest = '', secret = ''] = worker.split('-');
    const joining = (...parts: readonly (string | undefined)[]): Promise<Finished> =>
      on.try('swarm', 'join', '--token', parts.join('-'), lab.address);
    return [
      { answer: await joining('nonsense'), expected: /invalid join token/ },
      {
        answer: await joining(prefix, version, digest, altered(secret)),
        expected: /A valid join token is necessary to join this cluster/,
      },
      {
        answer: await joining(prefix, version, altered(digest), secret),
        expected: /remote CA does not match fingerprint/,
      },
    ];
  }

  async function scale(service: Service, replicas: number): Promise<void> {
    const { service: now } = await lab.swarm.control.GetService({ serviceId: service.id });
    assert.ok(now?.spec !== undefined);
    await lab.swarm.control.UpdateService({
      serviceId: now.id,
      serviceVersion: now.meta.version,
      spec: { ...now.spec, mode: { case: 'replicated', value: { replicas: BigInt(replicas) } } },
    });
  }

  /** What `skein …` prints, trimmed. */
  async function skein(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await lab.skein(...args);
    assert.equal(code, 0, stderr);
    return stdout.trim();
  }

  test('joins by docker swarm join and is READY', async () => {
    const token = await skein('cluster', 'token', 'worker', '-q');
    const answer = await stock.engine.docker('swarm', 'join', '--token', token, lab.address);
    assert.match(answer, /This node joined a swarm as a worker\./);
    const nodeId = await stock.engine.docker('info', '-f', '{{.Swarm.NodeID}}');
    engineNode = await lab.swarm.nodeIs(nodeId, NodeStatusState.READY, 10_000);
    assert.equal(engineNode.description?.hostname, hostname());
    assert.equal(engineNode.status.addr, stock.namespace.address);
    assert.match(engineNode.description?.engine?.engineVersion ?? '', /^\d+\./);
    const listed = (await skein('node', 'ls', '--format=json'))
      .split('\n')
      .find((line) => line.includes(nodeId));
    assert.match(listed ?? '', /"role":"worker".*"status":"ready"/);
    const managers = '{{range .Swarm.RemoteManagers}}{{.Addr}} {{end}}';
    assert.equal(await stock.engine.docker('info', '-f', managers), lab.address);
  });

  test('is not promoted where the cluster does not allow it', async () => {
    const { code, stderr } = await lab.skein('node', 'promote', engineNode.id);
    assert.equal(code, 1);
    assert.match(
      stderr,
      /is a Docker Engine, which cannot be a manager of this cluster unless it is allowed/,
    );
    assert.equal((await lab.swarm.node(engineNode.id)).spec.desiredRole, NodeRole.WORKER);
  });

  longTest('runs replicas of one service next to a Skein worker', async () => {
    const service = await lab.swarm.createService(serviceSpec('shared', {}, 4));
    const tasks = await lab.swarm.running(service, 4);
    assert.equal(tasksOn(tasks, workerNode).length, 2);
    const here = tasksOn(tasks, engineNode);
    const ids = here.map(containerOf);
    assert.deepEqual(new Set(await containers()), new Set(ids));
    for (const task of here) {
      const name = await stock.engine.docker('inspect', '-f', '{{.Name}}', containerOf(task));
      assert.equal(name, `/shared.${task.slot}.${task.id}`);
    }

    await scale(service, 6);
    const more = await lab.swarm.running(service, 6);
    assert.equal(tasksOn(more, engineNode).length, 3);
    assert.deepEqual(
      new Set(tasksOn(more, engineNode).map(containerOf)).intersection(new Set(ids)).size,
      2,
    );

    await lab.swarm.remove(service);
    assert.deepEqual(await containers(), []);
  });

  longTest('a container that ends is replaced', async () => {
    const service = await lab.swarm.createService(onEngine(serviceSpec('restarted')));
    const first = await lab.swarm.onlyTask(service);
    await stock.engine.docker('kill', containerOf(first));
    const second = await until('another task runs', 15_000, async () => {
      const [task] = await lab.swarm.running(service, 1);
      return task !== undefined && task.id !== first.id ? task : undefined;
    });
    assert.equal(second.slot, first.slot);
    const failed = (await lab.swarm.tasks(service)).find((task) => task.id === first.id);
    assert.equal(failed?.status.err, 'task: non-zero exit (137)');
    await lab.swarm.remove(service);
  });

  test('a job completes on the engine and a Skein worker, and runs again when it is updated', async () => {
    const slots = RUNS_LONG ? 4 : 2;
    const mode = { totalCompletions: BigInt(slots), maxConcurrent: 2n };
    const service = await lab.swarm.createService({
      ...serviceSpec('job', { command: shell('sleep 1') }),
      mode: { case: 'replicatedJob', value: mode },
    });
    const completed = (run: number): Promise<readonly Task[]> =>
      until(`run ${run} of the job is complete`, 60_000, async () => {
        const tasks = await lab.swarm.tasks(service);
        const ofRun = tasks.filter(({ jobIteration }) => jobIteration?.index === run);
        const isOver = ofRun.filter(({ status }) => status.state === TaskState.COMPLETE);
        return isOver.length === slots ? ofRun : undefined;
      });
    const first = await completed(0);
    assert.deepEqual(new Set(first.map(({ slot }) => slot)), new Set(Array(slots).keys()));
    const nodes = new Set(first.map(({ nodeId }) => nodeId));
    assert.deepEqual(nodes, new Set([engineNode.id, workerNode.id]));
    await skein('service', 'update', '--force', 'job');
    assert.equal((await completed(1)).length, slots);
    await lab.swarm.remove(service);
  });

  for (const [where, hostEntry] of Object.entries(hosts)) {
    longTest(`${where} gives a task the host network`, async () => {
      const { engine, namespace, node } = hostEntry();
      const { networks } = await lab.swarm.control.ListNetworks({});
      const host = networks.find((network) => network.spec.annotations.name === 'host');
      const spec = onNode(
        node,
        serviceSpec('host-network', {
          command: shell(
            `mkdir /www; echo from the host > /www/index.html; httpd -p 8081 -h /www; ${FOREVER}`,
          ),
        }),
      );
      const task = { ...spec.task, networks: [{ target: host?.id ?? 'none' }] };
      await withTask({ ...spec, task }, async (container) => {
        assert.match(
          await engine.inside(container, 'ip', '-o', '-4', 'addr', 'show', 'eth0'),
          new RegExp(`inet ${namespace.address}/24`),
        );
        const answer = await until('the port answers', 10_000, () =>
          fetch(`http://${namespace.address}:8081/`),
        );
        assert.equal(await answer.text(), 'from the host\n');
      });
    });

    // In CI, the Docker executor's own tests check this for Skein's worker.
    const onlyEngineInCi = where === 'the stock engine' ? test : longTest;
    void onlyEngineInCi(`${where} gives a task what its spec asks for`, async (t) => {
      const { engine, namespace, node } = hostEntry();
      const { control } = lab.swarm;
      const folder = lab.folder('mounted');
      writeFileSync(join(folder, 'given'), 'from outside');
      const data = Buffer.from('s3cret\0bytes');
      const { secret = assert.fail() } = await control.CreateSecret({
        spec: { annotations: { name: 'pass' }, data },
      });
      const { config = assert.fail() } = await control.CreateConfig({
        spec: { annotations: { name: 'conf' }, data: Buffer.from('key = value\n') },
      });
      // A service that is created again returns to the node that has its directory (BIND1).
      const name = `given-${node.id}`;
      const spec = {
        ...onNode(node, serviceSpec(name, containerWith(folder, secret.id, config.id))),
        endpoint: { ports: [HOST_PORT] },
      };
      const url = `http://${namespace.address}:${HOST_PORT.publishedPort}/`;
      await withTask(spec, async (container, task) => {
        const inside = (script: string): Promise<string> =>
          engine.inside(container, ...shell(script));

        await t.test(
          'the task has its environment, host name and labels, and no network',
          async () => {
            const environment = await inside('cat /proc/1/environ');
            assert.ok(environment.split('\0').includes('GREETING=hello world'), environment);
            assert.ok(environment.split('\0').includes('EMPTY='), environment);
            assert.equal(await inside('hostname; readlink /proc/1/cwd'), `${name}-1\n/tmp`);
            const label = '{{index .Config.Labels "tint"}}';
            assert.equal(await engine.docker('inspect', '-f', label, container), 'blue');
            assert.doesNotMatch(await inside('ip -o -4 addr'), new RegExp(namespace.address));
          },
        );

        await t.test('the task publishes a port of the host', async () => {
          const [reported] = task.status.portStatus?.ports ?? [];
          assert.deepEqual([reported?.targetPort, reported?.publishedPort], [80, 8082]);
          // A task runs before its program listens.
          const answer = await until('the port answers', 10_000, () => fetch(url));
          assert.equal(await answer.text(), 'from a port\n');
        });

        await t.test('the task has its mounts', async () => {
          const write = 'echo from inside > /bound/made; echo precious > /volume/file';
          assert.equal(await inside(`${write}; cat /bound/given`), 'from outside');
          assert.equal(readFileSync(join(folder, 'made'), 'utf8'), 'from inside\n');
          await assert.rejects(inside('touch /read-only/x'), /Read-only file system/);
          assert.match(await inside('df -k /memory'), /tmpfs +1024 /);
        });

        await t.test('the task has its secret and its config as files', async () => {
          const modes = await inside('stat -Lc "%a %u %g" /run/secrets/pass /etc/app.conf');
          assert.equal(modes, '400 7 8\n444 0 0');
          const contents = await inside('xxd -p /run/secrets/pass; cat /etc/app.conf');
          assert.equal(contents, `${data.toString('hex')}\nkey = value`);
          const memory = await inside('grep /run/secrets /proc/mounts');
          assert.match(memory, /tmpfs/, 'a secret never touches the disk');
        });
      });
      await assert.rejects(fetch(url), 'the port is free again');
      if (RUNS_LONG)
        await withTask(spec, async (container) => {
          assert.equal(await engine.inside(container, 'cat', '/volume/file'), 'precious');
        });
      await control.RemoveSecret({ secretId: secret.id });
      await control.RemoveConfig({ configId: config.id });
    });

    test(`${where} streams service logs: all, the last ones, and as they are written`, async () => {
      const { engine, node } = hostEntry();
      const spec = serviceSpec('logs', {
        command: shell(
          'for i in 1 2 3 4 5; do echo line $i; done; echo problem >&2; ' +
            "trap 'exit 0' TERM; while :; do [ -f /tmp/say ] && cat /tmp/say && rm /tmp/say; sleep 0.1; done",
        ),
      });
      await withTask(onNode(node, spec), async (container, task, service) => {
        const selector = { serviceIds: [service.id] };
        const ending = new AbortController();
        const read = async (tail: number): Promise<readonly LogMessage[]> =>
          Array.fromAsync(lab.swarm.logs({ selector, options: { tail } }, ending.signal));

        const all = await until('six lines were written', 10_000, async () => {
          const messages = await read(0);
          return messages.length === 6 ? messages : undefined;
        });
        const lines = (stream: number): readonly string[] =>
          all.filter((message) => message.stream === stream).map(text);
        assert.deepEqual(lines(1), ['line 1\n', 'line 2\n', 'line 3\n', 'line 4\n', 'line 5\n']);
        assert.deepEqual(lines(2), ['problem\n']);
        const context = { serviceId: service.id, nodeId: node.id, taskId: task.id };
        for (const message of all) assert.deepEqual(message.context, context);

        assert.deepEqual((await read(-3)).map(text), all.slice(-2).map(text));

        const listed = await lab.skein('service', 'logs', '--raw', '--tail=2', 'logs');
        assert.equal(listed.code, 0, listed.stderr);
        const shown = `${listed.stdout}${listed.stderr}`.trim().split('\n');
        assert.deepEqual(new Set(shown), new Set(all.slice(-2).map((m) => text(m).trim())));

        const options = { follow: true, tail: -1 };
        const received: string[] = [];
        const following = (async () => {
          for await (const message of lab.swarm.logs({ selector, options }, ending.signal)) {
            received.push(text(message));
          }
        })();
        // Said until it is heard: nobody is told when the engine has begun to listen.
        await until('what is said is heard', 10_000, async () => {
          await engine.inside(container, ...shell('echo hello > /tmp/new; mv /tmp/new /tmp/say'));
          return received.length > 0;
        });
        assert.equal(received[0], 'hello\n');
        ending.abort();
        await assert.rejects(following, { code: Code.CANCELLED });
      });
    });
  }

  /** Resolves when the engine and Skein's worker run these numbers of containers. */
  const haveContainers = (...counts: readonly [number, number]): Promise<boolean> =>
    until(`the nodes have ${counts.join(' and ')} containers`, 60_000, async () => {
      const lists = await Promise.all([containers(), containers(workerHost.engine)]);
      return lists.every(({ length }, at) => length === counts[at]);
    });

  test("a drain moves a node's replica and stops its global task, and rebalancing moves one back", async () => {
    const web = await lab.swarm.createService({
      ...serviceSpec('web', {}, 2),
      update: { order: UpdateConfigUpdateOrder.START_FIRST, monitor: { seconds: 1 } },
    });
    const mode = { case: 'global', value: {} } as const;
    const agent = await lab.swarm.createService({ ...serviceSpec('agent'), mode });
    for (const service of [web, agent]) await lab.swarm.running(service, 2, 60_000);
    await haveContainers(2, 2);
    await skein('node', 'update', '--availability=drain', WORKER);
    await lab.swarm.running(web, 2, 60_000);
    await haveContainers(3, 0);
    await skein('node', 'update', '--availability=active', WORKER);
    await lab.swarm.running(agent, 2, 60_000);
    const lopsided = await lab.swarm.running(web, 2, 60_000);
    await haveContainers(3, 1);

    assert.equal((await skein('rebalance')).match(/^Moved web\./gm)?.length, 1);
    const [kept = assert.fail()] = tasksOn(await lab.swarm.running(web, 2), engineNode);
    assert.ok(lopsided.some(({ id }) => id === kept.id));
    const name = await stock.engine.docker('inspect', '-f', '{{.Name}}', containerOf(kept));
    assert.equal(name, `/web.${kept.slot}.${kept.id}`);
    await haveContainers(2, 2);
    await Promise.all([web, agent].map((service) => lab.swarm.remove(service)));
    await haveContainers(0, 0);
  });

  test("[REC3] a crashed task's last lines are found after its service was removed", async () => {
    const create = (name: string, script: string, flag: string): Promise<string> => {
      const flags = ['-d', `--name=${name}`, `--constraint=node.id==${workerNode.id}`, flag];
      return skein('service', 'create', ...flags, 'busybox', ...shell(script));
    };
    const shows = (name: string, line: string): Promise<boolean> =>
      until(`${name} logs ${line}`, 60_000, async () =>
        (await skein('logs', '--raw', '--tail=1', `--grep=${line}`, name)).includes(line),
      );
    const crash = `seq ${RUNS_LONG ? 50_000 : 5000}; head -c 20000 /dev/zero | tr "\\0" x; echo; echo panic; exit 1`;
    await create('crash', crash, '--restart-condition=none');
    await create('tty', "trap 'echo bye; exit' TERM; echo up; sleep 999 & wait", '--tty');
    await shows('crash', 'panic');
    await shows('tty', 'up');
    await skein('service', 'rm', 'crash', 'tty');
    await until('no container is left', 60_000, async () => {
      return (await workerHost.engine.docker('ps', '-aq')) === '';
    });
    assert.equal(
      await skein('logs', '--raw', '--previous', '--tail=2', 'crash'),
      `${'x'.repeat(20_000)}\npanic`,
    );
    assert.match(await skein('logs', 'tty'), /^(tty\.1\.\w{12}@skein-worker) \| up\n\1 \| bye$/);
  });

  longTest('a paused node keeps its tasks and gets no more; a drained one loses them', async () => {
    const { PAUSE, DRAIN, ACTIVE } = NodeSpecAvailability;
    const availability = (value: NodeSpecAvailability): Promise<void> =>
      lab.swarm.updateNode(engineNode.id, (spec) => ({ ...spec, availability: value }));
    const service = await lab.swarm.createService(serviceSpec('moved', {}, 2));
    const [kept] = tasksOn(await lab.swarm.running(service, 2), engineNode);
    assert.ok(kept !== undefined);

    await availability(PAUSE);
    await scale(service, 4);
    const paused = await lab.swarm.running(service, 4);
    assert.deepEqual(tasksOn(paused, engineNode).map(containerOf), [containerOf(kept)]);
    assert.equal(tasksOn(paused, workerNode).length, 3);

    await availability(DRAIN);
    const drained = await until('the drained node has no task', 20_000, async () => {
      const tasks = await lab.swarm.running(service, 4);
      return tasksOn(tasks, engineNode).length === 0 ? tasks : undefined;
    });
    assert.equal(tasksOn(drained, workerNode).length, 4);
    await until('its containers have ended', 10_000, async () => (await containers()).length === 0);

    await availability(ACTIVE);
    await scale(service, 6);
    const active = await lab.swarm.running(service, 6);
    assert.equal(tasksOn(active, engineNode).length, 2);
    await lab.swarm.remove(service);
  });

  longTest(
    'overlay: tasks have the addresses that the cluster gave them, and find each other',
    async () => {
      const { VIP, DNSRR } = EndpointSpecResolutionMode;
      const { network } = await lab.swarm.control.CreateNetwork({
        spec: { annotations: { name: 'inner' } },
      });
      assert.ok(network !== undefined);
      const connected = (
        spec: Init<ServiceSpec>,
        mode: EndpointSpecResolutionMode,
      ): Promise<Service> =>
        lab.swarm.createService({
          ...spec,
          task: { ...spec.task, networks: [{ target: network.id }] },
          endpoint: { mode },
        });
      const command = shell(
        `mkdir /www; hostname > /www/index.html; httpd -p 80 -h /www; ${FOREVER}`,
      );
      const web = await connected(onEngine(serviceSpec('web', { command }, 2)), DNSRR);
      const front = await connected(onEngine(serviceSpec('front')), VIP);
      const [asking] = await lab.swarm.running(front, 1, 30_000);
      assert.ok(asking !== undefined);
      const ask = (...question: readonly string[]): Promise<string> =>
        stock.engine.inside(containerOf(asking), ...question);
      const given = (await lab.swarm.running(web, 2, 30_000)).map(overlayAddress);
      assert.match(
        await ask('ip', '-o', '-4', 'addr'),
        new RegExp(`inet ${overlayAddress(asking)}/24`),
      );
      const virtual = asking.endpoint?.virtualIps[0]?.addr.split('/')[0] ?? 'none';
      for (const [name, addresses] of [
        ['web', given],
        ['tasks.web', given],
        ['front', [virtual]],
        ['tasks.front', [overlayAddress(asking)]],
      ] as const) {
        await until(`${name} is found at ${addresses.join(' and ')}`, 10_000, async () => {
          const words = (await ask('nslookup', name)).split(/\s+/);
          return addresses.every((address) => words.includes(address));
        });
      }
      for (const address of given) {
        const page = await until('the task answers', 10_000, () =>
          ask('wget', '-qO-', `http://${address}/`),
        );
        assert.match(page, /^[0-9a-f]+$/);
      }
      await Promise.all([web, front].map((service) => lab.swarm.remove(service)));
      await lab.swarm.control.RemoveNetwork({ networkId: network.id });
    },
  );

  longTest('comes back to a manager that was killed, with its tasks untouched', async () => {
    const service = await lab.swarm.createService(serviceSpec('lasting', {}, 4));
    const tasks = await lab.swarm.running(service, 4);
    const here = await containers();
    assert.equal(here.length, 2);

    await lab.endManager('SIGKILL');
    await restartManager(15_000);
    // What the manager decides from now on reaches both, and what ran still runs.
    await scale(service, 6);
    const now = await lab.swarm.running(service, 6);
    const ids = new Set(now.map(({ id }) => id));
    assert.deepEqual(
      tasks.filter(({ id }) => !ids.has(id)),
      [],
    );
    assert.deepEqual(
      here.filter((id) => !tasksOn(now, engineNode).some((t) => containerOf(t) === id)),
      [],
    );
    assert.equal((await containers()).length, 3);
    await lab.swarm.remove(service);
  });

  longTest('renews its certificate when told to, and reconnects with the new one', async () => {
    const certificate = (): X509Certificate =>
      new X509Certificate(
        readFileSync(join(lab.folder('engine'), 'data/swarm/certificates/swarm-node.crt')),
      );
    const old = certificate().serialNumber;
    const service = await lab.swarm.createService(onEngine(serviceSpec('rotated')));
    const task = await lab.swarm.onlyTask(service);

    await lab.endManager('SIGTERM');
    const manager = await lab.managerHere();
    try {
      await lab.swarm.nodeIs(engineNode.id, NodeStatusState.READY, 15_000);
      const { ROTATE, ISSUED } = IssuanceStatusState;
      await manager.manager?.store.update((tx) => {
        const node = tx.nodes.get(engineNode.id);
        assert.ok(node !== undefined);
        const status = { state: ROTATE, err: '' };
        tx.nodes.update({ ...node, certificate: { ...node.certificate, status } });
      });
      await until('the engine has a new certificate', 15_000, async () => {
        const { status } = (await lab.swarm.node(engineNode.id)).certificate;
        return status.state === ISSUED && certificate().serialNumber !== old;
      });
    } finally {
      await manager.stop();
    }
    assert.equal(certificate().subject.split('\n').includes(`CN=${engineNode.id}`), true);

    // From now on the engine offers no ALPN when it connects.
    await restartManager(20_000);
    assert.equal(containerOf(await lab.swarm.onlyTask(service)), containerOf(task));
    await scale(service, 2);
    await lab.swarm.running(service, 2);
    await lab.swarm.remove(service);
  });

  longTest('a node that left is DOWN, its tasks are replaced, and it may join anew', async () => {
    const service = await lab.swarm.createService(serviceSpec('left', {}, 2));
    assert.equal(tasksOn(await lab.swarm.running(service, 2), engineNode).length, 1);
    await stock.engine.docker('swarm', 'leave');
    await lab.swarm.nodeIs(engineNode.id, NodeStatusState.DOWN, 20_000);
    const { status } = await lab.swarm.node(engineNode.id);
    assert.equal(status.message, 'heartbeat failure');
    const tasks = await until('the Skein worker runs both', 15_000, async () => {
      const running = await lab.swarm.running(service, 2);
      return tasksOn(running, workerNode).length === 2 ? running : undefined;
    });
    assert.equal(tasks.length, 2);
    // What a lost node still runs is known only when it comes back, or is given up.
    await lab.swarm.control.RemoveNode({ nodeId: engineNode.id });
    await lab.swarm.remove(service);

    const token = await skein('cluster', 'token', 'worker', '-q');
    await stock.engine.docker('swarm', 'join', '--token', token, lab.address);
    const nodeId = await stock.engine.docker('info', '-f', '{{.Swarm.NodeID}}');
    assert.notEqual(nodeId, engineNode.id);
    await lab.swarm.nodeIs(nodeId, NodeStatusState.READY, 10_000);
    rejoined = nodeId;
  });

  longTest('a node that is removed is turned away', async () => {
    await assert.rejects(lab.swarm.control.RemoveNode({ nodeId: rejoined }), {
      code: Code.FAILED_PRECONDITION,
    });
    await lab.swarm.control.RemoveNode({ nodeId: rejoined, force: true });
    const words = `node ${rejoined} was removed from swarm`;
    await until('the engine is told', 15_000, () => stock.engine.log().includes(words));
    await assert.rejects(lab.swarm.node(rejoined), { code: Code.NOT_FOUND });
  });

  longTest('a wrong token and a wrong digest are told to whoever joins', async () => {
    for (const { answer, expected } of await refusals) {
      assert.notEqual(answer.code, 0);
      assert.match(answer.stderr, expected);
    }
  });
});
