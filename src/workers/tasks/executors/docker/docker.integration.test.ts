/** The contract, and the Docker executor's own rules, on an engine of this test's own. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { promisify } from 'node:util';
import { Config, Secret, Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec, TaskSpec } from '../../../../shared/wire/gen/specs.ts';
import { MountType, PortConfigPublishMode, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { hostOfferOf, refuses } from '../../../../shared/model/placement/host-offer.ts';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { SOURCE_LABEL } from '../../../../shared/model/images/built.ts';
import { AWAITED_HEALTHY_LABEL, START_TIMEOUT_LABEL } from '../../../../shared/model/readiness.ts';
import { TRIAL_LABEL } from '../../../../shared/model/services/succession.ts';
import { containerOf } from '../../../../shared/spec/edit.ts';
import { one, readCompose, withFiles } from '../../../../shared/stack/testing/compose.ts';
import type { Dependencies } from '../../core/dependencies.ts';
import type { Names } from '../../names.ts';
import { until } from '../../../../../test/support/until.ts';
import { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { endOf, executorContract, logged, run, type Program } from '../contract.test.ts';
import { CancelledError, TemporaryError } from '../../../../shared/host/tasks/errors.ts';
import type { Controller, Executor } from '../executor.ts';
import { outcomeOf } from '../outcome.ts';
import { refusing } from '../refusing.ts';
import { dockerExecutor } from './executor.ts';
import { defaultEngineVersion } from './testing/engine-versions.ts';
import { IMAGE, OwnEngine, whyNoEngine } from './testing/own-engine.ts';

const sh = promisify(execFile);
const LOG = { info: () => undefined, warn: () => undefined };
const NODE = { nodeId: 'node1', hostname: '' };

const skip = await whyNoEngine();

let engine: OwnEngine | undefined;
let filesBase = '';
let ids = 0;

/** The engine of this file, in a network namespace of its own. */
function ownEngine(): OwnEngine {
  assert(engine !== undefined, 'the engine was started');
  return engine;
}

const open = (nodeId = NODE.nodeId, names?: Names): Executor =>
  dockerExecutor(
    { ...NODE, nodeId },
    { socketPath: ownEngine().socketPath, pull: 'missing', labels: { zone: 'a' } },
    LOG,
    names,
  );

type TaskInit = Omit<Init<Task>, 'spec'> & { readonly spec?: Init<TaskSpec> };

function taskOf(container: Init<ContainerSpec>, init: TaskInit = {}): Task {
  ids += 1;
  return Task.create({
    id: `task${ids}`,
    serviceId: 'service1',
    nodeId: NODE.nodeId,
    slot: ids,
    serviceAnnotations: { name: 'web' },
    ...init,
    spec: {
      ...init.spec,
      runtime: {
        case: 'container',
        value: { image: IMAGE, stopGracePeriod: { seconds: 1 }, ...container },
      },
    },
  });
}

const shell = (script: string): Init<ContainerSpec> => ({ command: ['sh', '-c', script] });

function programTask(program: Program): Task {
  switch (program.does) {
    case 'exit':
      return taskOf(shell(`echo out; echo err >&2; exit ${program.code}`));
    case 'serve':
      return taskOf(shell('trap "exit 0" TERM; echo on; while :; do sleep 600 & wait; done'));
    case 'resist':
      break;
  }
  const stopGracePeriod = { nanos: program.graceMs * 1e6 };
  return taskOf({ ...shell('trap "" TERM; echo on; while :; do sleep 1; done'), stopGracePeriod });
}

before(async () => {
  if (skip !== undefined) return;
  engine = await OwnEngine.start();
  filesBase = await mkdtemp(join(tmpdir(), 'skein-docker-'));
});

after(async () => {
  if (skip !== undefined) return;
  await engine?.stop();
  await rm(filesBase, { recursive: true, force: true });
});

executorContract(
  'docker',
  () =>
    Promise.resolve({
      open: () => Promise.resolve(open()),
      task: programTask,
      real: true,
      close: () => Promise.resolve(),
    }),
  skip,
);

const inspect = async (controller: Controller) => {
  const status = await controller.containerStatus();
  return ownEngine()
    .docker.getContainer(status?.containerId ?? '')
    .inspect();
};

