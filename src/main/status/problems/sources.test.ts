/** The tracker, and the sources other than services, in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLow } from '../../../shared/model/nodes/disk-space.ts';
import { LOST_DOCKER_RULES_PLUGIN } from '../../../shared/model/nodes/engines.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { Cluster, Network, Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { ProblemList } from '../../../shared/wire/gen/problems.ts';
import { ListPortsResponse } from '../../../shared/wire/gen/routes.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import {
  NodeRole,
  NodeStatusState,
  PortConfig,
  PortConfigPublishMode,
  TaskState,
} from '../../../shared/wire/gen/types.ts';
import { type DiskUsage, LowDisk } from '../../../shared/wire/gen/usage.ts';
import { VolumeSettings } from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { LeaderLab } from '../../orchestration/leader/testing/lab.ts';
import { updatePolicy } from '../../workloads/volumes/stored.ts';
import { newKey, selfSigned } from '../../base/x509/certificates.ts';
import { startTracker } from './sources.ts';
import { labContext } from './testing/context.ts';
import { StoredRelease } from '../../../shared/wire/gen/releases.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { realEnv } from '../../env.ts';
import { RELEASE, releaseKey } from '../../workloads/releases/stored.ts';
import { failedReleases } from './releases.ts';
import { ProblemTracker } from './tracker.ts';
import type { HostReport } from '../../workloads/telemetry/usage/core/answers.ts';
import { HOST_BINDING } from '../../../shared/model/networks/default-address.ts';
import { portLabel } from '../../../shared/model/networks/port-options.ts';
import type { DiskCopy } from '../../../shared/wire/gen/disks.ts';
import { ImageRecord, type StoredImage } from '../../../shared/wire/gen/images.ts';
import { IMAGES } from '../../workloads/images/stored.ts';

const DAY_MS = 86_400_000;
const diskWith = (percent: number): DiskUsage[] => [
  { kind: 'docker', path: '/data', totalBytes: 100 * 2 ** 30, freeBytes: percent * 2 ** 30 },
];

class Lab extends LeaderLab {
  hasLeader = true;
  stoppedTasks: string[] = [];
  fencedVolumes: string[] = [];
  /** What node a reports of port 8080; undefined for nothing. */
  port: string | Error | undefined;
  refusingTasks = 0;
  readonly disks = new Map([['a', diskWith(50)]]);
  /** What nodes report besides their disks. */
  reports: Record<string, Partial<HostReport>> = {};
  wallAheadMs = 0;
  volumes: Init<NamedVolume>[] = [];
  diskCopies: Init<DiskCopy>[] = [];
  images: Init<StoredImage>[] = [];
  list: ProblemList | undefined;
  readonly #lowDisks = new Map<string, LowDisk>();

  readonly tracker = startTracker({
    ...labContext(this),
    stoppedTasks: () => this.stoppedTasks,
    fencedVolumes: () => this.fencedVolumes,
    wallMs: () => this.env.nowMs() + this.wallAheadMs,
    hosts: async () =>
      new Map(
        Array.from(this.disks, ([id, disks]) => [
          id,
          {
            disks,
            lowDisks: this.#lowDisksOf(id, disks),
            aheadMs: undefined,
            clockStepMs: 0,
            logLoss: undefined,
            oomKills: [],
            connectionTable: undefined,
            watchdogKillMs: 0,
            ...this.reports[id],
          },
        ]),
      ),
    confirmRead: (signal) =>
      new Promise((resolve, reject) => {
        if (this.hasLeader) resolve();
        else signal.addEventListener('abort', () => reject(new Error('no leader')));
      }),
    call: ({ path, write }) => {
      const { port: error, refusingTasks } = this;
      const { path: listVolumes, response } = SERVICES.Volumes.ListNamedVolumes;
      if (path === listVolumes)
        return write(response.encode(response.create({ volumes: this.volumes })));
      const [disks, images] = [SERVICES.Disks.ListDiskCopies, SERVICES.Images.ListImages];
      if (path === disks.path)
        return write(disks.response.encode(disks.response.create({ copies: this.diskCopies })));
      if (path === images.path)
        return write(images.response.encode(images.response.create({ images: this.images })));
      if (path !== SERVICES.Routes.ListPorts.path) return write(new Uint8Array());
      if (error instanceof Error) return Promise.reject(error);
      const nodes =
        error === undefined ? [] : [{ nodeId: 'a', ports: [{ port: 8080, error, refusingTasks }] }];
      return write(ListPortsResponse.encode(ListPortsResponse.create({ nodes })));
    },
  });

  /** The node decides whether a disk is low. */
  #lowDisksOf(nodeId: string, disks: readonly DiskUsage[]): LowDisk[] {
    return disks.flatMap(({ kind, freeBytes, totalBytes }) => {
      const key = `${nodeId}/${kind}`;
      if (isLow(freeBytes / totalBytes, this.#lowDisks.has(key)))
        return this.#lowDisks.getOrInsert(key, LowDisk.create({ kind, sinceMs: this.env.nowMs() }));
      this.#lowDisks.delete(key);
      return [];
    });
  }

  async withNode(node: Init<Node> = {}): Promise<this> {
    this.tracker.subscribe((list) => (this.list = list));
    const description = {
      hostname: 'a',
      engine: {
        plugins: [
          { type: 'Mesh', name: '7947' },
          { type: 'Runtime', name: 'docker' },
          { type: 'Skein', name: '0.8.0' },
        ],
      },
    };
    const ready = { id: 'a', status: { state: NodeStatusState.READY }, description };
    await this.write((tx) => tx.nodes.create(Node.create({ ...ready, ...node })));
    return this;
  }

  /** The problems and warnings after this time. */
  async after(ms: number): Promise<string> {
    await this.pass(ms);
    const { problems, warnings } = this.list ?? assert.fail('no list');
    return [...problems.map(({ key, reason }) => `${key}: ${reason}`), ...warnings].join('\n');
  }
}

