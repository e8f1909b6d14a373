/** The port probe in virtual time, and its reading of this process's own sockets. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { type Listener, OWN_NAMESPACE, readListeners } from '../../../shared/host/listening.ts';
import type { TaskAddress } from '../../../shared/lanes/edge.ts';
import { EdgeService } from '../../../shared/wire/gen/edge.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import {
  type PortConfig,
  PortConfigProtocol,
  PortConfigPublishMode,
} from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { LeaderLab } from '../../orchestration/leader/testing/lab.ts';
import { silentLog } from '../../log.ts';
import { PortProbe } from './port-probe.ts';

const BRIDGED: TaskAddress = { host: '172.18.0.2', mapped: [] };
const on = (host: string, ...ports: number[]): Listener[] => ports.map((port) => ({ host, port }));

class Host {
  readonly lab = new LeaderLab(1n);
  readonly probe: PortProbe;
  listeners: readonly Listener[] = [];
  showsContainers = true;
  acceptsConnections = false;
  reads = 0;
  readonly seen = new Set<string>();
  connections = 0;
  readonly #stored = new Map<string, Uint8Array>();

  constructor(runsContainers = true) {
    this.probe = new PortProbe({
      runsContainers,
      taskOf: (id) => this.#stored.get(id),
      turns: this.lab.time.turns,
      wallMs: this.lab.env.nowMs,
      log: silentLog,
      host: {
        namespaceOf: async (key, pid) => (this.showsContainers ? { key, pid } : undefined),
        readListeners: async ({ key }) => {
          this.reads += 1;
          this.seen.add(key);
          return { found: this.listeners, wasCostly: false };
        },
        acceptsConnection: async () => ((this.connections += 1), this.acceptsConnections),
      },
    });
  }

  start(ports: readonly Init<PortConfig>[], address = BRIDGED, id = 'task'): void {
    this.#stored.set(id, Task.encode(Task.create({ id, serviceId: 'web', endpoint: { ports } })));
    this.probe.running(id, { id, pid: 1, hasTty: false });
    this.probe.opened([{ taskId: id, serviceId: 'web', ports: [], address }]);
  }

  /** The report after this time. */
  async after(ms: number): Promise<string> {
    await this.lab.pass(ms);
    const [{ result } = {}] = this.probe.read().groups;
    const closed = (result?.closed ?? []).map(({ ports, onlyOn, ...flags }) =>
      ['closed', ports, onlyOn, ...Object.entries(flags).map(([name, isSet]) => isSet && name)]
        .filter(Boolean)
        .join(' '),
    );
    return [...(result?.open.length ? [`open ${result.open.join()}`] : []), ...closed].join('; ');
  }
}

test('[PRB87] a slow start is no problem, and a port that closes is one after its grace period', async () => {
  const host = new Host();
  host.start([{ targetPort: 80 }, { targetPort: 53, protocol: PortConfigProtocol.UDP }]);
  assert.equal(await host.after(200_000), 'closed 80 isStarting');
  host.listeners = on('0.0.0.0', 80);
  assert.equal(await host.after(1000), 'open 80');
  host.connections = 0;
  assert.equal(await host.after(60_000), 'open 80');
  assert.equal(host.connections, 0);
  host.listeners = [];
  assert.equal(await host.after(11_000), 'closed 80 wasOpen');
  assert.equal(await host.after(41_000), 'closed 80 wasOpen isLasting');
  host.probe.gone(['task']);
  assert.equal(await host.after(0), '');
});

test('[PRB87] an unused port is a problem after the start timeout', async () => {
  const host = new Host();
  host.listeners = on('[::]', 80);
  host.start([{ targetPort: 80 }, { targetPort: 443 }, { targetPort: 444 }]);
  assert.equal(await host.after(200_000), 'open 80; closed 443,444');
  assert.equal(await host.after(115_000), 'open 80; closed 443,444 isLasting');
});

test('[PRB85] a published range may be closed while another port listens', async () => {
  const host = new Host();
  const range = [21_100, 21_101, 21_102].map((port) => ({ targetPort: port, publishedPort: port }));
  host.listeners = on('0.0.0.0', 21, 21_101);
  host.start([{ targetPort: 21, publishedPort: 2121 }, ...range]);
  assert.equal(await host.after(1000), 'open 21,21101');
  host.listeners = on('0.0.0.0', 21);
  assert.equal(await host.after(400_000), 'open 21');
  host.listeners = [...on('0.0.0.0', 21), ...on('127.0.0.1', 21_100)];
  assert.equal(await host.after(11_000), 'open 21; closed 21100 127.0.0.1');
  host.listeners = on('0.0.0.0', 21);
  host.probe.setRouted([EdgeService.create({ id: 'web', ports: [{ target: 21_102 }] })]);
  assert.equal(await host.after(1000), 'open 21; closed 21102');
  host.listeners = [];
  assert.equal(
    await host.after(60_000),
    'closed 21 wasOpen isLasting; closed 21100,21101,21102 isLasting',
  );
});

