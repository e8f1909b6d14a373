/** From the client library to a process, through a manager, a link and a controller thread. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { connect as connectTcp } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { longTest } from '../../../../test/support/long.ts';
import { Nodes, STEADY_LEADER } from '../../../../test/support/nodes.ts';
import { isAlive } from '../../../../test/support/run.ts';
import { skeinCommand } from '../../../../test/support/skein-command.ts';
import { until } from '../../../../test/support/until.ts';
import type { WithAccess } from '../../../shared/client/access.ts';
import { type AccessKind, EXEC_LABEL } from '../../../shared/model/tasks/task-access.ts';
import type { AccessStart } from '../../../shared/wire/gen/access.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import {
  type Client,
  Code,
  connect,
  copyFromTask,
  copyToTask,
  execInTask,
  findRunningTask,
  findService,
  forwardPort,
  TaskStream,
} from '../../api.ts';
import { joinCluster } from '../../cluster/ca/bootstrap.ts';
import { KeyFiles } from '../../cluster/ca/key-files.ts';
import { tar } from '../../../shared/host/docker/tar.ts';
import { realEnv } from '../../env.ts';
import { silentLog } from '../../log.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { clusterOver } from '../../cluster/rpc/cluster.ts';
import { writeArchive } from './client/copy.ts';

const WAIT_MS = 60_000;
/** Far more than all buffers on the way together. */
const BUFFERED_MAX = 32 << 20;

/** Answers each connection, after its end, with the number of bytes that it received. */
const SERVER = `require('net').createServer({ allowHalfOpen: true }, async (socket) => {
  let bytes = 0;
  socket.on('data', (data) => (bytes += data.length)).on('end', () => socket.end(String(bytes)));
}).listen(process.env.PORT, () => require('fs').writeFileSync('ready', ''))`;

const directory = mkdtempSync(join(tmpdir(), 'skein-access-'));
const nodes = new Nodes(directory, STEADY_LEADER);
let cluster: Client;
let taskId = '';

async function output(...command: readonly string[]): Promise<string> {
  let text = '';
  await execInTask(cluster, taskId, {
    command,
    onOutput: (_, data) => void (text += Buffer.from(data).toString()),
  });
  return text;
}

const call = (kind: AccessKind, start: Partial<AccessStart>): Promise<unknown> =>
  Array.fromAsync(new TaskStream(cluster, kind, { taskId, ...start }).output());

/** Waits until a counter is above 0 and has stopped, or has passed the limit. */
async function settled(count: () => number): Promise<number> {
  for (let last = -1; ; await sleep(300)) {
    const now = count();
    if ((now > 0 && now === last) || now > BUFFERED_MAX) return now;
    last = now;
  }
}

async function startShell(script: string, caller: WithAccess = cluster, id = taskId) {
  const stream = new TaskStream(caller, 'Exec', {
    taskId: id,
    command: ['sh', '-c', `echo $$; ${script}`],
  });
  const rest = stream.output();
  const { value } = await rest.next();
  return { stream, rest, pid: Number.parseInt(Buffer.from(value?.data ?? []).toString(), 10) };
}

const writtenBy = (pid: number): number =>
  Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);

const at = (path: string): string => join(directory, path);

const sendArchive = (input: Buffer): Promise<void> =>
  writeArchive(cluster, { taskId, path: directory }, Readable.from([input]));

const label = async (labels: Record<string, string>): Promise<void> => {
  const { id: serviceId, meta, spec } = await findService(cluster.control, 'web');
  const annotations = { ...spec.annotations, labels };
  await cluster.control.UpdateService({
    serviceId,
    serviceVersion: meta.version,
    spec: { ...spec, annotations },
  });
};

before(async () => {
  const manager = await nodes.start('m', undefined, 0, {
    executor: undefined,
    availability: NodeSpecAvailability.DRAIN,
  });
  const executor = { kind: 'process', stateDir: join(directory, 'tasks') } as const;
  await nodes.start('w', await nodes.joinWith('worker', manager), 0, { executor });
  cluster = connect(nodes.socket('m'));
  const value = { image: 'none', command: [process.execPath, '-e', SERVER], dir: directory };
  await cluster.control.CreateService({
    spec: {
      annotations: { name: 'web' },
      task: { runtime: { case: 'container', value } },
      mode: { case: 'replicated', value: { replicas: 1n } },
      endpoint: { ports: [{ targetPort: 80 }] },
    },
  });
  ({ id: taskId } = await until('the task runs', WAIT_MS, () =>
    findRunningTask(cluster.control, 'web'),
  ));
  await until('it listens', WAIT_MS, () => existsSync(join(directory, 'ready')));
});