test('[PRB8] without a leader the list is stale, and has a quorum problem', async () => {
  const lab = await new Lab().withNode();
  assert.equal(await lab.after(1000), '');
  lab.hasLeader = false;
  assert.match(await lab.after(7000), /^quorum\/cluster\/cluster: this manager has no contact/);
  const ofStack = lab.tracker.list('shop');
  await lab.pass(500);
  assert.deepEqual(await ofStack, ProblemList.create({ stale: true }));
  lab.hasLeader = true;
  assert.equal(await lab.after(4000), '');
  assert.equal(lab.list?.stale, false);
});

test('[AGT40] the quorum problem names the tasks that do not run on its host', async () => {
  const lab = await new Lab().withNode();
  lab.hasLeader = false;
  assert.match(await lab.after(7000), /running tasks continue/);
  lab.stoppedTasks = Array.from({ length: 22 }, (_, at) => `db.${at + 1} (cause)`);
  const text = await lab.after(1000);
  assert.match(text, /Not running on this host: db\.1 \(cause\), .*db\.20 \(cause\), and 2 more/);
  assert.doesNotMatch(text, /running tasks continue/);
});

test('[LEASE14] without a leader, a fenced volume is a problem that names the way out', async () => {
  const lab = await new Lab().withNode();
  lab.hasLeader = false;
  lab.fencedVolumes = ['data'];
  assert.doesNotMatch(await lab.after(7000), /running tasks continue/);
  const problem = lab.list?.problems.find(({ code }) => code === 'fenced');
  assert.equal(problem?.command, 'skein volume unfence data');
  lab.fencedVolumes = [];
  assert.doesNotMatch(await lab.after(1000), /fenced/);
});

