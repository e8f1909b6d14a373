/**
 * The console's first screen with 10,000 tasks in 1,000 services: the CPU time of the manager's whole process, the
 * bytes on the wire and, with Chromium, the time until the rows are shown. No other page is open, so nothing is
 * shared. The first load also starts the HTTP thread and loads its code, and is not counted.
 *
 *     npm run bench -- console [PROFILE_DIRECTORY]
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { constants, gunzipSync } from 'node:zlib';
import { createConsoleLogin } from '../src/shared/client/console.ts';
import { callPath } from '../src/shared/console/protocol.ts';
import { launchBrowser } from '../test/support/browser.ts';
import { ConsoleApi } from '../test/support/console-api.ts';
import { ConsolePage } from '../test/support/console-page.ts';
import { Swarm } from '../test/support/swarm.ts';
import { Undo } from '../test/support/undo.ts';
import { until } from '../test/support/until.ts';
import { Crowd } from './crowd/crowd.ts';
import type { Bench, Session } from './kit/bench.ts';
import { onDisk } from './raft/disk.ts';
import { learnIdle, untilAtRest } from './support/process-stat.ts';
import { SkeinManager } from './support/skein-manager.ts';

const WAIT_MS = 600_000;
const REPLICAS = 10;
/** How long the stream stays open after the first rows, so that the usage figures arrive too. */
const STAY_MS = 300;
const GZIP = { 'accept-encoding': 'gzip' };

/** The compressed size of a file and, for the HTML page, of the assets that it references. */
async function fileBytes(origin: string, path: string): Promise<number> {
  const [response] = await once(request(origin + path, { headers: GZIP }).end(), 'response');
  const body = await buffer(response);
  assert.equal(response.statusCode, 200, path);
  const named =
    path === '/'
      ? (gunzipSync(body)
          .toString()
          .match(/\/assets\/[^"]+/g) ?? [])
      : [];
  const sizes = await Promise.all(named.map((each) => fileBytes(origin, each)));
  return sizes.reduce((sum, size) => sum + size, body.length);
}

async function streamBytes({ origin, bearer }: ConsoleApi): Promise<number> {
  const headers = { ...GZIP, authorization: `Bearer ${bearer}` };
  const call = request(origin + callPath('live'), { method: 'POST', headers });
  const [response] = await once(call.end('{"view":"services"}'), 'response');
  const chunks: Buffer[] = [];
  response.on('data', (chunk: Buffer) => chunks.push(chunk)).on('error', () => undefined);
  const flush = { finishFlush: constants.Z_SYNC_FLUSH };
  await until('the view arrives', WAIT_MS, () =>
    gunzipSync(Buffer.concat(chunks), flush).includes('"type":"view"'),
  );
  await sleep(STAY_MS);
  call.destroy();
  return Buffer.concat(chunks).length;
}

async function firstScreenBytes(api: ConsoleApi): Promise<number> {
  const files = await fileBytes(api.origin, '/');
  await api.call('session', {});
  return files + (await streamBytes(api));
}

async function timesInBrowser(undo: Undo, addresses: () => Promise<string>): Promise<number[]> {
  await using browser = await launchBrowser(undo);
  const times: number[] = [];
  while (times.length < 5) {
    await using context = await browser.newContext();
    const web = new ConsolePage(await context.newPage());
    const address = await addresses();
    const startMs = performance.now();
    await web.page.goto(address);
    await web.row('service-0').waitFor();
    times.push(performance.now() - startMs);
  }
  return times;
}

async function run(session: Session): Promise<void> {
  const { services, workers, loads } = session.pick({
    tiny: { services: 2, workers: 2, loads: 1 },
    short: { services: 1000, workers: 50, loads: 20 },
    full: { services: 1000, workers: 50, loads: 100 },
  });
  using undo = new Undo();
  await using stack = new AsyncDisposableStack();
  const directory = mkdtempSync(join(onDisk(), 'skein-bench-console-'));
  undo.add('remove the files', () => rmSync(directory, { recursive: true }));
  const options = { directory, host: '127.0.0.1', port: 0, undo, watchTurns: false };
  const profile = session.args[0];
  const flags = ['--listen-console=127.0.0.1:0'];
  const manager = await SkeinManager.start({ ...options, flags, profile });
  stack.defer(() => manager.stop());
  const { address, membership, stat } = manager;
  stack.use(await Crowd.join({ address, membership, workers, report: 'last' }));
  const { client } = stack.use(new Swarm(join(directory, 'control.sock')));
  for (let at = 0; at < services; at += 1) {
    await manager.create({ name: `service-${at}`, replicas: REPLICAS });
  }
  const tasks = services * REPLICAS;
  await until('all tasks run', WAIT_MS, async () => (await manager.running()) === tasks);

  if (profile !== undefined) await learnIdle(stat);

  const login = async (): Promise<string> => (await createConsoleLogin(client, 'bench')).url;
  const api = await ConsoleApi.logIn(await login());
  const bytes = await firstScreenBytes(api);
  if (session.size !== 'tiny') await untilAtRest(stat, 60_000);
  const startSeconds = stat.cpuSeconds();
  for (let load = 0; load < loads; load += 1) await firstScreenBytes(api);
  const cpuMs = ((stat.cpuSeconds() - startSeconds) * 1000) / loads;

  const scenario = `first screen, ${tasks} tasks in ${services} services`;
  const record = (metric: string, unit: string, atMost: number, values: number[]): void =>
    session.record(
      { side: 'skein', better: 'less', scenario, metric, unit, goal: { atMost } },
      values,
    );
  record('cpu', 'ms', 20, [cpuMs]);
  record('transferred', 'KB', 150, [bytes / 1000]);
  if (session.size === 'tiny' || !existsSync('/usr/bin/chromium')) return;
  record('until usable', 'ms', 1000, await timesInBrowser(undo, login));
}

export const bench: Bench = { about: "the cost of the web console's first screen", run };
