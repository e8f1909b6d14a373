/** Commands as they are typed, against the control service over a store in memory. */
import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { Config } from '@oclif/core';
import { Cluster, Node, Service, Task } from '../../shared/wire/gen/objects.ts';
import { BackupHeader, StatusResponse } from '../../shared/wire/gen/operations.ts';
import type { ServiceSpec } from '../../shared/wire/gen/specs.ts';
import { LogMessage, LogStream } from '../../shared/wire/gen/logbroker.ts';
import {
  NodeRole,
  NodeStatusState,
  TaskState,
  UpdateStatusUpdateState,
} from '../../shared/wire/gen/types.ts';
import { BackupFile } from '../backup/backup-file.ts';
import type { ClientCommand } from '../cli/client-command.ts';
import { CommandError, ExitCode } from '../cli/command-error.ts';
import { containerOf } from '../spec/edit.ts';
import {
  type ControlSocket,
  FakeTerminal,
  openControlSocket,
} from '../cli/testing/control-socket.ts';
import { Code, RpcError } from '../rpc/errors.ts';
import { COMMANDS } from './index.ts';

const ready = { state: NodeStatusState.READY };
const NODES = [
  Node.create({
    id: 'node1',
    role: NodeRole.MANAGER,
    spec: { desiredRole: NodeRole.MANAGER },
    status: ready,
    description: { hostname: 'm1' },
  }),
  Node.create({
    id: 'node2',
    status: { state: NodeStatusState.DOWN, message: 'heartbeat failure' },
    description: { hostname: 'w1', resources: { nanoCpus: 2e9, memoryBytes: 1024 } },
    spec: { annotations: { labels: { zone: 'a' } } },
  }),
];
const CLUSTER = Cluster.create({
  id: 'cluster1',
  spec: { annotations: { name: 'default' }, caConfig: { nodeCertExpiry: { seconds: 7_776_000 } } },
  rootCa: {
    caCert: Buffer.from('root'),
    joinTokens: { worker: 'SWMTKN-1-w', manager: 'SWMTKN-1-m' },
  },
});

/** One of three managers, the other two of which are gone. */
const ALONE = { raftId: 1n, clusterId: 'cluster1', nodeId: 'node1', hostname: 'm1', term: 3 };
const LOST = { member: { raftId: 2n, addr: '10.0.0.2:2377' }, error: '10.0.0.2:2377 is gone' };

type ClientCommandName = {
  [K in keyof typeof COMMANDS]: Awaited<ReturnType<(typeof COMMANDS)[K]>> extends new (
    argv: string[],
    config: Config,
  ) => ClientCommand
    ? K
    : never;
}[keyof typeof COMMANDS];