test('[DOC170] a node that blocks its containers is listed, with only plain names of chains', async () => {
  const plugins = [{ type: 'ForwardBlocked', name: "inet filter forward,ip it's odd,iptables" }];
  const lab = await new Lab().withNode({ description: { engine: { plugins } } });
  assert.match(
    await lab.after(1000),
    /^forward-blocked\/node\/a: .*"inet filter forward" or iptables;/m,
  );
});

test("[DOC90] a node without Docker's firewall rules is advised to enable forwarding, then restart Docker", async () => {
  const description = { hostname: 'h1', engine: { plugins: [LOST_DOCKER_RULES_PLUGIN] } };
  const lab = await new Lab().withNode({ description });
  assert.match(await lab.after(1000), /^docker-firewall\/node\/a: .*restart Docker on h1$/m);
  assert.equal(
    lab.list?.problems.find(({ code }) => code === 'docker-firewall')?.command,
    "ssh root@HOST 'sysctl -w net.ipv4.ip_forward=1 && systemctl restart docker'",
  );
  const repaired = Node.create({ description: { hostname: 'h1' } }).description;
  await lab.write((tx) =>
    tx.nodes.update({ ...(tx.nodes.get('a') ?? assert.fail()), description: repaired }),
  );
  assert.doesNotMatch(await lab.after(5000), /docker-firewall/);
});

test('[IMG44] a low disk advises pruning the store only where that frees space', async () => {
  const lab = await new Lab().withNode({ role: NodeRole.MANAGER });
  const adviceFor = (kind: string): Promise<string> => {
    lab.disks.set(
      'a',
      diskWith(5).map((disk) => ({ ...disk, kind })),
    );
    return lab.after(31_000);
  };
  assert.doesNotMatch(await adviceFor('state'), /image prune/);
  await lab.write((tx) => IMAGES.create(tx, 'image', ImageRecord.create({ digest: 'unused' })));
  assert.match(await adviceFor('state'), /"skein image prune --all"/);
  assert.deepEqual((await adviceFor('docker')).match(/\w+ image prune --all/g), [
    'docker image prune --all',
  ]);
});

