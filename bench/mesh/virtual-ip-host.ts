/**
 * The virtual IP benchmark's host, as a process in a network namespace of its own: a bridge with a client and
 * a task, and the real rules for many services. Prints its samples as JSON.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MachineTable } from '../../src/shared/model/networks/machine-table.ts';
import { attachmentTask } from '../../src/shared/model/networks/virtual-ip-table.ts';
import { NeighbourTask, NetworkChanges } from '../../src/shared/wire/gen/routes.ts';
import { kernel } from '../../src/workers/mesh/bridge-device.ts';
import { Nftables } from '../../src/shared/host/nftables.ts';
import { VirtualIps } from '../../src/workers/mesh/virtual-ips.ts';
import { commandsCpuMs } from './commands-cpu.ts';
import type { Job } from './virtual-ip-client.ts';

export type HostOptions = {
  readonly services: number;
  readonly rounds: number;
  readonly changes: number;
  readonly counts: Readonly<Record<Job['work'], number>>;
};

export type HostSamples = {
  readonly rates: { work: Job['work']; direct: number[]; virtual: number[] }[];
  /** The CPU time of one rule change in each round, including that of the commands that it runs. */
  readonly changeCpuMs: number[];
};

const networkId = 'net';
const DEVICE = 'br-bench';
const [GATEWAY, CLIENT, TASK, ATTACHMENT] = ['10.0.0.1', '10.0.0.2', '10.0.0.3', '10.0.0.4'];
/** The number of simulated other hosts. Each has one task of each service. */
const OTHER_HOSTS = 10;

const addressOf = (block: number, at: number): string =>
  `10.${block}.${1 + (at >> 7)}.${1 + (at & 127)}`;

const ip = (line: string, prefix: readonly string[] = []): void => {
  const [command = '', ...args] = [...prefix, 'ip', ...line.split(' ')];
  execFileSync(command, args);
};

/**
 * Starts a program in its own network namespace on the bridge. Resolves with the process and its
 * first message.
 */
async function container<First>(file: string, address: string, ...args: readonly string[]) {
  const command = ['--net', process.execPath, join(import.meta.dirname, file), ...args];
  const child = spawn('unshare', command, { stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  const first = await reply<First>(child);
  const port = `veth${child.pid}`;
  ip(`link add ${port} master ${DEVICE} up type veth peer name eth0 netns ${child.pid}`);
  for (const line of [`address add ${address}/8 dev eth0`, 'link set eth0 up']) {
    ip(line, ['nsenter', `--net=/proc/${child.pid}/ns/net`]);
  }
  return { child, first };
}

async function reply<Message>(child: ChildProcess): Promise<Message> {
  const [message]: Message[] = await once(child, 'message');
  return message ?? assert.fail('the process sent nothing');
}

const taskOf = (serviceId: string, address: string, healthy = true): NeighbourTask =>
  NeighbourTask.create({
    id: address,
    healthy,
    places: [{ networkId, serviceId, addresses: [address] }],
  });

/** The leader's message about one other host, encoded. */
function hostMessage(host: number, services: number, unhealthy = -1): Uint8Array {
  const tasks = Array.from({ length: services - 1 }, (_, at) =>
    taskOf(`s${at + 1}`, addressOf(10 + host, at), at !== unhealthy),
  );
  const networks = [networkId];
  const machines = [{ networkId, id: `host${host}`, tasks }];
  return NetworkChanges.encode(
    NetworkChanges.create({ networks, machines, virtualIps: { networks } }),
  );
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000 + commandsCpuMs();
}

async function serve(services: number) {
  const table = new MachineTable();
  const virtualIps = new VirtualIps(table, {
    nftables: new Nftables(),
    // Skip resetting sockets: the containers' namespaces are not mounted, and no task ends in this
    // benchmark.
    kernel: { ...kernel, resetSockets: () => Promise.resolve() },
    warn: (text, { problem }) => assert.fail(`${text}: ${problem}`),
  });
  const receive = async (message: Uint8Array): Promise<void> => {
    virtualIps.tableChanged(table.merge(NetworkChanges.decode(message)), false);
    await virtualIps.applied();
  };
  const list = Array.from({ length: services }, (_, at) => ({
    serviceId: `s${at}`,
    address: addressOf(1, at),
  }));
  const local = [{ networkId, tasks: [taskOf('s0', TASK), attachmentTask(networkId, ATTACHMENT)] }];
  const own = { networks: [networkId], local, services: [{ networkId, services: list }] };
  await receive(NetworkChanges.encode(NetworkChanges.create({ virtualIps: own })));
  for (let host = 0; host < OTHER_HOSTS; host += 1) await receive(hostMessage(host, services));
  await virtualIps.join({ gateway: '', subnet: '', tunnel: 'unused', networkId, device: DEVICE });
  return {
    receive,
    virtualIp: virtualIps.virtualIpOf(networkId, 's0') ?? assert.fail('not served'),
  };
}

async function measure({ services, rounds, changes, counts }: HostOptions): Promise<HostSamples> {
  ip(`link add ${DEVICE} up type bridge`);
  ip(`address add ${GATEWAY}/8 dev ${DEVICE}`);
  writeFileSync('/proc/sys/net/ipv4/ip_forward', '1');
  const task = await container<{ port: number }>('echo.ts', TASK, '0.0.0.0');
  const client = await container('virtual-ip-client.ts', CLIENT);
  const { receive, virtualIp } = await serve(services);
  const samples: HostSamples = { rates: [], changeCpuMs: [] };
  // Measure rule changes before the traffic below fills the conntrack table. Child CPU time has a
  // resolution of 10 ms, so changes are averaged.
  for (let round = 0; round < rounds; round += 1) {
    const messages = Array.from({ length: changes }, (_, at) => hostMessage(0, services, at % 2));
    const beforeMs = cpuMs();
    for (const message of messages) await receive(message);
    samples.changeCpuMs.push((cpuMs() - beforeMs) / changes);
  }
  for (const work of ['connections', 'MiB'] as const) {
    const rate = (host: string): Promise<number> => {
      client.child.send({ work, host, port: task.first.port, count: counts[work] } satisfies Job);
      return reply<number>(client.child);
    };
    const rates = { work, direct: [] as number[], virtual: [] as number[] };
    // The first round warms up.
    for (let round = 0; round <= rounds; round += 1) {
      const [direct, virtual] = [await rate(TASK), await rate(virtualIp)];
      if (round > 0) rates.direct.push(direct);
      if (round > 0) rates.virtual.push(virtual);
    }
    samples.rates.push(rates);
  }
  for (const { child } of [task, client]) child.disconnect();
  return samples;
}

process.stdout.write(JSON.stringify(await measure(JSON.parse(process.argv[2] ?? ''))));