after(async () => {
  cluster[Symbol.dispose]();
  await nodes.nodes.get('w')?.leave();
  await nodes.stop('m');
  rmSync(directory, { recursive: true, force: true });
});

longTest(
  "[ACC2] [ACC3] a task on the manager's own node is reached under the same rules",
  async (t) => {
    mkdirSync(at('sole'));
    const sole = new Nodes(at('sole'), STEADY_LEADER);
    await sole.start('s', undefined, 0, {
      executor: { kind: 'process', stateDir: at('sole/tasks') },
    });
    t.after(async () => {
      await sole.nodes.get('s')?.leave();
      await sole.stop('s');
    });
    using own = connect(sole.socket('s'));
    const value = { image: 'none', command: ['sleep', '1000'] };
    await own.control.CreateService({
      spec: {
        annotations: { name: 'own' },
        task: { runtime: { case: 'container', value } },
        mode: { case: 'replicated', value: { replicas: 1n } },
      },
    });
    const { id } = await until('the task runs', WAIT_MS, () => findRunningTask(own.control, 'own'));
    const [input, chunks] = [randomBytes(1_000_000), Array<Uint8Array>()];
    const onOutput = (_: string, data: Uint8Array): void => void chunks.push(data);
    assert.equal(await execInTask(own, id, { command: ['cat'], stdin: [input], onOutput }), 0);
    assert.ok(input.equals(Buffer.concat(chunks)));
    await assert.rejects(execInTask(own, id, { command: ['id'], user: 'root', onOutput }), {
      code: Code.FAILED_PRECONDITION,
      message: /^node s: .*only as the task's user/,
    });

    const { stream, pid } = await startShell('exec yes', own, id);
    assert.ok((await settled(() => writtenBy(pid))) < BUFFERED_MAX);
    stream.close();
    await until('the command has ended', WAIT_MS, () => !isAlive(pid));
  },
);