test('[PRB9] [PRB11] a disk is low until it has clearly recovered, also while its node is silent', async () => {
  const lab = await new Lab().withNode();
  const withFree = (percent: number): Promise<string> => {
    lab.disks.set('a', diskWith(percent));
    return lab.after(31_000);
  };
  assert.equal(await withFree(11), '');
  assert.match(
    await withFree(9),
    /^disk-low\/node\/a: .* \/data has 9% free \(9.0 GiB of 100.0 GiB/,
  );
  const since = lab.list?.problems[0]?.since;
  lab.disks.clear();
  assert.match(await lab.after(31_000), /^disk-low.*\ncannot check the disks of a;/);
  assert.match(await withFree(11), /^disk-low.*11% free.*$/);
  assert.deepEqual(lab.list?.problems[0]?.since, since);
  assert.equal(await withFree(13), '');
});

test('[VND15] a low disk names the mirror that is on it', async () => {
  const lab = await new Lab().withNode();
  const settings = VolumeSettings.create({ copies: { count: 1 } });
  await lab.write((tx) => updatePolicy(tx, 'data', { settings }, lab.env.newId));
  const captures = { mirrorBytes: 40 * 2 ** 30 };
  lab.volumes = [
    { name: 'data', nodeIds: ['a'], captures },
    { name: 'elsewhere', nodeIds: ['b'], captures },
  ];
  lab.disks.set('a', diskWith(9));
  assert.match(await lab.after(31_000), /The local mirror of volume data takes 40.0 GiB/);
});

test("[PRB95] a port that an older version opened despite its network's address is a problem", async () => {
  const lab = await new Lab().withNode();
  lab.port = '';
  const spec = {
    annotations: { name: 'web', labels: { 'com.skein.defaults': 'compose' } },
    endpoint: { ports: [{ targetPort: 80, publishedPort: 8080 }] },
    task: { networks: [{ target: 'n' }] },
  };
  await lab.write((tx) => {
    const driverConfig = { options: { [HOST_BINDING]: '127.0.0.1' } };
    tx.networks.create(
      Network.create({ id: 'n', spec: { annotations: { name: 'n' }, driverConfig } }),
    );
    tx.services.create(Service.create({ id: 's', spec }));
    const running = { desiredState: TaskState.RUNNING, status: { state: TaskState.RUNNING } };
    tx.tasks.create(Task.create({ id: 't', serviceId: 's', slot: 1, nodeId: 'a', ...running }));
  });
  assert.match(await lab.after(5000), /^port-exposed.* port 8080\/tcp is open on all addresses/);
});

test('[PRB97] a port with mode: host is exposed until no container from before its address runs', async () => {
  const lab = await new Lab().withNode();
  const port = PortConfig.create({
    targetPort: 80,
    publishedPort: 8080,
    publishMode: PortConfigPublishMode.HOST,
  });
  const annotations = { name: 'web', labels: { [portLabel(port)]: 'address=127.0.0.1' } };
  const endpoint = { ports: [port] };
  const running = { desiredState: TaskState.RUNNING, status: { state: TaskState.RUNNING } };
  const task = { serviceId: 's', nodeId: 'a', ...running };
  await lab.write((tx) => {
    tx.services.create(Service.create({ id: 's', spec: { annotations, endpoint } }));
    tx.tasks.create(Task.create({ ...task, id: 'old', slot: 1, endpoint }));
    tx.tasks.create(Task.create({ ...task, id: 'portless', slot: 2 }));
    tx.tasks.create(
      Task.create({ ...task, id: 'new', slot: 3, endpoint, serviceAnnotations: annotations }),
    );
  });
  assert.match(await lab.after(35_000), /^port-exposed.* port 8080\/tcp is still open on all/);
  assert.equal(lab.list?.problems[0]?.command, 'skein service restart web');
  await lab.write((tx) => tx.tasks.remove('old'));
  assert.equal(await lab.after(5000), '');
  await lab.write((tx) => {
    const description = { hostname: 'stock', engine: {} };
    tx.nodes.create(
      Node.create({ id: 'e', description, status: { state: NodeStatusState.READY } }),
    );
    tx.tasks.create(Task.create({ ...task, id: 'engine', slot: 4, nodeId: 'e' }));
  });
  assert.match(
    await lab.after(35_000),
    /port-exposed.* Docker Engine nodes \(stock\), which ignore/,
  );
});

test('[DSK4] a node that is down because its disk is refused says so', async () => {
  const lab = await new Lab().withNode();
  await lab.write((tx) => {
    const node = tx.nodes.get('a') ?? assert.fail();
    const status = { ...node.status, state: NodeStatusState.DOWN, message: 'heartbeat failure' };
    tx.nodes.update({ ...node, status });
  });
  lab.diskCopies = [{ nodeId: 'a', address: '192.0.2.1', reason: 'it is older' }];
  assert.match(
    await lab.after(6000),
    /^node-down\/node\/a: its disk is refused: it is older\ndisk-copy/,
  );
  assert.equal(lab.list?.problems[0]?.command, 'skein node accept-disk a 192.0.2.1');
  lab.diskCopies = [];
  assert.equal(await lab.after(6000), 'node-down/node/a: heartbeat failure');
});

test('[PRB19] an image is not short of copies in the first minute of a new manager', async () => {
  const lab = await new Lab().withNode();
  const digest = `sha256:${'a'.repeat(64)}`;
  const value = { image: `127.0.0.1:7949/web@${digest}` };
  const spec = {
    annotations: { name: 'web' },
    task: { runtime: { case: 'container', value } },
  } as const;
  lab.images = [{ record: { digest }, copies: 1, managers: 2 }];
  await lab.write((tx) => {
    tx.services.create(Service.create({ id: 's', spec }));
    tx.nodes.create(Node.create({ id: 'new', role: NodeRole.MANAGER }));
  });
  assert.doesNotMatch(await lab.after(50_000), /image-copies/);
  assert.match(await lab.after(25_000), /image-copies/);
});

test('[PRB9] [PRB12] a port is not served if nodes say so, or say nothing for 30 seconds', async () => {
  const lab = await new Lab().withNode();
  const endpoint = { ports: [{ targetPort: 80, publishedPort: 8080 }] };
  await lab.write((tx) => {
    tx.services.create(
      Service.create({ id: 's', spec: { annotations: { name: 'web' }, endpoint } }),
    );
    const running = { desiredState: TaskState.RUNNING, status: { state: TaskState.RUNNING } };
    tx.tasks.create(Task.create({ id: 't', serviceId: 's', slot: 1, nodeId: 'a', ...running }));
  });
  assert.equal(await lab.after(25_000), '');
  const row = 'port-not-served/service/s: port *:8080->80/tcp';
  assert.equal(await lab.after(10_000), `${row} (not served)`);
  lab.port = 'in use';
  const inUse = `${row} (not served: in use)`;
  assert.equal(await lab.after(3000), inUse);
  lab.port = new Error('timed out');
  assert.equal(await lab.after(3000), `${inUse}\ncannot check the published ports: timed out`);
  // A new leader rewrites the nodes, and has no reports yet.
  lab.port = undefined;
  await lab.write((tx) => tx.nodes.update(tx.nodes.get('a') ?? assert.fail()));
  assert.equal(await lab.after(10_000), inUse);
  lab.port = '';
  assert.equal(await lab.after(3000), '');
  lab.refusingTasks = 1;
  assert.match(await lab.after(3000), /^port-not-served.*every task refuses .* \*:8080->80/);
  await lab.write((tx) => {
    const running = { desiredState: TaskState.RUNNING, status: { state: TaskState.RUNNING } };
    tx.tasks.create(Task.create({ id: 'u', serviceId: 's', slot: 2, nodeId: 'a', ...running }));
  });
  assert.equal(await lab.after(3000), '');
});

test('[PRB10] certificates are problems before they expire, and until they are replaced', async () => {
  const lab = new Lab();
  const [key, startMs] = [await newKey(), lab.env.nowMs()];
  const validFor = (days: number): Uint8Array =>
    Buffer.from(
      selfSigned(key, 'x', { notBeforeMs: startMs, notAfterMs: startMs + days * DAY_MS }),
    );
  const cluster = Cluster.create({ id: 'cluster', rootCa: { caCert: validFor(365) } });
  await lab.write((tx) => tx.clusters.create(cluster));
  await lab.withNode({ certificate: { certificate: validFor(100) } });
  const onDay = (day: number): Promise<string> => {
    lab.wallAheadMs = day * DAY_MS;
    return lab.after(61_000);
  };
  assert.equal(await onDay(84), '');
  assert.match(await onDay(86), /^certificate\/node\/a: its certificate expires at .*not renewed/);
  assert.ok(millisOf(lab.list?.problems[0]?.since) > startMs);
  assert.match(await onDay(101), /expired at .*: bring it back with "skein node add /);
  assert.match(lab.list?.problems[0]?.command ?? '', /^skein node add ssh:/);
  await lab.write((tx) => {
    const node = tx.nodes.get('a') ?? assert.fail();
    tx.nodes.update({ ...node, certificate: { ...node.certificate, certificate: validFor(900) } });
  });
  assert.equal(await onDay(334), '');
  assert.match(await onDay(336), /^certificate\/cluster\/cluster: the root CA certificate expires/);
});

test("[PRB11] a disk that a node announces is listed soon, with its own advice and the node's start time", async () => {
  const lab = await new Lab().withNode();
  assert.equal(await lab.after(1000), '');
  const sinceMs = lab.env.nowMs();
  const state = { kind: 'state', path: '/state', totalBytes: 300 << 20, freeBytes: 0 };
  lab.disks.set('a', [state, ...diskWith(50)]);
  lab.reports = {
    a: {
      aheadMs: 0,
      lowDisks: [{ kind: 'state', sinceMs, full: true, lacksInodes: false, isUnwritable: false }],
    },
  };
  const description = { engine: { plugins: [{ type: 'Disk', name: 'state full' }] } };
  await lab.write((tx) => tx.nodes.update(Node.create({ ...tx.nodes.get('a'), description })));
  assert.match(
    await lab.after(6000),
    /state directory \/state has 0% free \(0 B of 300.0 MiB\), so the node takes no new tasks; delete other files[^;]*$/,
  );
  assert.equal(millisOf(lab.list?.problems[0]?.since), sinceMs);
});

test('[PRB30] a manager whose clock jumps is named, and no certificate is called expired', async () => {
  const lab = new Lab();
  const life = { notBeforeMs: lab.env.nowMs(), notAfterMs: lab.env.nowMs() + 90 * DAY_MS };
  const certificate = Buffer.from(selfSigned(await newKey(), 'x', life));
  lab.disks.set('manager', []);
  await lab.withNode({ id: 'manager', certificate: { certificate } });
  const withError = (ms: number): Promise<string> => {
    lab.wallAheadMs = ms;
    lab.reports = { manager: { aheadMs: 0, clockStepMs: ms }, a: { aheadMs: -ms } };
    return lab.after(2000);
  };
  assert.equal(await withError(0), '');
  assert.match(
    await withError(100 * DAY_MS),
    /^clock\/node\/manager: its clock is 100 days ahead.*$/,
  );
  assert.match(
    await withError(-7_200_000),
    /^clock\/node\/manager: its clock is 2 hours behind.*$/,
  );
  assert.equal(await withError(5000), '');
  // Links end when their certificates seem to have expired.
  lab.disks.delete('a');
  assert.match(
    await withError(100 * DAY_MS),
    /^clock\/node\/manager: its clock is 100 days ahead.*$/,
  );
  assert.equal(await withError(DAY_MS), '');
});

test('[PRB32] stored times from a clock that was ahead are a problem until the real time has caught up', async () => {
  const lab = await new Lab().withNode();
  lab.wallAheadMs = -600_000;
  assert.match(await lab.after(2000), /^clock\/cluster\/cluster: .* still 10 minutes ahead/);
  assert.equal(await lab.after(600_000), '');
});

test('[PRB31] lost log lines are a problem while the node reports them', async () => {
  const lab = await new Lab().withNode();
  lab.reports = { a: { logLoss: { sinceMs: 1, serviceName: 'web', cause: 'a cause' } } };
  assert.match(await lab.after(31_000), /^log-store\/node\/a: lines of service web .*: a cause$/);
  lab.disks.clear();
  assert.doesNotMatch(await lab.after(31_000), /log-store/);
});

const webWithLimit = (memoryBytes: number) =>
  ({
    annotations: { name: 'web' },
    task: { resources: { limits: { memoryBytes } } },
    mode: { case: 'replicated', value: { replicas: 0n } },
  }) as const;

test('[PRB71] a nearly full connection table is a problem until it has clearly more room', async () => {
  const lab = await new Lab().withNode();
  const listAt = (entries: number, entriesMax = 1000): Promise<string> => {
    lab.reports = { a: { connectionTable: { entries, entriesMax } } };
    return lab.after(36_000);
  };
  assert.equal(await listAt(750), '');
  assert.match(await listAt(800), /^connection-table\/node\/a: .*nf_conntrack_max=2000/);
  assert.match(await listAt(750), /750 of at most 1000/);
  assert.equal(await listAt(650), '');
  assert.equal(await listAt(650, 0), '');
});

test('[PRB72] a kill by the watchdog is a problem for a day', async () => {
  const lab = await new Lab().withNode();
  lab.reports = { a: { watchdogKillMs: lab.env.nowMs() } };
  assert.match(await lab.after(36_000), /^watchdog\/node\/a: systemd's watchdog killed Skein/);
  lab.wallAheadMs = DAY_MS;
  assert.doesNotMatch(await lab.after(36_000), /watchdog/);
});

test('[PRB70] an out-of-memory kill is a problem for a day, or until the limit changes', async () => {
  const lab = await new Lab().withNode();
  await lab.write((tx) => tx.services.create(Service.create({ id: 'w', spec: webWithLimit(0) })));
  const lastMs = lab.env.nowMs();
  const kill = { serviceId: 'w', limitBytes: 0, sinceMs: lastMs, lastMs };
  const others = [
    { ...kill, serviceId: '' },
    { ...kill, serviceId: 'removed' },
  ];
  lab.reports = { a: { oomKills: [kill, ...others] } };
  const [node, service, ...rest] = (await lab.after(36_000)).split('\n');
  assert.match(node ?? '', /^out-of-memory\/node\/a: the kernel killed Skein/);
  assert.match(service ?? '', /^out-of-memory\/service\/w: .* on a .* has no memory limit/);
  assert.deepEqual(rest, []);

  const limitBytes = 64 << 20;
  await lab.write((tx) => {
    const { spec } = Service.create({ spec: webWithLimit(limitBytes) });
    tx.services.update({ ...(tx.services.get('w') ?? assert.fail()), spec });
  });
  assert.doesNotMatch(await lab.after(6000), /service\/w/);
  lab.reports = { a: { oomKills: [kill, { ...kill, limitBytes }] } };
  assert.match(await lab.after(36_000), /service\/w: .* limit of 64 MiB/);

  lab.disks.clear();
  assert.match(await lab.after(36_000), /service\/w/);
  lab.wallAheadMs = DAY_MS;
  assert.doesNotMatch(await lab.after(6000), /out-of-memory/);
});

test('[PRB70] a problem that two sources find is listed once', async () => {
  const about = { code: 'out-of-memory', kind: 'service', objectId: 'w', name: 'web' } as const;
  const sources = ['first', 'second'].map((reason) => ({
    subject: reason,
    read: () => ({ found: [{ ...about, reason, command: '' }] }),
  }));
  using tracker = new ProblemTracker(labContext(new LeaderLab()), sources);
  assert.deepEqual(
    (await tracker.list()).problems.map(({ reason }) => reason),
    ['first'],
  );
});

test('[PRB25] a node that is down comes before older problems, and failed releases after newer ones', async () => {
  const codes = ['release-failed', 'rolled-back', 'unplaced', 'node-down'] as const;
  const about = { kind: 'service', objectId: 'w', name: 'web', reason: '', command: '' } as const;
  const found = codes.map((code, sinceMs) => ({ ...about, code, sinceMs }));
  const node = { ...about, kind: 'node', code: 'node-down', sinceMs: 9 } as const;
  const source = { subject: 'all', read: () => ({ found: [...found, node] }) };
  using tracker = new ProblemTracker(labContext(new LeaderLab()), [source]);
  assert.deepEqual(
    (await tracker.list()).problems.map(({ code, kind }) => (kind === 'node' ? kind : code)),
    ['node', 'unplaced', 'node-down', 'release-failed', 'rolled-back'],
  );
});

test('[PRB7] a failed release is as old as its record, also for a manager that first lists it later', async () => {
  const { store } = openMemoryStore({ ...realEnv, nowMs: () => DAY_MS });
  const release = { stack: 'shop', number: 2, outcome: 'failed' };
  const stored = StoredRelease.create({ release, unattended: true });
  await store.update((tx) => RELEASE.put(tx, realEnv.newId, stored, releaseKey(release)));
  const { found } = await failedReleases({ store }).read();
  assert.partialDeepStrictEqual(found, [{ code: 'release-failed', sinceMs: DAY_MS }]);
});
