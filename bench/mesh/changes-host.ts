/**
 * A node that receives network changes, as a process in a network namespace of its own: the main thread's tables
 * and the mesh thread's code, with a real bridge and tunnel. Prints its costs as JSON.
 */
import { ChildProcess, execFileSync } from 'node:child_process';
import { subscribe } from 'node:diagnostics_channel';
import { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { MeshTables } from '../../src/main/network/mesh/mesh-tables.ts';
import { Caller } from '../../src/shared/lanes/calls.ts';
import type { MeshCalls } from '../../src/shared/lanes/mesh.ts';
import { attachmentTask } from '../../src/shared/model/networks/virtual-ip-table.ts';
import { NeighbourTask, NetworkChanges } from '../../src/shared/wire/gen/routes.ts';
import { Mesh } from '../../src/workers/mesh/mesh.ts';
import { commandsCpuMs } from './commands-cpu.ts';

export type ChangeOptions = {
  readonly tasks: number;
  readonly services: number;
  readonly restarts: number;
};

/** The `Ms` fields are CPU time. `bytes` is the input and output of the commands. */
export type Cost = Record<'mainMs' | 'meshMs' | 'commandsMs' | 'commands' | 'bytes', number>;
export type ChangeCosts = { readonly burst: Cost; readonly restart: Cost; readonly saveMs: number };

const networkId = 'net';
const networks = [networkId];
const HOSTS = 50;
const TASKS_PER_MESSAGE = 25;
const BRIDGE = { networkId, gateway: '', subnet: '', device: 'br-bench', tunnel: 'skvxnet' };
const options: ChangeOptions = JSON.parse(process.argv[2] ?? '');

const addressOf = (block: number, at: number): string =>
  `10.${block + (at >> 16)}.${(at >> 8) & 255}.${at & 255}`;

function taskOf(number: number, state: Partial<NeighbourTask>, slot = number): NeighbourTask {
  const id = String(number).padStart(25, 't');
  const name = `service${slot % options.services}`;
  const place = {
    networkId,
    networkName: networkId,
    serviceId: name,
    addresses: [addressOf(10, number)],
    names: [name, `tasks.${name}`],
    taskNames: [`${name}.${slot}.${id}`, id.slice(-12)],
  };
  return NeighbourTask.create({ id, places: [place], ...state });
}

const hostChange = (host: number, tasks: NeighbourTask[], removedTasks: string[] = []) =>
  NetworkChanges.create({
    networks,
    machines: [
      {
        networkId,
        id: `h${host}`,
        address: `192.0.2.${host + 1}`,
        partial: true,
        tasks,
        removedTasks,
      },
    ],
    virtualIps: { networks },
  });

const cpuMs = (): number => {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
};

const seen = { running: 0, commands: 0, bytes: 0, mainMs: 0 };
subscribe('child_process', (message) => {
  const child: unknown = Reflect.get(Object(message), 'process');
  if (!(child instanceof ChildProcess)) return;
  seen.running += 1;
  seen.commands += 1;
  child.once('close', () => {
    seen.running -= 1;
    for (const pipe of child.stdio)
      if (pipe instanceof Socket) seen.bytes += pipe.bytesRead + pipe.bytesWritten;
  });
});

const tables = new MeshTables();
const calls: Caller<MeshCalls> = new Caller(
  { send: (message) => (queueMicrotask(() => mesh.handle([message])), true) },
  () => new Error('the mesh has stopped'),
);
const mesh = new Mesh(
  { publish: [], listen: { host: '127.0.0.1', port: 0 } },
  {
    full: false,
    ready: () => Promise.resolve(),
    send: (message) => {
      if (message.t === 'reply') calls.receive(message);
      if (message.t === 'log') throw new Error(JSON.stringify(message));
      return true;
    },
  },
);

/**
 * Applies network changes as `MeshThread.networks` does, and records the main thread's CPU time.
 */
function receive(changes: NetworkChanges): void {
  const beforeMs = cpuMs();
  tables.mergeNetworks(changes);
  const message = NetworkChanges.encode(changes);
  seen.mainMs += cpuMs() - beforeMs;
  mesh.handle([{ t: 'networks', message, isRestored: false }]);
}

async function settled(): Promise<void> {
  await calls.call('apply', undefined);
  while (seen.running > 0) await sleep(20);
}

async function costOf(count: number, work: () => Promise<void>): Promise<Cost> {
  const before = { ...seen, cpuMs: cpuMs(), commandsMs: commandsCpuMs() };
  await work();
  const mainMs = seen.mainMs - before.mainMs;
  return {
    mainMs: mainMs / count,
    meshMs: (cpuMs() - before.cpuMs - mainMs) / count,
    commandsMs: (commandsCpuMs() - before.commandsMs) / count,
    commands: (seen.commands - before.commands) / count,
    bytes: (seen.bytes - before.bytes) / count,
  };
}

async function join(): Promise<void> {
  for (const line of [
    `link add ${BRIDGE.device} up type bridge`,
    `link add ${BRIDGE.tunnel} up master ${BRIDGE.device} type vxlan id 1 dstport 7947 nolearning proxy`,
  ])
    execFileSync('ip', line.split(' '));
  const services = Array.from({ length: options.services }, (_, at) => ({
    serviceId: `service${at}`,
    name: `service${at}`,
    address: addressOf(1, at),
  }));
  const local = [{ networkId, tasks: [attachmentTask(networkId, '10.0.0.2')] }];
  const virtualIps = { networks, local, services: [{ networkId, complete: true, services }] };
  receive(NetworkChanges.create({ complete: true, networks, virtualIps }));
  await calls.call('bridge', BRIDGE);
  await settled();
}

/** Sends all tasks in a burst of messages, without waiting for the kernel between them. */
async function burst(): Promise<void> {
  for (let first = 0; first < options.tasks; first += TASKS_PER_MESSAGE) {
    const tasks = Array.from({ length: TASKS_PER_MESSAGE }, (_, at) =>
      taskOf(first + at, { healthy: true }),
    );
    receive(hostChange((first / TASKS_PER_MESSAGE) % HOSTS, tasks));
    await sleep(1);
  }
  await settled();
}

/** A task drains and ends, and its replacement appears and becomes healthy. */
async function restarts(): Promise<void> {
  for (let slot = 0; slot < options.restarts; slot += 1) {
    const old = taskOf(slot, { healthy: false });
    for (const changes of [
      hostChange(0, [old]),
      hostChange(0, [taskOf(options.tasks + slot, { healthy: false }, slot)], [old.id]),
      hostChange(0, [taskOf(options.tasks + slot, { healthy: true }, slot)]),
    ]) {
      receive(changes);
      await settled();
    }
  }
}

function saveMs(): number {
  tables.encode();
  receive(hostChange(0, [taskOf(options.restarts, { healthy: false })]));
  const beforeMs = cpuMs();
  tables.encode();
  return cpuMs() - beforeMs;
}

await join();
const costs: ChangeCosts = {
  burst: await costOf(1, burst),
  restart: await costOf(options.restarts, restarts),
  saveMs: saveMs(),
};
await settled();
await mesh.close();
process.stdout.write(JSON.stringify(costs));