describe('commands', () => {
  let socket: ControlSocket;
  let config: Config;
  let directory: string;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'skein-commands-'));
    config = await Config.load(join(import.meta.dirname, '..', '..', '..'));
    socket = await openControlSocket({
      cluster: CLUSTER,
      nodes: NODES,
      operations: {
        Status: ({ withPeers }) =>
          StatusResponse.create({ manager: ALONE, peers: withPeers ? [LOST, LOST] : [] }),
        Backup: async (_request, _caller, sink) => {
          const header = BackupHeader.create({ clusterId: 'cluster1', index: 70 });
          await sink.write({ part: { case: 'header', value: header } });
          await sink.write({ part: { case: 'piece', value: Buffer.from('all there is') } });
        },
        RotateDataKey: () => ({}),
      },
      logs: {
        SubscribeLogs: async (request, _caller, sink) => {
          const context = { taskId: 'task1', nodeId: 'node2' };
          const { tail = 0, follow = false } = request.options ?? {};
          const line = (stream: LogStream, text: string) =>
            LogMessage.create({ context, stream, data: Buffer.from(text) });
          await sink.write({
            messages: [
              line(LogStream.LOG_STREAM_STDOUT, `tail ${tail} follow ${follow}\n`),
              line(LogStream.LOG_STREAM_STDERR, 'no newline'),
            ],
          });
          throw new RpcError(
            Code.UNKNOWN,
            'warning: incomplete log stream. node n9 is not available',
          );
        },
      },
    });
  });
  before(stuckService);
  after(() => rm(directory, { recursive: true }));
  after(() => socket[Symbol.asyncDispose]());

  const err = `no suitable node (${'insufficient resources on 2 nodes; '.repeat(5)})`;

  /** A service with a task that waits and one that has failed, for the tests that look at tasks. */
  async function stuckService(): Promise<void> {
    const [serviceId = ''] = await lines('service:create', '-d', '--name', 'stuck', 'alpine');
    const common = { serviceId, nodeId: 'node2', serviceAnnotations: { name: 'stuck' } };
    await socket.store.update((tx) => {
      tx.tasks.create(
        Task.create({
          ...common,
          id: 'task1',
          slot: 1,
          desiredState: TaskState.RUNNING,
          status: { state: TaskState.PENDING, err },
        }),
      );
      tx.tasks.create(
        Task.create({
          ...common,
          id: 'task0',
          slot: 1,
          desiredState: TaskState.SHUTDOWN,
          status: { state: TaskState.FAILED, err: 'task: non-zero exit (3)' },
        }),
      );
    });
  }

  async function run(
    name: ClientCommandName,
    argv: readonly string[],
    terminal = new FakeTerminal(),
    { path } = socket,
  ): Promise<FakeTerminal> {
    const Named = await COMMANDS[name]();
    const command: ClientCommand = new Named(['--socket', path, ...argv], config);
    command.terminal = terminal;
    await command.run();
    return terminal;
  }

  function specOf(name: string): ServiceSpec {
    const services = socket.store.view((view) => [...view.services.all()]);
    const found = services.find(({ spec }) => spec.annotations.name === name);
    return found?.spec ?? assert.fail(`service ${name} is there`);
  }

  const secretTargets = (name: string): readonly (string | undefined)[] =>
    containerOf(specOf(name)).secrets.map(({ target }) => target?.value.name);

  async function lines(name: ClientCommandName, ...argv: string[]): Promise<readonly string[]> {
    return (await run(name, argv)).stdout.trimEnd().split('\n');
  }

  async function json(name: ClientCommandName, ...argv: string[]): Promise<readonly unknown[]> {
    return (await lines(name, '--format', 'json', ...argv)).map((line): unknown =>
      JSON.parse(line),
    );
  }

  const fails = (name: ClientCommandName, argv: readonly string[], text: RegExp): Promise<void> =>
    assert.rejects(run(name, argv), (error) => {
      assert.ok(error instanceof Error);
      assert.match(error.message, text);
      return true;
    });

  test('service create takes everything after the image as the command', async () => {
    const words = [
      '--detach',
      '--name',
      'ping',
      '-e',
      'A=1',
      '-p',
      '8080:80',
      'alpine',
      'ping',
      '-c',
      '3',
      '--',
      'host',
    ];
    const [id = ''] = await lines('service:create', ...words);
    assert.match(id, /^[0-9a-z]{25}$/);
    const [service] = await json('service:inspect', 'ping');
    assert.partialDeepStrictEqual(service, {
      id,
      spec: {
        annotations: { name: 'ping' },
        mode: { replicated: { replicas: 1 } },
        task: {
          runtime: {
            container: { image: 'alpine', args: ['ping', '-c', '3', '--', 'host'], env: ['A=1'] },
          },
          restart: { condition: 'any' },
        },
        endpoint: {
          ports: [{ publishedPort: 8080, targetPort: 80, protocol: 'tcp', publishMode: 'ingress' }],
        },
      },
    });
  });

  test('service create reads a file of variables as Windows saves it', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'skein-env-'));
    const file = join(folder, 'x.env');
    try {
      for (const encoding of ['utf8', 'utf16le'] as const) {
        await writeFile(file, '\ufeffA=1\r\nB=é\r\n', encoding);
        const [id = ''] = await lines('service:create', '-d', '--env-file', file, 'alpine');
        const [service] = await json('service:inspect', id);
        assert.partialDeepStrictEqual(service, {
          spec: { task: { runtime: { container: { env: ['A=1', 'B=é'] } } } },
        });
        await run('service:rm', [id]);
      }
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  test('jobs are created, and listed with how far they are', async () => {
    const job = ['-d', '--mode', 'replicated-job', '--replicas', '5', '--max-concurrent', '2'];
    await run('service:create', [...job, '--name', 'import', 'alpine']);
    await run('service:create', ['-d', '--mode', 'global-job', '--name', 'sweep', 'alpine']);
    const listed = (await lines('service:ls')).join('\n');
    assert.match(listed, /import +replicated-job +0\/2 \(0\/5 completed\) /);
    assert.match(listed, /sweep +global-job +0\/0 \(0\/0 completed\) /);
    await run('service:rm', ['import', 'sweep']);
  });

  test('ports that no node routes are told when they are published, and in the list', async () => {
    const create = ['-d', '--name', 'port', '--publish', '7001:80', 'alpine'];
    const warning = /^Warning: nobody answers on the ports of service port \(\*:7001->80\/tcp\): /;
    const created = await run('service:create', create);
    assert.match(created.stderr, warning);
    assert.match(created.stderr, /: no node of this cluster serves it\n$/);
    const more = ['-d', '--publish-add', 'mode=host,published=7002,target=81', 'port'];
    assert.match((await run('service:update', more)).stderr, warning);
    assert.equal((await run('service:update', ['-d', '--env-add', 'A=1', 'port'])).stderr, '');
    const list = ['service:ls', '--filter', 'name=port'] as const;
    const unserved = (await lines(...list)).join('\n');
    assert.match(unserved, /\*:7001->80\/tcp \(not served\), \*:7002->81\/tcp \(host\)/);

    const engine = Node.create({ id: 'engine', status: ready, description: { engine: {} } });
    await socket.store.update((tx) => tx.nodes.create(engine));
    assert.match((await lines(...list)).join('\n'), /\*:7001->80\/tcp, /);
    const fewer = await run('service:update', ['-d', '--publish-rm', '81', 'port']);
    assert.equal(fewer.stderr, '');
    await socket.store.update((tx) => tx.nodes.remove('engine'));
    await run('service:rm', ['port']);
  });

  test('a service that no node could ever run is refused at once', async () => {
    const plugins = [{ type: 'Runtime', name: 'process' }];
    const node = (id: string) => Node.create({ id, description: { engine: { plugins } } });
    await using processes = await openControlSocket({ nodes: [node('a'), node('b')] });
    const create = (...words: readonly string[]): Promise<FakeTerminal> =>
      run('service:create', ['-d', '--name', ...words], new FakeTerminal(), processes);
    await assert.rejects(create('x', 'nginx'), {
      message: /^service x has no command, and no node .* runs images/,
    });
    await create('x', 'nginx', 'sleep', '1');
    await processes.store.update((tx) => tx.nodes.create(Node.create({ id: 'engine' })));
    await create('y', 'nginx');
  });

  test('tasks go by the names that lists show, and by their nodes', async () => {
    assert.deepEqual(await lines('node:ps', '--no-all', '--format', '{{.ID}}', 'w1'), ['task1']);
    assert.deepEqual(await lines('node:ps', '-q'), ['']);
    assert.deepEqual(await lines('node:inspect', '--format', '{{.ID}}', 'self'), ['node1']);
    const [task] = await json('task:inspect', 'stuck.1');
    assert.partialDeepStrictEqual(task, { id: 'task1' });
    await fails('task:inspect', ['stuck.2'], /^task stuck\.2 not found$/);
  });

  test('a service has a name even when none is given', async () => {
    await run('service:create', ['--detach', 'docker.io/library/nginx:1.27']);
    const names = (await json('service:ls', '--filter', 'name=nginx-')).length;
    assert.equal(names, 1);
  });

  test('a wrong value names its flag, what is wrong, and an example', async () => {
    for (const [flag, value, text] of [
      ['--publish', '80:80:80', /^--publish: "80" in "80:80:80" is not an address of a node/],
      ['--limit-memory', '10x', /^--limit-memory: "10x" is not a size; write e\.g\. 64m/],
      [
        '--restart-condition',
        'maybe',
        /^--restart-condition: .*write one of none, on-failure, any/,
      ],
      ['--update-delay', '5', /^--update-delay: "5" is not a duration; write e\.g\. 10s/],
      ['--mount', 'source=a', /^--mount: "source=a" has no target/],
      ['--replicas', '-1', /^--replicas: .*from 0 up/],
      ['--timeout', 'soon', /^--timeout: "soon" is not a duration/],
    ] as const) {
      await assert.rejects(run('service:create', ['-d', flag, value, 'alpine']), (error) => {
        assert.ok(error instanceof CommandError);
        assert.equal(error.exitCode, ExitCode.USAGE);
        assert.match(error.message, text);
        return true;
      });
    }
    await fails(
      'service:create',
      ['-d', '--mode', 'global', '--replicas', '2', 'alpine'],
      /^--replicas: replicas can only/,
    );
    await fails('service:create', ['-d', '--secret', 'nope', 'alpine'], /^secret nope not found/);
    await fails('service:create', ['-d', '--env-file', '/nope', 'alpine'], /^--env-file \/nope: /);
    const taken = ['-d', '--name', 'taken', 'alpine'];
    await run('service:create', taken);
    await fails('service:create', taken, /service taken already exists/);
  });

  test('service update adds, removes, scales, goes back', async () => {
    await run('service:create', [
      '-d',
      '--name',
      'edit',
      '--env',
      'A=1',
      '--env',
      'B=2',
      '-l',
      'x=1',
      'alpine:1',
    ]);
    await run('service:update', [
      '-d',
      '--env-rm',
      'A',
      '--env-add',
      'C=3',
      '--image',
      'alpine:2',
      '--args',
      'sh -c "a b"',
      '--force',
      'edit',
    ]);
    const [changed] = await json('service:inspect', 'edit');
    assert.partialDeepStrictEqual(changed, {
      spec: {
        annotations: { labels: { x: '1' } },
        task: {
          forceUpdate: 1,
          runtime: {
            container: { image: 'alpine:2', args: ['sh', '-c', 'a b'], env: ['B=2', 'C=3'] },
          },
        },
      },
    });
    await fails('service:update', ['-d', 'edit'], /^no changes detected$/);
    await run('service:update', ['-d', '--rollback', 'edit']);
    await fails('service:update', ['-d', '--image', 'x y', 'edit'], /not a valid repository\/tag/);
    assert.deepEqual(await lines('service:scale', '-d', 'edit=4'), ['edit scaled to 4']);
    const [scaled] = await json('service:ls', '--filter', 'name=edit');
    assert.partialDeepStrictEqual(scaled, { desired: 4, running: 0, image: 'alpine:1' });
    await fails('service:scale', ['-d', 'edit'], /is not SERVICE=REPLICAS/);
  });

  test('names, ids and beginnings of ids find a service; nothing and many are errors', async () => {
    const [id = ''] = await lines('service:create', '-d', '--name', 'found', 'alpine');
    const [other] = await lines('service:create', '-d', '--name', 'other', 'alpine');
    const both = await json('service:inspect', 'found', 'other');
    assert.partialDeepStrictEqual(both, [{ id }, { id: other }]);
    const documents = (await run('service:inspect', ['found', 'other'])).stdout.split('---\n');
    assert.equal(documents.length, 2);
    for (const reference of ['found', id, id.slice(0, 10)]) {
      assert.partialDeepStrictEqual((await json('service:inspect', reference))[0], { id });
    }
    await fails('service:inspect', ['nothing'], /^service nothing not found$/);
    await fails('service:inspect', [], /^name at least one service$/);
    await socket.store.update((tx) => {
      for (const node of ['ambiguous1', 'ambiguous2']) tx.nodes.create(Node.create({ id: node }));
    });
    await fails('node:inspect', ['ambiguous'], /^node ambiguous is ambiguous \(2 matches found\)$/);
    await run('node:rm', ['--force', 'ambiguous1', 'ambiguous2']);
  });

  test('tasks show why they wait, whole', async () => {
    const table = (await run('service:ps', ['stuck'], new FakeTerminal({ columns: 100 }))).stdout;
    assert.ok(table.replaceAll(/\s+/g, ' ').includes(err), table);
    assert.match(table, /stuck\.1 .*w1 .*running .*pending/);
    assert.deepEqual(await lines('task:ls', '-q', '--filter', 'service=stuck'), ['task1']);
    assert.deepEqual(await lines('task:ls', '-q', '-a', '--filter', 'service=stuck'), [
      'task1',
      'task0',
    ]);
    assert.deepEqual(
      await lines('service:ps', '-q', '--filter', 'desired-state=shutdown', 'stuck'),
      ['task0'],
    );
    assert.partialDeepStrictEqual(await json('task:ls', '--filter', 'service=stuck'), [
      { state: 'pending', desiredState: 'running', error: err, node: 'w1', service: 'stuck' },
    ]);
    assert.partialDeepStrictEqual(await json('task:inspect', 'task0'), [
      { status: { state: 'failed' } },
    ]);
    await fails('task:ls', ['--filter', 'color=red'], /KEY is one of id, name/);
    await fails('task:ls', ['--filter', 'state=tired'], /write one of new, pending/);
  });

  test('logs keep stdout and stderr apart, and say when they are not whole', async () => {
    const terminal = new FakeTerminal();
    await assert.rejects(run('service:logs', ['--tail', '3', 'stuck'], terminal), {
      message: /^warning: incomplete log stream/,
    });
    assert.equal(terminal.stdout, 'stuck.1@w1 | tail -4 follow false\n');
    assert.equal(terminal.stderr, 'stuck.1@w1 | no newline\n');
    const raw = new FakeTerminal();
    await assert.rejects(run('service:logs', ['--raw', '-f', 'task1'], raw), /incomplete/);
    assert.equal(raw.stdout, 'tail 0 follow true\n');
    await fails('service:logs', ['nothing'], /there is no service and no task called nothing/);
    await fails('service:logs', ['--since', 'later', 'stuck'], /^--since: "later" is not a time/);
  });

  test('create waits, and gives up in time with the reason', async () => {
    const terminal = new FakeTerminal();
    const words = ['--name', 'never', '--timeout', '300ms', 'alpine'];
    await assert.rejects(run('service:create', words, terminal), (error) => {
      assert.ok(error instanceof CommandError);
      assert.equal(error.exitCode, ExitCode.TIMEOUT);
      assert.match(error.message, /service never did not converge in time, 0 of 1 tasks are ready/);
      return true;
    });
    assert.equal(terminal.stderr, 'never: 0/1 ready\n');
  });

  test('the exit code tells how an update ended', async () => {
    await run('service:create', ['-d', '--name', 'rolls', 'alpine']);
    for (const [state, exitCode, text] of [
      [
        UpdateStatusUpdateState.PAUSED,
        ExitCode.PAUSED,
        'the update of service rolls is paused: why',
      ],
      [
        UpdateStatusUpdateState.ROLLBACK_COMPLETED,
        ExitCode.ROLLED_BACK,
        'service rolls was rolled back: why',
      ],
    ] as const) {
      const unwatch = socket.store.watch(({ changes }) => {
        for (const change of changes) {
          if (change.kind !== 'service' || change.action !== 'update') continue;
          const service = change.object;
          if (service.updateStatus !== undefined) continue;
          void socket.store.update((tx) =>
            tx.services.update(
              Service.create({ ...service, updateStatus: { state, message: 'why' } }),
            ),
          );
        }
      });
      try {
        await assert.rejects(run('service:update', ['--force', 'rolls']), (error) => {
          assert.ok(error instanceof CommandError);
          assert.deepEqual([error.exitCode, error.message], [exitCode, text]);
          return true;
        });
      } finally {
        unwatch();
      }
    }
  });

  test('a rollback that was asked for is no failure', async () => {
    await run('service:create', ['-d', '--name', 'back', '--replicas', '0', 'alpine:1']);
    await run('service:update', ['-d', '--image', 'alpine:2', 'back']);
    const unwatch = socket.store.watch(({ changes }) => {
      for (const change of changes) {
        if (change.kind !== 'service') continue;
        const { updateStatus } = change.object;
        if (updateStatus?.state !== UpdateStatusUpdateState.ROLLBACK_STARTED) continue;
        const state = UpdateStatusUpdateState.ROLLBACK_COMPLETED;
        const done = Service.create({ ...change.object, updateStatus: { ...updateStatus, state } });
        void socket.store.update((tx) => tx.services.update(done));
      }
    });
    try {
      await run('service:update', ['--rollback', 'back']);
    } finally {
      unwatch();
    }
    assert.deepEqual(
      await lines('service:ls', '--filter', 'name=back', '--format', '{{.Name}} {{.Image}}'),
      ['back alpine:1'],
    );
    await run('service:rollback', ['-d', 'back']);
    const image = '{{.Spec.TaskTemplate.ContainerSpec.Image}}';
    assert.deepEqual(await lines('service:inspect', '--format', image, 'back'), ['alpine:2']);
  });

  test('what is said twice, and differently, is refused and not half taken', async () => {
    for (const [flag, first, second] of [
      ['--generic-resource', 'apple=3', 'apple=4'],
      ['--mount', 'type=volume,source=a,target=/data', 'type=volume,source=b,target=/data'],
    ] as const) {
      const words = [flag, first, flag, second, 'alpine'];
      const why = new RegExp(
        `^${flag}: "${first}" and "${second}" contradict each other; give `,
        'u',
      );
      await fails('service:create', ['-d', '--name', 'twice', ...words], why);
    }
  });

  test('service update takes away what is named, and nothing else', async () => {
    await run('secret:create', ['cert'], new FakeTerminal({ input: 'abc' }));
    for (const name of ['near', 'far']) await run('network:create', [name]);
    const words = ['--publish', '7011:80', '--publish', '7012:80', '--network', 'near'];
    const secrets = ['source=cert,target=front', 'source=cert,target=back'];
    const all = [...words, '--network', 'far', ...secrets.flatMap((text) => ['--secret', text])];
    await run('service:create', ['-d', '--name', 'less', '-e', 'A=1', ...all, 'alpine']);
    assert.deepEqual(secretTargets('less'), ['front', 'back']);

    await run('service:update', ['-d', '--publish-rm', '7012:80', '--network-rm', 'near', 'less']);
    const changed = specOf('less');
    assert.deepEqual(
      changed.endpoint?.ports.map(({ publishedPort }) => publishedPort),
      [7011],
    );
    assert.equal(changed.task.networks.length, 1);
    for (const [flag, text, why] of [
      ['--secret-rm', 'typo', /^--secret-rm: "typo" is not there to be removed; there is cert$/],
      ['--publish-rm', '81', /^--publish-rm: "81" is not there .*; there is 7011:80\/tcp$/],
      ['--env-rm', 'B', /^--env-rm: "B" is not there .*; there is A$/],
      ['--mount-rm', '/data', /^--mount-rm: "\/data" is not there .*; there is none$/],
      ['--network-rm', 'typo', /^network typo not found$/],
      ['--network-rm', 'near', /^--network-rm: "near" is not there .*; there is far$/],
    ] as const) {
      await fails('service:update', ['-d', flag, text, '--env-add', 'A=2', 'less'], why);
    }
    assert.deepEqual(specOf('less'), changed);
    await run('service:update', ['-d', '--secret-rm', 'cert', 'less']);
    assert.deepEqual(secretTargets('less'), []);
    await run('service:rm', ['less']);
    await run('secret:rm', ['cert']);
    await run('network:rm', ['near', 'far']);
  });

  test('nodes: list, filter, label, drain, remove', async () => {
    assert.deepEqual(await lines('node:ls', '-q'), ['node1', 'node2']);
    assert.deepEqual(await lines('node:ls', '-q', '--filter', 'label=zone=a'), ['node2']);
    assert.deepEqual(await lines('node:ls', '-q', '--filter', 'role=manager'), ['node1']);
    assert.match((await run('node:ls', [])).stdout, /node2 +w1 +down +active +heartbeat failure/);
    await run('node:update', [
      '--availability',
      'drain',
      '--label-add',
      'disk=ssd',
      '--label-rm',
      'zone',
      'w1',
    ]);
    assert.partialDeepStrictEqual((await json('node:ls', '--filter', 'name=w1'))[0], {
      availability: 'drain',
      labels: { disk: 'ssd' },
      cpus: 2,
      memoryBytes: 1024,
      leader: false,
    });
    const again = await run('node:update', ['--availability', 'drain', 'w1']);
    assert.deepEqual([again.stdout, again.stderr], ['node2\n', 'No change for node w1\n']);
    await fails('node:update', ['w1'], /^say what to change/);
    await fails('node:update', ['--label-rm', 'typo', 'w1'], /node w1 has no label "typo"$/);
    await fails('node:rm', ['m1', 'nope'], /cluster manager[^]*\nError: node nope not found/);
  });

  test('nodes: promote and demote, with what stands in the way', async () => {
    await fails('node:promote', ['m1', 'nope'], /^node nope not found$/);
    const same = await run('node:promote', ['m1']);
    assert.deepEqual([same.stdout, same.stderr], ['m1\n', 'Node m1 is already a manager\n']);
    await fails('node:promote', ['w1'], /^node w1 is a Docker Engine, which cannot be a manager/);
    await fails('node:demote', ['m1'], /^attempting to demote the last manager of the swarm$/);
    assert.equal((await run('node:demote', ['w1'])).stderr, 'Node w1 is already a worker\n');
    await fails('node:demote', [], /^name at least one node$/);
    const description = { hostname: 'w2', engine: { plugins: [{ type: 'Runtime', name: 'x' }] } };
    await socket.store.update((tx) => tx.nodes.create(Node.create({ id: 'node3', description })));
    assert.equal((await run('node:promote', ['--detach', 'w2'])).stdout, 'w2\n');
    await assert.rejects(run('node:promote', ['--timeout', '1ms', 'w2']), (error) => {
      assert.ok(error instanceof CommandError);
      assert.equal(error.exitCode, ExitCode.TIMEOUT);
      assert.match(
        error.message,
        /^Node w2 is not a manager yet: the node is not ready; it becomes/,
      );
      return true;
    });
    await socket.store.update((tx) => tx.nodes.remove('node3'));
  });

  test('the cluster: its managers, and why nothing can be decided', async () => {
    const terminal = new FakeTerminal();
    await assert.rejects(run('cluster:status', [], terminal), (error) => {
      assert.ok(error instanceof CommandError);
      assert.equal(error.exitCode, ExitCode.FAILED);
      assert.match(error.message, /^No quorum: 1 of 3 managers answers/);
      return true;
    });
    assert.match(terminal.stdout, /^Cluster cluster1, term 3, no leader\n\nMANAGER /);
    const asJson = new FakeTerminal();
    await assert.rejects(run('cluster:status', ['--format', 'json'], asJson), { message: '' });
    assert.partialDeepStrictEqual(JSON.parse(asJson.stdout), { quorum: false, needed: 2 });
  });

  test('the cluster: a backup, sealed or with a warning, and never over another file', async () => {
    const file = join(directory, 'cluster.backup');
    const words = join(directory, 'passphrase');
    const plain = await run('cluster:backup', [file]);
    assert.match(plain.stdout, /^Wrote .*: cluster cluster1 at index 70, \d+ B\.\n$/);
    assert.match(plain.stderr, /knows no leader[^]*is not sealed\. It holds the key/);
    await fails('cluster:backup', [file], /exists already: .* --force$/);
    await writeFile(words, '\n');
    await fails('cluster:backup', [file, '--passphrase-file', words], /it is empty/);
    await fails(
      'cluster:backup',
      [file, '--passphrase-file', `${words}2`],
      /passphrase2: no such file/,
    );
    await writeFile(words, 'open sesame\n');
    await run('cluster:backup', [file, '--force', '--passphrase-file', words]);
    using backup = new BackupFile(file, Buffer.from('open sesame'));
    assert.deepEqual([...backup.pieces()].map(String), ['all there is']);
  });

  test('the cluster: a new key for the log of this manager', async () => {
    assert.match((await run('cluster:rotate-data-key', [])).stdout, /was replaced/);
  });

  test('the cluster: settings and tokens', async () => {
    const text = (await run('cluster:token', ['worker'])).stdout;
    assert.match(text, /^SWMTKN-1-w\n/);
    assert.match(text, /skein worker --join-addr 10\.0\.0\.1:2377 --join-token SWMTKN-1-w\n/);
    assert.match(text, /docker swarm join --token SWMTKN-1-w 10\.0\.0\.1:2377\n/);
    // An engine can't be a manager, so nobody is told to try.
    assert.doesNotMatch((await run('cluster:token', ['manager'])).stdout, /docker/);
    const [token = ''] = await lines('cluster:token', 'manager', '--rotate', '-q');
    assert.match(token, /^SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}$/);
    assert.deepEqual(await lines('cluster:token', 'worker', '-q'), ['SWMTKN-1-w']);
    await run('cluster:update', [
      '--task-history-limit',
      '2',
      '--cert-expiry',
      '48h',
      '--log-driver',
      'json-file',
      '--log-opt',
      'max-size=1m',
    ]);
    assert.partialDeepStrictEqual((await json('cluster:inspect'))[0], {
      spec: {
        orchestration: { taskHistoryRetentionLimit: 2 },
        caConfig: { nodeCertExpiry: '48h' },
        taskDefaults: { logDriver: { name: 'json-file', options: { 'max-size': '1m' } } },
      },
    });
    await fails('cluster:update', [], /^no changes detected$/);
    await fails(
      'cluster:update',
      ['--cert-expiry', '1m'],
      /minimum certificate expiry time is: 1h0m0s/,
    );
  });

  test('networks, secrets and configs', async () => {
    await run('network:create', [
      '--subnet',
      '10.9.0.0/24',
      '--gateway',
      '10.9.0.1',
      '-l',
      'a=b',
      'front',
    ]);
    assert.partialDeepStrictEqual((await json('network:ls', '--filter', 'name=front'))[0], {
      driver: 'overlay',
      subnets: ['10.9.0.0/24'],
      labels: { a: 'b' },
    });
    await fails('network:create', ['--gateway', '10.9.0.1', 'bad'], /every --gateway/);
    await fails('network:create', ['--label', '=b', 'bad'], /^--label: "=b" has no name/);
    await run('secret:create', ['-l', 'a=b', 'key'], new FakeTerminal({ input: 'hush' }));
    await run('config:create', ['site', import.meta.filename]);
    const secret = (await run('secret:inspect', ['key'])).stdout;
    assert.match(secret, /name: key/);
    assert.doesNotMatch(secret, /hush/);
    assert.match((await run('config:inspect', ['site'])).stdout, /Commands as they are typed/);
    await run('service:create', [
      '-d',
      '--name',
      'user',
      '--network',
      'front',
      '--secret',
      'key',
      '--config',
      'source=site,target=/site',
      'alpine',
    ]);
    await fails('secret:rm', ['key'], /secret 'key' is in use by the following service: user/);
    await fails('network:rm', ['front'], /is in use by service/);
    await run('service:rm', ['user']);
    assert.deepEqual(await lines('secret:rm', 'key'), ['key']);
    assert.deepEqual(await lines('config:rm', 'site'), ['site']);
    await run('network:rm', ['front']);
    assert.equal((await run('secret:ls', [])).stdout, 'ID   NAME   CREATED\n');
    await fails('secret:create', ['-d', 'nobody', 'key'], /plugin "nobody" not found/);
    await fails('secret:create', ['-d', 'vault', 'key', 'x'], /the driver vault has the data/);
    await run('secret:create', ['-d', 'vault', '-l', 'path=web', 'key']);
    assert.match(
      (await run('secret:ls', [])).stdout,
      /^ID +NAME +DRIVER +CREATED\n\S+ +key +vault/,
    );
    assert.partialDeepStrictEqual(await json('secret:ls'), [{ name: 'key', driver: 'vault' }]);
    await run('secret:rm', ['key']);
  });

  test('what can be removed is removed, and each failure is told', async () => {
    await run('service:create', ['-d', '--name', 'gone', 'alpine']);
    const terminal = new FakeTerminal();
    await assert.rejects(run('service:rm', ['nope', 'gone'], terminal), {
      message: 'service nope not found',
    });
    assert.equal(terminal.stdout, 'gone\n');
    await fails('service:rm', [], /name at least one service/);
  });

  test('without a manager the error says where it looked and how to start one', async () => {
    const ServiceLs = await COMMANDS['service:ls']();
    const command = new ServiceLs(['--socket', '/nowhere/skein.sock'], config);
    await assert.rejects(
      command.run(),
      /there is no manager at \/nowhere\/skein\.sock: .*skein manager.*SKEIN_SOCKET/,
    );
    const dead = new ServiceLs(['--socket', import.meta.filename], config);
    await assert.rejects(dead.run(), /no manager answers at .*commands\.test\.ts \(connect/);
  });

  test('info tells of the cluster, ps of what runs in it', async () => {
    const [info] = await json('info');
    assert.partialDeepStrictEqual(info, {
      clusterId: 'cluster1',
      node: { id: 'node1', hostname: 'm1', address: '10.0.0.1:2377', isLeader: true },
      managers: 1,
      nodes: 2,
      nodesReady: 1,
      cpus: 2,
    });
    assert.deepEqual(await lines('ps', '--format', '{{.Name}}'), ['stuck.1']);
  });

  test('stacks are what files have brought, those of Docker too', async () => {
    const create = (name: string, label: string): Promise<unknown> =>
      run('service:create', ['-d', '--name', name, '--label', label, 'alpine']);
    await create('shop-web', 'com.skein.cluster=shop');
    await create('old-web', 'com.docker.stack.namespace=old');
    assert.deepEqual(await json('stack:ls'), [
      { name: 'old', services: 1 },
      { name: 'shop', services: 1 },
    ]);
    assert.deepEqual(await lines('stack:services', '--format', '{{.Name}}', 'shop'), ['shop-web']);
    assert.deepEqual(await lines('stack:ps', '-q', 'old'), ['']);
    await fails('stack:ps', ['nothing'], /nothing of a stack called nothing/);
    await run('service:rm', ['shop-web', 'old-web']);
  });

  test('service update takes lists as create does, and files of variables', async () => {
    await run('service:create', [
      '-d',
      '--name',
      'forms',
      '-e',
      'A=1',
      '--cap-add',
      'KILL',
      'alpine',
    ]);
    const file = join(directory, 'variables');
    await writeFile(file, 'B=2\nC=3\n');
    const more = ['--env', 'C=4', '--cap-add', 'CHOWN', '--env-file', file];
    await run('service:update', ['-d', ...more, 'forms']);
    const { env, capabilityAdd } = containerOf(specOf('forms'));
    assert.deepEqual(env, ['A=1', 'B=2', 'C=4']);
    assert.deepEqual(capabilityAdd, ['CAP_KILL', 'CAP_CHOWN']);
    await run('service:rm', ['forms']);
  });

  test('inspect --pretty lays services and nodes out as Docker does', async () => {
    const words =
      '-d --name pretty -l a=b --limit-memory 64m --constraint node.role==worker --update-delay 10s ' +
      '--publish 8099:80 --mount type=volume,source=data,target=/data alpine sleep 9';
    const [id = ''] = await lines('service:create', ...words.split(' '));
    const text = (await run('service:inspect', ['--pretty', 'pretty'])).stdout;
    for (const part of [
      `ID:\t\t${id}\nName:\t\tpretty\nLabels:\n a=b\nService Mode:\tReplicated\n Replicas:\t1\n`,
      'Placement:\n Constraints:\t[node.role==worker]\nUpdateConfig:\n Parallelism:\t1\n Delay:\t\t10s\n',
      'ContainerSpec:\n Image:\t\talpine\n Args:\t\tsleep 9\nMounts:\n Target:\t/data\n  Source:\tdata\n',
      'Resources:\n Limits:\n  Memory:\t64MiB\n',
      'Ports:\n PublishedPort = 8099\n  Protocol = tcp\n  TargetPort = 80\n  PublishMode = ingress\n',
    ]) {
      assert.ok(text.includes(part), `${JSON.stringify(part)} in ${JSON.stringify(text)}`);
    }
    await socket.store.update((tx) => {
      tx.nodes.create(
        Node.create({
          id: 'node9',
          status: { state: NodeStatusState.DOWN, message: 'heartbeat failure' },
          description: { hostname: 'w9', resources: { nanoCpus: 2e9, memoryBytes: 1024 } },
          spec: { annotations: { labels: { zone: 'a' } } },
        }),
      );
    });
    const node = (await run('node:inspect', ['--pretty', 'w9'])).stdout;
    assert.match(node, /^ID:\t\tnode9\nLabels:\n zone=a\nHostname:\tw9\n/);
    assert.match(
      node,
      /Status:\n State:\t\tDown\n Message:\theartbeat failure\n Availability:\tActive\n/,
    );
    assert.match(node, /Resources:\n CPUs:\t\t2\n Memory:\t1KiB\n/);
    await run('node:rm', ['--force', 'w9']);
    await run('service:rm', ['pretty']);
  });
});