const bridges = async () =>
  (await ownEngine().docker.listNetworks()).filter(({ Name }) => Name.startsWith('skein-'));

/** The container labels of a Compose service with these keys. */
const labelsFor = (keys: string): Readonly<Record<string, string>> =>
  containerOf(one(readCompose([`services: { a: { image: a, ${keys} } }`], withFiles({})))).labels;

const go = (): Cancellation => new Cancellation();

const probe = (check: string, extra = {}): Init<ContainerSpec> => ({
  ...shell('trap "exit 0" TERM; while :; do sleep 600 & wait; done'),
  healthcheck: {
    test: ['CMD-SHELL', check],
    interval: { nanos: 300e6 },
    timeout: { seconds: 5 },
    retries: 1,
    ...extra,
  },
});

const checkedImageTask = (labels: Record<string, string>, init: TaskInit = {}): Task => {
  const own = { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS, [SOURCE_LABEL]: 'image', ...labels };
  const serviceAnnotations = { name: 'web', labels: { ...own, [START_TIMEOUT_LABEL]: '1s' } };
  const program = shell('trap "exit 0" TERM; while :; do sleep 600 & wait; done');
  return taskOf({ ...program, image: 'checked' }, { ...init, serviceAnnotations });
};

/** As `KIND: TEXT`. */
const resultOf = (operation: Promise<void>): Promise<string> =>
  operation.then(
    () => 'done: ',
    (error: unknown) => {
      const outcome = outcomeOf(error);
      return `${outcome.kind}: ${'text' in outcome ? outcome.text : ''}`;
    },
  );

const startResultOf = async (controller: Controller): Promise<string> => {
  await controller.prepare(go());
  for (;;) {
    const result = await resultOf(controller.start(go()));
    if (!result.startsWith('temporary')) return result;
  }
};

const network = (id: string, init: { readonly ingress?: boolean } = {}) =>
  ({
    network: {
      id,
      spec: { annotations: { name: id }, ...init },
      ipam: { configs: [{ family: 4, subnet: '10.77.1.0/24', gateway: '10.77.1.1' }] },
    },
    aliases: ['alias1'],
  }) as const;

const file = (name: string, mode: number, uid = '0') => ({
  case: 'file' as const,
  value: { name, uid, gid: uid, mode },
});

const attached = (address: string): TaskInit => ({
  networks: [{ ...network('net1'), addresses: [`${address}/24`] }],
});

const predefined = (name: string) => ({
  network: {
    id: name,
    spec: { annotations: { name, labels: { 'com.docker.swarm.predefined': 'true' } } },
  },
});

const port = (targetPort: number, publishedPort: number, publishMode: 0 | 1) => ({
  name: `p${targetPort}`,
  targetPort,
  publishedPort,
  publishMode,
});