// Awaited subtests keep their order when tests are shuffled: the last one removes the node.
test('access to a task', async (t) => {
  await t.test(
    '[ACC1] a service, a slot and an ID name the task, whose environment a command gets',
    async () => {
      for (const target of ['web.1', taskId.slice(0, 8)]) {
        assert.equal((await findRunningTask(cluster.control, target)).id, taskId);
      }
      await assert.rejects(findRunningTask(cluster.control, 'web.2'), /no service or task/);
      assert.equal(await output('printenv', 'SKEIN_TASK_ID'), `${taskId}\n`);
      await assert.rejects(
        call('Exec', { command: ['sh'], terminal: { columns: 80, rows: 24 } }),
        /node w: .* without -t/,
      );
      await assert.rejects(
        call('Exec', { command: ['id'], user: 'root' }),
        /only as the task's user/,
      );
    },
  );

  await t.test(
    '[ACC3] [ACC2] unread output stops its command only, and a hang-up ends it',
    async () => {
      const { stream, pid } = await startShell('exec yes');
      assert.ok((await settled(() => writtenBy(pid))) < BUFFERED_MAX);
      assert.equal(await output('echo', 'beside'), 'beside\n');
      stream.close();
      await until('the command has ended', WAIT_MS, () => !isAlive(pid));
    },
  );

  await t.test('[ACC3] unread input stops its sender', async () => {
    const stream = new TaskStream(cluster, 'Exec', {
      taskId,
      command: ['sleep', '1000'],
      stdin: true,
    });
    let sent = 0;
    function* endless(): Generator<Buffer> {
      for (; ; sent += 65_536) yield Buffer.alloc(65_536);
    }
    const sending = stream.send(endless());
    assert.ok((await settled(() => sent)) < BUFFERED_MAX);
    stream.close();
    await sending;
  });

  await t.test(
    '[ACC4] a copy goes into a directory, or takes the name of its destination',
    async () => {
      mkdirSync(at('from'));
      mkdirSync(at('in'));
      writeFileSync(at('from/file'), 'text');
      for (const [copy, source, destination, result] of [
        [copyToTask, 'from', 'in', 'in/from/file'],
        [copyToTask, 'from/.', 'in', 'in/file'],
        [copyToTask, 'from/file', 'renamed', 'renamed'],
        [copyFromTask, 'in', 'from', 'from/in/from/file'],
        [copyFromTask, 'in/.', 'from', 'from/from/file'],
        [copyFromTask, 'renamed', 'again', 'again'],
      ] as const) {
        const [from, to] = [`${directory}/${source}`, at(destination)];
        await copy(
          cluster,
          copy === copyToTask
            ? { taskId, localPath: from, path: to }
            : { taskId, path: from, localPath: to },
        );
        assert.equal(readFileSync(at(result), 'utf8'), 'text');
      }
      await assert.rejects(
        copyFromTask(cluster, { taskId, path: 'absent', localPath: at('x') }),
        /No such file/,
      );
      await assert.rejects(
        copyToTask(cluster, { taskId, path: 'absent/x', localPath: at('again') }),
        /No such file/,
      );
    },
  );

  await t.test('[ACC4] Ctrl-C leaves no partial file', async () => {
    mkdirSync(at('interrupted'));
    writeFileSync(at('large'), '');
    truncateSync(at('large'), 2 ** 31);
    const [program, ...words] = skeinCommand();
    const copy = ['cp', '--socket', nodes.socket('m'), `web:${at('large')}`, at('interrupted')];
    using child = spawn(program, [...words, ...copy], { stdio: 'ignore' });
    const exited = once(child, 'exit');
    await until('the copy has begun', 3 * WAIT_MS, () => readdirSync(at('interrupted')).length > 0);
    child.kill('SIGINT');
    assert.deepEqual([await exited, readdirSync(at('interrupted'))], [[null, 'SIGINT'], []]);
  });

  await t.test('[ACC10] an archive on standard input needs its end marker', async () => {
    const archive = await tar([{ kind: 'directory', path: 'piped', mode: 0o755 }]);
    await sendArchive(archive);
    await assert.rejects(sendArchive(archive.subarray(0, 512)), /cut off/);
  });

  await t.test(
    "[ACC6] a connection is half-closed, and only the task's own ports are reached",
    async () => {
      using forwarding = await forwardPort(cluster, {
        taskId,
        port: 80,
        localPort: 0,
        onError: assert.ifError,
      });
      const socket = connectTcp(forwarding.localPort, '127.0.0.1').end(Buffer.alloc(5_000_000));
      assert.equal(Buffer.concat(await socket.toArray()).toString(), '5000000');
      await assert.rejects(
        call('Forward', { port: forwarding.localPort }),
        /only to a service's target ports/,
      );
    },
  );

  await t.test(
    '[ACC7] the label forbids every kind of access, and bad requests are refused',
    async () => {
      await label({ [EXEC_LABEL]: 'false' });
      for (const kind of ['Exec', 'CopyFrom', 'CopyTo', 'Forward'] as const) {
        await assert.rejects(call(kind, { command: ['true'], path: 'ready', port: 80 }), {
          code: Code.PERMISSION_DENIED,
        });
        await assert.rejects(call(kind, {}), { code: Code.INVALID_ARGUMENT });
      }
      await label({});
      await assert.rejects(call('Exec', { taskId: 'absent', command: ['true'] }), {
        code: Code.NOT_FOUND,
      });
      assert.equal(await output('echo', 'again'), 'again\n');
    },
  );

  await t.test('[MGR6] demoting a manager ends the commands that it started', async () => {
    const joins =
      (await nodes.joinWith('manager', nodes.nodes.get('m') ?? assert.fail())) ?? assert.fail();
    const store = new KeyFiles(at('other'));
    const { signal } = t;
    const { address, token } = joins;
    const other = await joinCluster({
      store,
      address,
      token,
      env: realEnv,
      log: silentLog,
      signal,
    });
    const { rootPem, ...identity } = other.credentials;
    using channel = new Channel({ to: 'manager', address, rootPem, identity });
    const { rest, pid } = await startShell('exec sleep 1000', clusterOver(channel));
    const refusal = { code: Code.PERMISSION_DENIED, message: /no longer a manager/ };
    const ended = assert.rejects(rest.next(), refusal);
    // It is not a raft member, so it can be demoted only while it is up.
    const session = channel.service('Dispatcher').Session({ description: { hostname: 'other' } });
    await session[Symbol.asyncIterator]().next();
    await nodes.want('other', NodeRole.WORKER);
    await ended;
    await until('the command has ended', WAIT_MS, () => !isAlive(pid));
  });

  await t.test('[ACC8] removing the node ends its commands', async () => {
    const { rest, pid } = await startShell('exec sleep 1000');
    const { id: nodeId } = await nodes.object('w');
    await cluster.control.RemoveNode({ nodeId, force: true });
    await assert.rejects(rest.next(), { code: Code.UNAVAILABLE, message: /^node w: / });
    await until('the command has ended', WAIT_MS, () => !isAlive(pid));
  });
});
