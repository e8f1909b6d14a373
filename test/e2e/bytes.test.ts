/**
 * Every byte through the routes and ports of two nodes is checked during a restart, an update and handovers. The tasks
 * run on the worker, so requests to the manager cross nodes.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { localRootCertificate } from '../../src/shared/client/routes/certificates.ts';
import type { ServiceSpec } from '../../src/shared/wire/gen/specs.ts';
import { UpdateConfigUpdateOrder } from '../../src/shared/wire/gen/types.ts';
import type { Init } from '../../src/shared/wire/runtime.ts';
import { ByteLoad, type Incident } from '../support/bytes/load.ts';
import { Cluster, freePort, TIMEOUT_MS } from '../support/cluster.ts';
import { RUNS_LONG } from '../support/long.ts';
import { TEST_SEED } from '../support/seed.ts';
import { Undo } from '../support/undo.ts';

const HOST = 'bytes.test';
const ADDRESSES = { manager: '127.0.0.1', worker: '127.0.0.2' };
const REPLICAS = 2;
/** On each path, in each phase. */
const EXCHANGES = RUNS_LONG ? 10 : 4;

const PROGRAM = `
  import { createServer } from 'node:http';
  import { serveBytes } from '${import.meta.resolve('../support/bytes/backend.ts')}';
  const server = createServer({ keepAliveTimeout: 0 }, serveBytes).listen(process.env.PORT, '127.0.0.1');
  process.on('SIGTERM', () => server.close());
`;

const specOf = (cluster: Cluster, publishedPort: number, release: string): Init<ServiceSpec> => ({
  annotations: { name: 'web', labels: { 'com.skein.route.0': `${HOST}:80` } },
  mode: { case: 'replicated', value: { replicas: BigInt(REPLICAS) } },
  task: {
    ...cluster.program(process.execPath, '-e', PROGRAM, release),
    placement: { constraints: ['node.hostname==worker'] },
  },
  endpoint: { ports: [{ targetPort: 80, publishedPort }] },
  update: { parallelism: 1, order: UpdateConfigUpdateOrder.START_FIRST, monitor: { nanos: 1e6 } },
});

/** A diff of thousands of entries would be slow and unreadable. */
const assertNone = (all: readonly Incident[]): void => assert.deepEqual(all.slice(0, 5), []);

/** A process's TCP connections, and the number of all its sockets, because `ss` leaves out those that were reset. */
function socketsOf(pid: number | undefined): string {
  const script = `ss -Htanp | grep pid=${pid},; ls -l /proc/${pid}/fd | grep -c socket:`;
  return spawnSync('sh', ['-c', script], { encoding: 'utf8' }).stdout;
}

test('[EDG7] [EDG46] bodies arrive intact, and no request fails', async (t) => {
  using undo = new Undo();
  const [port, httpPort, publishedPort] = [await freePort(), await freePort(), await freePort()];
  const flagsOf = (address: string): string[] => [
    '--publish-addr',
    address,
    `--listen-https=${address}:${port}`,
    `--listen-http=${address}:${httpPort}`,
  ];
  // Freed memory often keeps its content. With MALLOC_PERTURB_, glibc overwrites it.
  const prefix = ['env', 'SKEIN_HOLD_ON_RESTART=1', 'MALLOC_PERTURB_=85'];
  const flags = flagsOf(ADDRESSES.manager);
  const cluster = await Cluster.start({ undo, prefix, flags, heartbeatPeriodMs: 30_000 });
  const worker = await cluster.addWorker('worker', 'process', ...flagsOf(ADDRESSES.worker));
  const serviceId = await cluster.createService(
    'web',
    REPLICAS,
    specOf(cluster, publishedPort, 'v1'),
  );
  await cluster.settles(serviceId, REPLICAS);
  const site = { host: HOST, port, publishedPort, ca: await localRootCertificate(cluster.client) };
  await using load = new ByteLoad({
    seed: String(TEST_SEED),
    entries: Object.entries(ADDRESSES).map(([name, address]) => ({ ...site, name, address })),
    clientsPerPath: RUNS_LONG ? 3 : 2,
    pauseMs: RUNS_LONG ? 200 : 500,
    maxBytes: 256 << 10,
    timeoutMs: TIMEOUT_MS,
  });

  async function everyPathServes(): Promise<void> {
    const sinceMs = Date.now();
    const lacking = (): string[] => load.lacking(EXCHANGES, sinceMs);
    await cluster.until(
      () => [...lacking(), load.failures.at(-1)?.text].join('\n'),
      async () => lacking().length === 0 || load.corruptions.length > 0,
    );
    assertNone(load.corruptions);
  }

  const phase = (title: string, work: () => Promise<void>) =>
    t.test(title, async () => {
      await work();
      await everyPathServes();
      assertNone(load.failures.splice(0));
    });

  await everyPathServes();
  // The first requests may have come before the listeners or the certificate.
  load.failures.length = 0;

  if (RUNS_LONG)
    await phase("[TRF1] [TRF4] while the worker's daemon restarts", async () => {
      const { trafficPids } = worker;
      assert.equal(trafficPids.length, 1);
      assert.equal((await worker.stop()).code, 0);
      await everyPathServes();
      worker.start();
      assert.ok(await worker.description('node is ready', TIMEOUT_MS), worker.tail());
      assert.deepEqual(worker.trafficPids, trafficPids);
    });

  await phase('[EDG9] during a rolling update', async () => {
    const old = await cluster.settles(serviceId, REPLICAS);
    const spec = specOf(cluster, publishedPort, 'v2');
    await cluster.until('the update is accepted', async () => {
      const { service } = await cluster.control.GetService({ serviceId });
      return cluster.control.UpdateService({
        serviceId,
        serviceVersion: service?.meta.version,
        spec,
      });
    });
    await cluster.until('only new tasks run', async () => {
      const running = cluster.programs();
      return running.size === REPLICAS && old.every(({ id }) => !running.has(id));
    });
  });

  // A traffic process inherits the NODE_ variables, so a daemon with other values starts a successor.
  prefix.push('NODE_NO_WARNINGS=1');
  for (const daemon of RUNS_LONG ? [worker, cluster.manager] : [worker]) {
    await phase(`[TRF10] [TRF11] [EDG15] during a handover on the ${daemon.name}`, async () => {
      const [old] = daemon.trafficPids;
      assert.equal((await daemon.stop()).code, 0);
      daemon.start();
      const retired = 'the old traffic process is finishing its connections';
      assert.ok(await daemon.description(retired, TIMEOUT_MS), daemon.tail());
      const state = (): string => `only the successor runs. The old one has:\n${socketsOf(old)}`;
      await cluster.until(state, async () => {
        const { trafficPids } = daemon;
        return trafficPids.length === 1 && trafficPids[0] !== old;
      });
    });
  }

  await load[Symbol.asyncDispose]();
  assertNone([...load.corruptions, ...load.failures]);
  t.diagnostic(load.summary);
});