test('[PRB85] a listener counts only on an address at which the task is reached', async () => {
  const hostMode = { targetPort: 80, publishMode: PortConfigPublishMode.HOST };
  const hostNetwork = { host: '127.0.0.1', mapped: [] };
  const mapped = [{ target: 80, host: '127.0.0.1', port: 20_001 }];
  for (const [listeners, port, address, isContainer, expected] of [
    [on('127.0.0.1', 80), { targetPort: 80 }, BRIDGED, true, 'closed 80 127.0.0.1 isStarting'],
    [on('127.0.0.1', 80), hostMode, BRIDGED, true, 'closed 80 127.0.0.1 isStarting'],
    [
      [{ host: '[::]', port: 80, isV6Only: true }],
      { targetPort: 80 },
      BRIDGED,
      true,
      'closed 80 [::] isStarting',
    ],
    [on(BRIDGED.host, 80), { targetPort: 80 }, BRIDGED, true, 'open 80'],
    [on('0.0.0.0', 80), { targetPort: 80 }, { ...BRIDGED, mapped }, true, 'open 80'],
    [on('127.0.0.1', 80), { targetPort: 80 }, hostNetwork, true, 'open 80'],
    [on('127.0.0.1', 20_001), { targetPort: 80 }, { ...hostNetwork, mapped }, false, 'open 80'],
    [
      on('0.0.0.0', 80),
      { targetPort: 80 },
      { ...hostNetwork, mapped },
      false,
      'closed 80 isStarting',
    ],
  ] as const) {
    const host = new Host(isContainer);
    host.listeners = listeners;
    host.start([port], address);
    assert.equal(await host.after(100), expected, JSON.stringify([listeners, port, address]));
  }
});

test('[PRB85] routes are checked as they change, and an old task on its old port', async () => {
  const host = new Host();
  host.listeners = on('0.0.0.0', 3000);
  host.start([]);
  assert.equal(await host.after(10_000), '');
  assert.equal(host.reads, 0);
  host.probe.setRouted([EdgeService.create({ id: 'web', ports: [{ target: 3000 }] })]);
  assert.equal(await host.after(100), 'open 3000');
  const oldPorts = [{ target: 4000, port: 3000, taskIds: ['task'] }];
  host.probe.setRouted([EdgeService.create({ id: 'web', ports: [{ target: 4000 }], oldPorts })]);
  assert.equal(await host.after(100), 'open 4000');
  host.probe.setRouted([]);
  assert.equal(await host.after(100), '');
});

test('[PRB85] a task whose sockets the kernel does not show is not reported', async () => {
  const remote = new Host();
  remote.showsContainers = false;
  remote.start([{ targetPort: 80 }]);
  assert.equal(await remote.after(400_000), '');
  const sandboxed = new Host();
  sandboxed.acceptsConnections = true;
  sandboxed.start([{ targetPort: 80 }]);
  assert.equal(await sandboxed.after(400_000), '');
  assert.equal(sandboxed.connections, 1);
});

test('[PRB86] with many tasks the reads are limited, and each task still has its turn', async () => {
  const host = new Host();
  host.listeners = on('0.0.0.0', 80);
  for (let at = 0; at < 1000; at += 1) host.start([{ targetPort: 80 }], BRIDGED, `task-${at}`);
  await host.after(10_000);
  assert.deepEqual(
    host.probe.read().groups.map(({ taskIds }) => taskIds.length),
    [1000],
  );
  host.reads = 0;
  await host.after(60_000);
  assert.ok(host.reads < 450, `${host.reads} reads`);
  host.seen.clear();
  await host.after(160_000);
  assert.equal(host.seen.size, 1000);
});

test("[PRB85] the kernel's listeners are read without a connection", async (t) => {
  const server = createServer(() => assert.fail('a connection')).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  const { found } = await readListeners(OWN_NAMESPACE);
  assert.ok(found?.some(({ host, port }) => host === '127.0.0.1' && port === address.port));
});