describe('docker', { skip: skip ?? false }, () => {
  let executor: Executor;
  before(() => {
    executor = open();
  });
  after(async () => {
    await executor.close();
  });

  const NONE: Dependencies = { secret: assert.fail, config: assert.fail };

  /** A controller whose container goes with the test. */
  const make = (task: Task, dependencies = NONE): Controller & AsyncDisposable => {
    const controller = executor.controller(task, dependencies);
    return Object.assign(controller, { [Symbol.asyncDispose]: () => controller.remove() });
  };

  test('[DOC1] names, labels and environment are those of the task', async () => {
    const task = taskOf(
      {
        labels: { a: 'spec', b: 'spec', 'com.docker.swarm.task.id': 'forged' },
        env: ['SLOT={{.Task.Slot}}', 'ARCH={{.Node.Platform.OS}}'],
        hostname: 'h-{{.Task.Slot}}',
      },
      {
        annotations: { labels: { b: 'task' } },
        assignedGenericResources: [
          { resource: { case: 'namedResourceSpec', value: { kind: 'gpu', value: 'g1' } } },
          { resource: { case: 'namedResourceSpec', value: { kind: 'gpu', value: 'g2' } } },
        ],
      },
    );
    await using controller = make(task);
    await controller.prepare(go());
    const { Name, Config: config } = await inspect(controller);
    assert.equal(Name, `/web.${task.slot}.${task.id}`);
    assert.deepEqual(config.Labels, {
      a: 'spec',
      b: 'task',
      'com.docker.swarm.task': '',
      'com.docker.swarm.task.id': task.id,
      'com.docker.swarm.task.name': `web.${task.slot}.${task.id}`,
      'com.docker.swarm.node.id': 'node1',
      'com.docker.swarm.service.id': 'service1',
      'com.docker.swarm.service.name': 'web',
    });
    for (const entry of [`SLOT=${task.slot}`, 'ARCH=linux', 'DOCKER_RESOURCE_GPU=g1,g2']) {
      assert.ok(config.Env.includes(entry), `${entry} in ${config.Env.join(' ')}`);
    }
    assert.equal(config.Hostname, `h-${task.slot}`);
  });

  test('[DOC50] a task reads and writes a loop device, as far as its permissions allow', async (t) => {
    const disk = join(filesBase, 'disk');
    await writeFile(disk, 'from the host\n'.padEnd(4096, '\0'));
    const device = (await sh('losetup', ['--find', '--show', disk])).stdout.trim();
    t.after(() => sh('losetup', ['--detach', device]));
    const offer = hostOfferOf((await executor.describe()).engine?.plugins);
    assert.ok(
      offer?.devices === 'unknown' || offer?.devices.includes(device.slice('/dev/'.length)),
    );
    const script =
      'read -r line </dev/disk; echo "$line"; { echo from the task >/dev/disk; } 2>/dev/null || echo denied';
    const outputWith = async (permissions: string): Promise<string> => {
      const labels = labelsFor(`devices: ["${device}:/dev/disk:${permissions}"]`);
      await using controller = make(taskOf({ ...shell(script), labels }));
      await run(controller);
      await controller.wait(go());
      return (await logged(controller)).join();
    };
    assert.match(await outputWith('r'), /from the host.*denied/);
    assert.doesNotMatch(await outputWith('rw'), /denied/);
    assert.match(await readFile(device, 'utf8'), /^from the task\n/);
  });

  test('[DOC177] cpu_shares, cpu_quota and cpu_period reach the engine', async (t) => {
    const { CPUShares: isSupported }: { CPUShares?: boolean } = await ownEngine().docker.info();
    if (isSupported !== true) {
      t.skip('the engine has no CPU controller');
      return;
    }
    const { engine: described } = await executor.describe();
    for (const name of ['shares', 'quota', 'period'])
      assert.equal(described?.labels[`com.skein.cpu-${name}`], 'true', name);
    const labels = labelsFor('cpu_shares: 512, cpu_quota: 25000, cpu_period: 50000');
    await using weighted = make(taskOf({ ...shell('true'), labels }));
    await weighted.prepare(go());
    const { CpuShares, CpuQuota, CpuPeriod } = (await inspect(weighted)).HostConfig;
    assert.deepEqual([CpuShares, CpuQuota, CpuPeriod], [512, 25_000, 50_000]);

    await using invalid = make(
      taskOf({ ...shell('true'), labels: { 'com.skein.cpu-shares': '1' } }),
    );
    await assert.rejects(invalid.prepare(go()), {
      name: 'FatalError',
      message: /from 2 to 262144/,
    });
  });

  test('[DOC50] privileged mode, namespaces, CPUs and GPUs reach the engine', async () => {
    const cpu =
      /^\d+/.exec(hostOfferOf((await executor.describe()).engine?.plugins)?.cpus ?? '')?.[0] ?? '';
    const labels = labelsFor(
      `privileged: true, pid: host, ipc: host, userns_mode: host, network_mode: none, cpuset: "${cpu}", gpus: [{ count: 2 }]`,
    );
    await using controller = make(taskOf({ ...shell('true'), labels }));
    await controller.prepare(go());
    const { HostConfig: host } = await inspect(controller);
    assert.deepEqual(
      [
        host.Privileged,
        host.PidMode,
        host.IpcMode,
        host.UsernsMode,
        host.NetworkMode,
        host.CpusetCpus,
      ],
      [true, 'host', 'host', 'host', 'none', cpu],
    );
    assert.deepEqual(host.DeviceRequests, [
      { Driver: '', Count: 2, DeviceIDs: [], Capabilities: [['gpu']], Options: {} },
    ]);

    await using newer = make(
      taskOf({ ...shell('true'), labels: { 'com.skein.host.uts': 'host' } }),
    );
    await assert.rejects(newer.prepare(go()), { name: 'FatalError', message: /no setting "uts"/ });
  });

  test('[DOC52] a node with --refuse rejects a task, and stops one that already runs', async () => {
    const strict = refusing(executor, ['devices']);
    assert.ok(refuses((await strict.describe()).engine?.plugins, 'devices'));
    const task = taskOf({
      ...shell('sleep 60'),
      labels: labelsFor('devices: ["/dev/null:/dev/x"]'),
    });
    const refusal = { name: 'FatalError', message: /--refuse devices, .* "\/dev\/null"$/ };
    await assert.rejects(strict.controller(task, NONE).prepare(go()), refusal);
    await using earlier = make(task);
    assert.equal(await earlier.containerStatus(), undefined);
    await run(earlier);
    await assert.rejects(strict.controller(task, NONE).wait(go()), refusal);
    assert.equal((await inspect(earlier)).State.Running, false);
  });

  test('[DOC2] the whole spec reaches the engine', async () => {
    const task = taskOf(
      {
        command: ['sh', '-c'],
        args: ['sleep 60'],
        dir: '/tmp',
        user: 'nobody',
        groups: ['2000'],
        readOnly: true,
        init: { value: true },
        stopSignal: 'SIGUSR1',
        hosts: ['10.0.0.9 db db.local'],
        dnsConfig: { nameservers: ['10.0.0.2'], search: ['example.org'], options: ['ndots:2'] },
        healthcheck: { test: ['CMD', 'true'], interval: { seconds: 7 }, retries: 4 },
        pidsLimit: 50,
        sysctls: { 'net.core.somaxconn': '99' },
        capabilityAdd: ['CAP_SYS_TIME'],
        capabilityDrop: ['CAP_CHOWN'],
        ulimits: [{ name: 'nofile', soft: 100, hard: 200 }],
        oomScoreAdj: 77,
        privileges: {
          noNewPrivileges: true,
          seccomp: { mode: 1 },
          selinuxContext: { disable: true },
        },
        mounts: [
          { type: MountType.TMPFS, target: '/scratch', tmpfsOptions: { sizeBytes: 65_536 } },
          { type: MountType.VOLUME, source: 'data', target: '/data', readonly: true },
        ],
      },
      {
        spec: {
          resources: {
            limits: { nanoCpus: 5e8, memoryBytes: 64 << 20 },
            reservations: { memoryBytes: 32 << 20 },
          },
        },
        logDriver: { name: 'json-file', options: { 'max-size': '1m' } },
      },
    );
    await using controller = make(task);
    await controller.prepare(go());
    const { Config: config, HostConfig: host } = await inspect(controller);
    assert.deepEqual([config.Entrypoint, config.Cmd], [['sh', '-c'], ['sleep 60']]);
    assert.deepEqual([config.WorkingDir, config.User], ['/tmp', 'nobody']);
    assert.partialDeepStrictEqual(config, { StopSignal: 'SIGUSR1' });
    assert.deepEqual(config.Healthcheck?.Test, ['CMD', 'true']);
    assert.deepEqual([config.Healthcheck?.Interval, config.Healthcheck?.Retries], [7e9, 4]);
    assert.deepEqual(host.GroupAdd, ['2000']);
    assert.deepEqual([host.ReadonlyRootfs, host.Init, host.PidsLimit], [true, true, 50]);
    assert.deepEqual(host.ExtraHosts, ['db:10.0.0.9', 'db.local:10.0.0.9']);
    assert.deepEqual([host.Dns, host.DnsSearch], [['10.0.0.2'], ['example.org']]);
    assert.deepEqual(host.Sysctls, { 'net.core.somaxconn': '99' });
    assert.deepEqual([host.CapAdd, host.CapDrop], [['CAP_SYS_TIME'], ['CAP_CHOWN']]);
    assert.deepEqual(host.Ulimits, [{ Name: 'nofile', Soft: 100, Hard: 200 }]);
    assert.equal(host.OomScoreAdj, 77);
    assert.deepEqual(host.SecurityOpt, [
      'label=disable',
      'seccomp=unconfined',
      'no-new-privileges',
    ]);
    assert.deepEqual(
      [host.NanoCpus, host.Memory, host.MemoryReservation],
      [5e8, 64 << 20, 32 << 20],
    );
    assert.deepEqual(host.LogConfig, { Type: 'json-file', Config: { 'max-size': '1m' } });
    const types = host.Mounts?.map((mount: { Type: string }) => mount.Type);
    assert.deepEqual(types, ['tmpfs', 'volume']);
  });

  test('[DOC2] swap is left out where there is no limit of memory to add it to', async () => {
    for (const [memoryBytes, swap] of [
      [0, 0],
      [64 << 20, 96 << 20],
    ] as const) {
      const resources = { limits: { memoryBytes }, swapBytes: { value: 32 << 20 } };
      await using controller = make(taskOf({}, { spec: { resources } }));
      await controller.prepare(go());
      assert.equal((await inspect(controller)).HostConfig.MemorySwap, swap);
    }
  });

  test('[DOC9] the socket decides which engine it is, whatever the environment says', async (t) => {
    const environment = {
      DOCKER_HOST: 'tcp://127.0.0.1:1',
      DOCKER_CERT_PATH: '/nowhere',
      DOCKER_TLS_VERIFY: '1',
    };
    Object.assign(process.env, environment);
    t.after(() => Object.keys(environment).forEach((name) => delete process.env[name]));
    const other = open();
    assert.equal((await other.describe()).hostname, (await ownEngine().docker.info()).Name);
    await other.close();
  });

  test('[DOC11] a mount with an option that this engine does not know is refused', async () => {
    const { ApiVersion } = await ownEngine().docker.version();
    const volume = { type: MountType.VOLUME, source: 'parts', target: '/data' };
    const mounts = [{ ...volume, volumeOptions: { subpath: 'absent' } }];
    await using controller = make(taskOf({ mounts }));
    const prepared = controller.prepare(go()).then(() => controller.start(go()));
    const isOld = Number(ApiVersion.split('.')[1]) < 45;
    await assert.rejects(prepared, isOld ? /volume subpath requires Docker Engine/ : /absent/);
  });

  test('[DOC3] an image that cannot be pulled fails with the registry’s error', async () => {
    await using controller = make(taskOf({ image: 'nowhere.invalid/absent:1' }));
    const expected =
      /No such image: nowhere\.invalid\/absent:1 \(pulling it failed: .*nowhere\.invalid/s;
    await assert.rejects(controller.prepare(go()), expected);
    const id = (await ownEngine().docker.getImage(IMAGE).inspect()).Id;
    await using byId = make(taskOf({ image: id, command: ['true'] }));
    const startedMs = performance.now();
    await byId.prepare(go());
    assert.ok(performance.now() - startedMs < 20_000, 'a local image asks nobody');
  });

  test('[DOC4] a bind source that is missing is made only when that is wished', async () => {
    const source = join(filesBase, 'made');
    const bind = { type: MountType.BIND, source, target: '/data' };
    await using refused = make(taskOf({ mounts: [bind] }));
    await assert.rejects(refused.prepare(go()), /bind source path does not exist: .*made/);
    const mounts = [{ ...bind, bindOptions: { createmountpoint: true } }];
    await using accepted = make(taskOf({ ...shell('echo hello > /data/file'), mounts }));
    await run(accepted);
    assert.equal(await endOf(accepted), undefined);
    assert.equal(await readFile(join(source, 'file'), 'utf8'), 'hello\n');
    await using strange = make(taskOf({ mounts: [{ type: MountType.CLUSTER, target: '/x' }] }));
    await assert.rejects(strange.prepare(go()), /cannot mount \/x: unsupported mount type/);
  });

  test('[DOC5] a task with a health check has started when it is healthy', async () => {
    await using controller = make(taskOf(probe('touch /tmp/probed')));
    await run(controller);
    const { State } = await inspect(controller);
    assert.equal(State.Health?.Status, 'healthy');
  });

  test('[DOC5] an unhealthy task is shut down and fails', async () => {
    await using never = make(taskOf(probe('false')));
    await never.prepare(go());
    await assert.rejects(
      never.start(go()),
      /^FatalError: dockerexec: unhealthy container; last check: ".*code 1"$/,
    );
    assert.equal((await inspect(never)).State.Running, false);
    await using later = make(taskOf(probe('test ! -e /tmp/sick')));
    await run(later);
    const waiting = endOf(later);
    const status = await later.containerStatus();
    const container = ownEngine().docker.getContainer(status?.containerId ?? '');
    const exec = await container.exec({ Cmd: ['touch', '/tmp/sick'] });
    await exec.start({});
    assert.match(String(await waiting), /dockerexec: unhealthy container/);
  });

  test("[DOC122] [DOC123] an image's check stops only a task that replaces a serving one", async () => {
    const { docker } = ownEngine();
    const Healthcheck = { Test: ['CMD', 'cat', '/tmp/fine'], Interval: 300e6, Retries: 1 };
    const template = await docker.createContainer({ Image: IMAGE, Cmd: ['true'], Healthcheck });
    await template.commit({ repo: 'checked' });
    await template.remove();
    const inside = async (controller: Controller, ...Cmd: string[]): Promise<void> => {
      const container = docker.getContainer((await inspect(controller)).Id);
      await (await container.exec({ Cmd })).start({});
    };
    const awaited = { [AWAITED_HEALTHY_LABEL]: 'true' };

    await using worker = make(checkedImageTask({}));
    assert.equal(await startResultOf(worker), 'done: ');
    const workerEnd = resultOf(worker.wait(go()));

    await using update = make(
      checkedImageTask(awaited, { annotations: { labels: { [TRIAL_LABEL]: '' } } }),
    );
    assert.match(
      await startResultOf(update),
      /^fatal: start timeout: .*No such file.*disable: true }$/,
    );

    const task = checkedImageTask(awaited);
    await using first = make(task);
    const late = await startResultOf(first);
    assert.match(late, /^done: start timeout: .*No such file.*disable: true }$/);
    first.close();
    const status = { ...task.status, state: TaskState.RUNNING, err: late.slice('done: '.length) };
    await using adopted = make({ ...task, status });
    await inside(adopted, 'touch', '/tmp/fine');
    assert.equal(await resultOf(adopted.wait(go())), 'temporary: ');
    await inside(adopted, 'rm', '/tmp/fine');
    assert.match(await resultOf(adopted.wait(go())), /^temporary: dockerexec: unhealthy container/);
    await inside(adopted, 'touch', '/tmp/fine');
    assert.equal(await resultOf(adopted.wait(go())), 'temporary: ');

    const { State } = await inspect(worker);
    assert.deepEqual([State.Running, State.Health?.Status], [true, 'unhealthy']);
    await worker.shutdown(go());
    assert.doesNotMatch(await workerEnd, /unhealthy/);
  });

  test('[DOC201] an unhealthy task is stopped only if it has listened on a port', async () => {
    const labels = { [DEFAULTS_LABEL]: COMPOSE_DEFAULTS };
    for (const [program, expected] of [
      ['sleep 600', /^temporary: dockerexec: unhealthy container/],
      ['httpd -f -p 8080', /^fatal: dockerexec: unhealthy container/],
    ] as const) {
      const container = {
        ...probe('test ! -e /tmp/sick'),
        ...shell(`trap "exit 0" TERM; ${program} & wait`),
      };
      await using controller = make(
        taskOf(container, { serviceAnnotations: { name: 'a', labels } }),
      );
      assert.equal(await startResultOf(controller), 'done: ');
      const running = ownEngine().docker.getContainer((await inspect(controller)).Id);
      await (await running.exec({ Cmd: ['touch', '/tmp/sick'] })).start({});
      assert.match(await resultOf(controller.wait(go())), expected);
      await controller.shutdown(go());
    }
  });

  const DEPENDENCIES: Dependencies = {
    secret: (id) => Secret.create({ id, spec: { data: Buffer.from('hush') } }),
    config: (id) =>
      Config.create({
        id,
        spec: {
          data: Buffer.from('{{.Service.Name}} {{secret "pass"}}'),
          templating: { name: 'golang' },
        },
      }),
  };

  test('[DOC6] secrets and configs are files, in memory, with their mode and owner', async () => {
    const script =
      'cat /run/secrets/pass /etc/app.conf; stat -c "%a %u" /run/secrets/pass /etc/app.conf';
    const task = taskOf({
      ...shell(`${script}; touch /run/secrets/pass 2>/dev/null && echo written`),
      secrets: [{ secretId: 's', secretName: 'pass', target: file('pass', 0o400) }],
      configs: [
        { configId: 'c', configName: 'conf', target: file('/etc/app.conf', 0o444, '65534') },
      ],
    });
    const controller = make(task, DEPENDENCIES);
    await run(controller);
    await endOf(controller);
    const lines = await logged(controller, { stderr: false });
    assert.deepEqual(lines, ['stdout: hushweb hush400 0', 'stdout: 444 65534']);
    const { Mounts } = await inspect(controller);
    const source = Mounts.find((mount) => mount.Destination === '/run/secrets/pass')?.Source ?? '';
    const mountPoint = await sh('stat', ['-f', '-c', '%T', source]);
    assert.equal(mountPoint.stdout.trim(), 'tmpfs');
    await controller.remove();
    await assert.rejects(stat(source), { code: 'ENOENT' });
  });

  test('[DOC6] what a task may not see stops it before its container is made', async () => {
    const target = { case: 'file' as const, value: { name: 'x' } };
    const task = taskOf({ secrets: [{ secretId: 's', secretName: 'x', target }] });
    const dependencies: Dependencies = {
      ...NONE,
      secret: (id) => {
        throw new Error(`secret ${id} not found`);
      },
    };
    await using controller = make(task, dependencies);
    await assert.rejects(controller.prepare(go()), /secret s not found/);
    assert.equal(await controller.containerStatus(), undefined);
  });

  test('[DOC7] tasks of one network reach each other by name at their own addresses', async () => {
    await using server = make(
      taskOf(
        shell('trap "exit 0" TERM; while :; do sleep 600 & wait; done'),
        attached('10.77.1.10'),
      ),
    );
    await run(server);
    const script = 'ip addr; nslookup web; nslookup alias1; ping -c 1 -W 5 10.77.1.10';
    const client = make(taskOf(shell(script), attached('10.77.1.11')));
    await run(client);
    const end = await endOf(client);
    const text = (await logged(client)).join('\n');
    assert.equal(end, undefined, text);
    assert.match(text, /inet 10\.77\.1\.11\/24/);
    assert.match(text, /10\.77\.1\.10/);
    await client.remove();
    await server.remove();
    assert.deepEqual(await bridges(), []);
  });

  test('[DOC13] a bridge stays for a container that has not started yet', async () => {
    const last = make(taskOf({ command: ['true'] }, attached('10.77.1.10')));
    await using next = make(taskOf({ command: ['true'] }, attached('10.77.1.11')));
    await last.prepare(go());
    await next.prepare(go());
    await last.remove();
    assert.equal((await bridges()).length, 1);
  });

  for (const who of ['this worker', 'another']) {
    test(`[DOC13] a container asks the mesh though ${who} takes the last task off its bridge meanwhile`, async (t) => {
      let meanwhile: (() => Promise<void>) | undefined;
      const serve = async (): Promise<boolean> => {
        await meanwhile?.();
        meanwhile = undefined;
        return (await bridges()).length > 0;
      };
      const own = open(NODE.nodeId, { announce: () => undefined, serve });
      const other = open('node2', { announce: () => undefined, serve });
      t.after(() => Promise.all([own.close(), other.close()]));
      const leaving = taskOf({ command: ['true'] }, attached('10.77.1.10'));
      const last = (who === 'another' ? other : own).controller(leaving, NONE);
      await last.prepare(go());

      meanwhile = () => last.remove();
      const next = own.controller(taskOf({ command: ['true'] }, attached('10.77.1.11')), NONE);
      await using _ = { [Symbol.asyncDispose]: () => next.remove() };
      await run(next);
      const { HostConfig, NetworkSettings } = await inspect(next);
      assert.equal(HostConfig.Dns?.[0], '10.77.1.1');
      assert.doesNotMatch(JSON.stringify(NetworkSettings.Networks), /alias1/);
    });
  }

  test('[NAM6] a restarted worker serves the networks of a container that is still starting', async (t) => {
    const task = taskOf({ command: ['sleep', '600'] }, attached('10.77.1.10'));
    await using first = make(task);
    await run(first);
    const serve = t.mock.fn(() => Promise.resolve(true));
    const announce = t.mock.fn<Names['announce']>();
    const restarted = open(NODE.nodeId, { announce, serve });
    t.after(() => restarted.close());
    await restarted.controller(task, NONE).start(go());
    assert.equal(serve.mock.callCount(), 1);
    assert.deepEqual(
      announce.mock.calls.map(({ arguments: [reported] }) => reported.isHealthy),
      [false],
    );
  });

  test('[DOC7] a container gets the host’s network or none as asked, and the ingress network is left out', async () => {
    // Docker 28 stores the default network under its name.
    const byDefault = defaultEngineVersion() === '28' ? 'bridge' : 'default';
    for (const [networks, mode] of [
      [[predefined('host')], 'host'],
      [[predefined('none')], 'none'],
      [[network('ingress1', { ingress: true })], byDefault],
      [[], byDefault],
    ] as const) {
      await using controller = make(taskOf({ command: ['true'] }, { networks }));
      await controller.prepare(go());
      assert.equal((await inspect(controller)).HostConfig.NetworkMode, mode);
    }
  });

  test('[DOC8] published ports are told, each once, also when the engine chose', async () => {
    const { HOST, INGRESS } = PortConfigPublishMode;
    const task = taskOf(shell('trap "exit 0" TERM; while :; do sleep 600 & wait; done'), {
      networks: [network('net2')],
      endpoint: { ports: [port(80, 8080, HOST), port(81, 0, HOST), port(82, 8082, INGRESS)] },
    });
    await using controller = make(task);
    await run(controller);
    const ports = (await controller.portStatus())?.ports.toSorted(
      (a, b) => a.targetPort - b.targetPort,
    );
    assert.deepEqual(
      ports?.map((found) => [found.name, found.targetPort]),
      [
        ['p80', 80],
        ['p81', 81],
      ],
    );
    assert.equal(ports?.[0]?.publishedPort, 8080);
    assert.ok((ports?.[1]?.publishedPort ?? 0) > 1024);
  });

  test('[DOC10] containers of others are left alone', async () => {
    await using mine = make(taskOf(shell('sleep 60')));
    await run(mine);
    const other = open('node2');
    assert.deepEqual(await other.leftovers(), []);
    const theirs = taskOf(shell('true'), { annotations: { name: 'same' } });
    const second = taskOf(shell('true'), { annotations: { name: 'same' } });
    await using first = make(theirs);
    await first.prepare(go());
    await using clash = make(second);
    await assert.rejects(clash.prepare(go()), /container name "\/same" is already in use/);
    await other.close();
  });

  test('[DOC9] an engine that goes away is waited for, and its containers are found again', async () => {
    await using controller = make(taskOf(shell('sleep 60')));
    await run(controller);
    const waiting = endOf(controller);
    await ownEngine().kill();
    assert.ok((await waiting) instanceof TemporaryError, String(await waiting));
    await assert.rejects(controller.prepare(go()), TemporaryError);
    await ownEngine().launch();
    const end = await endOf(controller);
    assert.match(String(end), /its Docker Engine was restarted/);
    assert.match(String((await controller.containerStatus())?.exitCode), /^1\d\d$/);
  });

  test('[EXE4] a cancelled pull or start ends at once', async () => {
    await using controller = make(taskOf(probe('false', { interval: { seconds: 60 } })));
    await controller.prepare(go());
    const cancellation = go();
    const starting = assert.rejects(controller.start(cancellation), CancelledError);
    await until('it runs', 60_000, async () => (await inspect(controller)).State.Running);
    cancellation.cancel();
    await starting;
    assert.equal((await inspect(controller)).State.Running, true);
  });

  test('[EXE9] a task with a terminal has a log', async () => {
    const script = 'echo out; echo err >&2; head -c 20000 /dev/zero | tr "\\0" x; echo';
    await using controller = make(taskOf({ ...shell(script), tty: true }));
    await run(controller);
    await endOf(controller);
    const lines = ['out', 'err', 'x'.repeat(16_384), 'x'.repeat(20_000 - 16_384)];
    assert.deepEqual(
      await logged(controller),
      lines.map((line) => `stdout: ${line}`),
    );
    await writeFile(join(filesBase, 'done'), '');
  });
});
