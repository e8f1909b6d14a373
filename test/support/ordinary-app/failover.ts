/** One case of `test/e2e/ordinary-failover.test.ts`, in the namespaces that it has made. All hosts end with it. */
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Host } from '../../chaos/real/lab/host.ts';
import {
  homeOf,
  hosts,
  options,
  print,
  runScenario,
  sendCommandsTo,
  skein,
  WAIT_MS,
} from '../three-hosts/scenario.ts';
import { run } from '../run.ts';
import { until } from '../until.ts';
import { copyApp } from './app.ts';
import { Visitors } from './visitors.ts';

/** Unlike the stream of `Visitors`, these uploads do not wait for each other, so they fill the pool. */
const UPLOAD_PERIOD_MS = 500;
const DEPLOY = ['stack', 'deploy', '--resolve-image=never', '-c', 'app/compose.yaml'];
const COPIED = { 'x-skein': { copies: { count: 1, every: '1m', failover: 'auto', after: '30s' } } };
const VOLUMES = { pgdata: COPIED, queue: COPIED, uploads: COPIED };

/** Each calls `recover` while the fault lasts. */
const FAULTS: Record<string, (host: Host, recover: () => Promise<void>) => Promise<void>> = {
  power: (host, recover) => host.cutPower().then(recover),
  stall: (host, recover) => host.stallDisk(recover),
  errors: (host, recover) => {
    host.failDisk();
    return recover();
  },
};

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
async function write(path: string, text: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text);
}

async function deploy(): Promise<void> {
  process.chdir(options.work);
  await copyApp({ write, sh: async (script, ...args) => run('sh', '-ec', script, 'sh', ...args) });
  await skein(...DEPLOY);
  // An API that fails together with the database would start with a new pool.
  const api = await homeOf('app_uploads');
  if ((await homeOf('app_pgdata')) === api)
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
  const victim = await homeOf('app_pgdata');
  const survivors = hosts.filter((host) => host !== victim);
  const addresses = survivors.map(({ address }) => address);
  sendCommandsTo(survivors[0] ?? assert.fail());
  const api = await homeOf('app_uploads');
  const clients = () =>
    Promise.all(['app_api', 'app_worker'].map(async (name) => (await api.inspect(name)).Id));
  const before = await clients();
  await using visitors = new Visitors(addresses);
  await Promise.all(Array.from({ length: 4 }, () => visitors.assertServed()));
  await visitors.assertProcessed();

  const fail = FAULTS[options.fault] ?? assert.fail(options.fault);
  await fail(victim, async () => {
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

await runScenario('app', async () => {
  await deploy();
  await failDatabase();
});
