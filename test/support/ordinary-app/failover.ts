/** One case of `test/e2e/ordinary-failover.test.ts`, in the namespaces that it has made. All hosts end with it. */
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { inspect } from 'node:util';
import { hostTemplate } from '../../chaos/real/lab/cache.ts';
import { joinCgroup } from '../../chaos/real/lab/cgroups.ts';
import { createNetwork, Host, type RunPaths } from '../../chaos/real/lab/host.ts';
import { shell } from '../../chaos/real/lab/shell.ts';
import { HOST_NAMES } from '../../chaos/real/observations.ts';
import { imagesDirectory } from '../images.ts';
import { run } from '../run.ts';
import { until } from '../until.ts';
import { copyApp } from './app.ts';
import { Visitors } from './visitors.ts';

const WAIT_MS = 300_000;
/** Unlike the stream of `Visitors`, these uploads do not wait for each other, so they fill the pool. */
const UPLOAD_PERIOD_MS = 500;
const DEPLOY = ['stack', 'deploy', '--resolve-image=never', '-c', 'app/compose.yaml'];
const COPIED = { 'x-skein': { copies: { count: 1, every: '1m', failover: 'auto', after: '30s' } } };
const VOLUMES = { pgdata: COPIED, queue: COPIED, uploads: COPIED };

/** Each calls `recover` while the fault lasts. */
const FAULTS = {
  power: (host, recover) => host.cutPower().then(recover),
  stall: (host, recover) => host.stallDisk(recover),
  errors: (host, recover) => {
    host.failDisk();
    return recover();
  },
} satisfies Record<string, (host: Host, recover: () => Promise<void>) => Promise<void>>;

const options: RunPaths & { readonly binary: string; readonly fault: keyof typeof FAULTS } =
  JSON.parse(process.argv[2] ?? '');
assert.equal(process.ppid, 1, 'cannot run outside a namespace');
joinCgroup(options.cgroup);
await createNetwork();
const hosts = HOST_NAMES.map((name) => new Host(name, options, options.binary));
/** The host that takes the commands. */
let manager = hosts[0] ?? assert.fail();

const skein = (...words: readonly string[]): Promise<string> =>
  manager.shell(
    `cd '${options.work}'; timeout ${WAIT_MS / 1000} '${options.binary}' ${words.join(' ')}`,
  );

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
const print = (line: string): boolean => process.stdout.write(`${line}\n`);

async function startCluster(): Promise<void> {
  const template = await hostTemplate(manager);
  await Promise.all(
    hosts.map(async (host) => {
      await shell(`cp ${template}/*.ext4 '${host.directory}'`);
      await host.powerOn();
      await host.shell(
        `for image in node redis; do docker load -i ${imagesDirectory()}/$image.tar; done`,
      );
    }),
  );
  manager.flags = ['--default-addr-pool=10.64.128.0/17'];
  manager.skein.start();
  const token = await until('the cluster exists', WAIT_MS, () => skein('cluster token -q manager'));
  for (const host of hosts.slice(1)) {
    host.flags = [`--join-addr=${manager.address}:2377`, `--join-token=${token}`];
    host.skein.start();
  }
  await until(
    'all nodes are ready',
    WAIT_MS,
    async () => (await skein('node ls')).match(/ ready /g)?.length === hosts.length,
  );
}

async function homeOf(volume: string): Promise<Host> {
  const name = await skein(`volume ls --filter=name=app_${volume} --format={{.Node}}`);
  return hosts.find((host) => host.name === name) ?? assert.fail(`${volume} is on "${name}"`);
}

async function write(path: string, text: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text);
}

async function deploy(): Promise<void> {
  process.chdir(options.work);
  await copyApp({ write, sh: async (script, ...args) => run('sh', '-ec', script, 'sh', ...args) });
  await skein(...DEPLOY);
  // An API that fails together with the database would start with a new pool.
  const api = await homeOf('uploads');
  if ((await homeOf('pgdata')) === api)
    await skein(`volume move app_pgdata ${hosts.find((host) => host !== api)?.name}`);
  await write('app/compose.override.yaml', JSON.stringify({ volumes: VOLUMES }));
  await skein(...DEPLOY, '-c app/compose.override.yaml');
  await until('all volumes are protected', WAIT_MS, async () => {
    assert.equal(
      (await skein('volume ls')).match(/failover ready/g)?.length,
      Object.keys(VOLUMES).length,
    );
    return true;
  });
}

/** When the new database began to accept connections, and when its health check first passed. */
async function startOfDatabase(
  survivors: readonly Host[],
): Promise<{ acceptedMs: number; healthyMs: number }> {
  const [host, { Id, State }] = await Promise.any(
    survivors.map(async (one) => [one, await one.inspect('app_db')] as const),
  );
  const check =
    State.Health?.Log.find(({ ExitCode }) => ExitCode === 0) ?? assert.fail('it is not healthy');
  const log = await host.shell(`docker logs -t ${Id} 2>&1`);
  const [time] = /^\S+(?= .*ready to accept connections)/m.exec(log) ?? assert.fail(log);
  return { acceptedMs: Date.parse(time), healthyMs: Date.parse(check.End) };
}

async function failDatabase(): Promise<void> {
  const victim = await homeOf('pgdata');
  const survivors = hosts.filter((host) => host !== victim);
  const addresses = survivors.map(({ address }) => address);
  manager = survivors[0] ?? assert.fail();
  const api = await homeOf('uploads');
  const clients = () =>
    Promise.all(['app_api', 'app_worker'].map(async (name) => (await api.inspect(name)).Id));
  const before = await clients();
  await using visitors = new Visitors(addresses);
  await Promise.all(Array.from({ length: 4 }, () => visitors.assertServed()));
  await visitors.assertProcessed();

  await FAULTS[options.fault](victim, async () => {
    const failedMs = Date.now();
    const successesMs: number[] = [];
    const upload = (): Promise<unknown> =>
      visitors.upload().then(
        () => successesMs.push(Date.now()),
        (error: unknown) => visitors.failures.push(String(error)),
      );
    const uploads = setInterval(() => void upload(), UPLOAD_PERIOD_MS);
    try {
      const { acceptedMs, healthyMs } = await until(
        'a new database is healthy',
        WAIT_MS,
        async () => {
          await sleep(2000);
          return startOfDatabase(survivors);
        },
      );
      const servedMs = await until('an upload succeeds', WAIT_MS, () =>
        successesMs.find((atMs) => atMs > acceptedMs),
      );
      print(
        `the new database accepts connections ${seconds(acceptedMs - failedMs)} after the fault`,
      );
      print(`its health check passes ${seconds(healthyMs - acceptedMs)} after that`);
      print(
        `the first upload succeeds ${seconds(servedMs - acceptedMs)} after it accepts connections`,
      );
    } finally {
      clearInterval(uploads);
    }
    // A failover loses the rows since the last copy, so only new uploads are checked.
    await visitors.stop();
    visitors.acknowledged.length = 0;
    await Promise.all(Array.from({ length: 4 }, () => visitors.assertServed()));
    await visitors.assertProcessed();
    assert.deepEqual(await clients(), before, 'the clients have not been restarted');
  });
}

try {
  await startCluster();
  await deploy();
  await failDatabase();
} catch (error) {
  print(inspect(error));
  for (const table of ['node ls', 'stack ps --no-trunc app', 'volume ls', 'problems']) {
    const { stdout, stderr } = await manager.command(...table.split(' '));
    print(stdout + stderr);
  }
  process.exitCode = 1;
}
process.exit();
