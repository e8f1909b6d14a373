/** Runs commands as they are typed, against the control service over a store in memory. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, beforeEach } from 'node:test';
import { Config } from '@oclif/core';
import { Cluster, Node, Task } from '../../../shared/wire/gen/objects.ts';
import { BackupHeader, StatusResponse } from '../../../shared/wire/gen/operations.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { LogMessage, LogStream } from '../../../shared/wire/gen/logbroker.ts';
import { NodeRole, NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import type { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import {
  type ControlSocket,
  FakeTerminal,
  openControlSocket,
} from '../../cli/testing/control-socket.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { asCommandError } from '../../cli/command-error.ts';
import { COMMANDS } from '../index.ts';

export const ready = { state: NodeStatusState.READY };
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
const ALONE = {
  raftId: 1n,
  clusterId: 'cluster1',
  nodeId: 'node1',
  hostname: 'm1',
  term: 3,
  members: [{ raftId: 1n, nodeId: 'node1' }],
};
const LOST = { member: { raftId: 2n, addr: '10.0.0.2:2377' }, error: '10.0.0.2:2377 is gone' };

type ClientCommandName = {
  [K in keyof typeof COMMANDS]: Awaited<ReturnType<(typeof COMMANDS)[K]>> extends new (
    argv: string[],
    config: Config,
  ) => ClientCommand
    ? K
    : never;
}[keyof typeof COMMANDS];

export let socket: ControlSocket;
export let config: Config;
export let directory: string;

/** Gives each test of the calling suite a cluster of its own, so that their order cannot matter. */
export function useCluster(): void {
  before(async () => {
    // Commands must not ask this host's engine, and so a public registry, about the tests' images.
    process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'] = '1';
    directory = await mkdtemp(join(tmpdir(), 'skein-commands-'));
    config = await Config.load(join(import.meta.dirname, '../../../..'));
  });
  beforeEach(async () => {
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
  beforeEach(stuckService);
  after(() => rm(directory, { recursive: true }));
  afterEach(() => socket[Symbol.asyncDispose]());
}

export const WHY_STUCK = `no suitable node (${'insufficient resources on 2 nodes; '.repeat(5)})`;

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
        status: { state: TaskState.PENDING, err: WHY_STUCK },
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

export async function run(
  name: ClientCommandName,
  argv: readonly string[],
  terminal = new FakeTerminal(),
  { path } = socket,
): Promise<FakeTerminal> {
  const Named = await COMMANDS[name]();
  const command: ClientCommand = new Named(['--socket', path, ...argv], config);
  command.terminal = terminal;
  await command.run().catch((error: unknown) => {
    throw asCommandError(error) ?? error;
  });
  return terminal;
}

/** Gives the service a running task in its first slot. */
export const startTask = (name: string, nodeId: string): Promise<void> =>
  socket.store.update((tx) => {
    const { id: serviceId, spec } = tx.services.byName(name) ?? assert.fail();
    const { task, annotations: serviceAnnotations } = spec;
    const running = { desiredState: TaskState.RUNNING, status: { state: TaskState.RUNNING } };
    const place = { id: `${name}-${nodeId}`, serviceId, slot: 1, nodeId };
    tx.tasks.create(Task.create({ ...place, ...running, spec: task, serviceAnnotations }));
  });

export function specOf(name: string): ServiceSpec {
  const services = socket.store.view((view) => [...view.services.all()]);
  const found = services.find(({ spec }) => spec.annotations.name === name);
  return found?.spec ?? assert.fail(`service ${name} is there`);
}

export const secretTargets = (name: string): readonly (string | undefined)[] =>
  containerOf(specOf(name)).secrets.map(({ target }) => target?.value.name);

export async function lines(
  name: ClientCommandName,
  ...argv: string[]
): Promise<readonly string[]> {
  return (await run(name, argv)).stdout.trimEnd().split('\n');
}

export async function json(
  name: ClientCommandName,
  ...argv: string[]
): Promise<readonly unknown[]> {
  return (await lines(name, '--format', 'json', ...argv)).map((line): unknown => JSON.parse(line));
}

export const fails = (
  name: ClientCommandName,
  argv: readonly string[],
  text: RegExp,
): Promise<void> =>
  assert.rejects(run(name, argv), (error) => {
    assert.ok(error instanceof Error);
    assert.match(error.message, text);
    return true;
  });
