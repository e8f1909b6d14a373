/**
 * Docker's API on a Skein manager and on dockerd 28, in one run, with the same simulated workers.
 *
 * Lists: `GET /services?status=true` and `GET /tasks` of 1,000 services, until the last byte. Skein caches
 * responses until its store changes, so the lists are timed right after a write and also without one.
 *
 * Polls: 200 requests a second on 20 services, in the mix that proxies and waiting commands send. The figure is
 * the CPU time of the manager's whole process. Without root and Docker 28, Skein is measured alone.
 *
 *     npm run bench -- docker-api
 *     npm run bench -- docker-api -- --only polls --no-docker --profile DIR
 */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { dockerSocketBeside } from '../src/main/cli/places.ts';
import { dockerClient } from '../test/support/docker-api.ts';
import { DockerEngine, whyNoEngine } from '../test/support/dockerd.ts';
import { LabNetwork } from '../test/support/lab-network.ts';
import { Undo } from '../test/support/undo.ts';
import { until } from '../test/support/until.ts';
import { Crowd } from './crowd/crowd.ts';
import type { Bench, Session } from './kit/bench.ts';
import { ratios } from './kit/stats.ts';
import { onDisk } from './raft/disk.ts';
import { DockerManager } from './support/docker-manager.ts';
import { untilAtRest } from './support/process-stat.ts';
import { SkeinManager } from './support/skein-manager.ts';
import type { Subject } from './support/subject.ts';

const POLLS_PER_SECOND = 200;
const POLLED_SERVICES = 20;
const WORKERS = 3;
const CONVERGE_MS = 600_000;

type Server = {
  readonly subject: Subject;
  readonly socketPath: string;
  readonly agent: Agent;
  readonly serviceIds: string[];
};

type Lab = {
  readonly session: Session;
  readonly undo: Undo;
  readonly stack: AsyncDisposableStack;
  readonly withDocker: boolean;
  readonly profile: string | undefined;
};

function get({ socketPath, agent }: Server, path: string): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const call = request({ socketPath, agent, path: `/v1.51${path}` }, (response) => {
      const chunks: Buffer[] = [];
      response.on('data', (chunk: Buffer) => chunks.push(chunk));
      response.on('error', reject);
      response.on('end', () => {
        if (response.statusCode === 200) resolve(Buffer.concat(chunks));
        else reject(new Error(`GET ${path}: status ${response.statusCode}`));
      });
    });
    call.on('error', reject).end();
  });
}

let writes = 0;

async function write({ socketPath }: Server): Promise<void> {
  const config = { Name: `write-${(writes += 1)}`, Data: 'eA==' };
  const { status, text } = await dockerClient(socketPath).call('POST /configs/create', config);
  assert.equal(status, 201, text);
}

async function startServers(lab: Lab): Promise<Server[]> {
  const { session, undo, stack, withDocker, profile } = lab;
  const root = mkdtempSync(join(onDisk(), 'skein-bench-api-'));
  undo.add('remove the files', () => rmSync(root, { recursive: true }));
  const folder = (name: string): string => (mkdirSync(join(root, name)), join(root, name));
  const network = withDocker ? new LabNetwork(undo) : undefined;
  const servers: Server[] = [];
  const add = async (subject: Subject, socketPath: string): Promise<void> => {
    const { address, membership } = subject;
    stack.use(await Crowd.join({ address, membership, workers: WORKERS, report: 'last' }));
    const agent = stack.adopt(new Agent({ keepAlive: true, maxSockets: 8 }), (each) =>
      each.destroy(),
    );
    servers.push({ subject, socketPath, agent, serviceIds: [] });
  };
  if (network !== undefined) {
    const { address, prefix } = network.namespace();
    const flags = ['--bip=172.31.255.1/24'];
    const engine = await DockerEngine.start({
      directory: folder('docker'),
      undo,
      prefix,
      flags,
      version: '28',
    });
    const docker = await DockerManager.init(engine, address);
    session.note(`Docker Engine ${await docker.version()}`);
    await add(docker, engine.socketPath);
  }
  const { address: host = '127.0.0.1', prefix } = network?.namespace() ?? {};
  const directory = folder('skein');
  const skein = await SkeinManager.start({
    directory,
    host,
    port: 0,
    undo,
    prefix,
    profile,
    watchTurns: false,
  });
  stack.defer(() => skein.stop());
  await add(skein, dockerSocketBeside(join(directory, 'control.sock')));
  return servers;
}

/** Adds services of one replica until there are `count`, and waits until they run. */
async function grow({ subject, serviceIds }: Server, count: number): Promise<void> {
  while (serviceIds.length < count) {
    serviceIds.push(await subject.create({ name: `service-${serviceIds.length}`, replicas: 1 }));
  }
  await until(`${count} tasks run`, CONVERGE_MS, async () => (await subject.running()) === count);
  await untilAtRest(subject.stat);
}

const filters = (value: object): string => `filters=${encodeURIComponent(JSON.stringify(value))}`;

const pollPaths = ({ serviceIds }: Server): readonly string[] =>
  serviceIds.flatMap((id) => [
    '/services?status=true',
    `/services/${id}`,
    `/tasks?${filters({ service: [id], 'desired-state': ['running'] })}`,
    '/nodes',
    `/networks?${filters({ scope: ['swarm'] })}`,
  ]);

/**
 * Sends requests on a fixed schedule, whether or not earlier ones are answered. Returns the
 * server's CPU use in cores.
 */
async function poll(server: Server, seconds: number, withWrites: boolean): Promise<number> {
  const paths = pollPaths(server);
  const { stat } = server.subject;
  const [startMs, startCpu] = [performance.now(), stat.cpuSeconds()];
  const answers: Promise<unknown>[] = [];
  const failures: unknown[] = [];
  const track = (answer: Promise<unknown>): void =>
    void answers.push(answer.catch((error: unknown) => failures.push(error)));
  for (let count = 0; count < seconds * POLLS_PER_SECOND; count += 1) {
    const earlyMs = startMs + (count * 1000) / POLLS_PER_SECOND - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    if (withWrites && count % POLLS_PER_SECOND === 0) track(write(server));
    track(get(server, paths[count % paths.length] ?? ''));
  }
  await Promise.all(answers);
  assert.deepEqual(failures, []);
  // Divide by the scheduled duration, not the real one, so that a slow server does not appear
  // cheaper.
  return (stat.cpuSeconds() - startCpu) / seconds;
}

async function measurePolls(session: Session, server: Server): Promise<void> {
  const { warmUp, seconds, rounds } = session.pick({
    tiny: { warmUp: 0.1, seconds: 0.2, rounds: 1 },
    short: { warmUp: 20, seconds: 5, rounds: 3 },
    full: { warmUp: 60, seconds: 20, rounds: 3 },
  });
  const side = server.subject.name;
  await get(server, '/_ping');
  await poll(server, side === 'skein' ? warmUp : Math.min(warmUp, 2), true);
  for (const withWrites of [false, true]) {
    const cores: number[] = [];
    for (let round = 0; round < rounds; round += 1)
      cores.push(await poll(server, seconds, withWrites));
    const scenario = `${POLLS_PER_SECOND} polls a second, ${withWrites ? 'a write each second' : 'no writes'}`;
    const goal = side === 'skein' ? { atMost: 0.1 } : undefined;
    session.record({ scenario, side, metric: 'cpu', unit: 'cores', better: 'less', goal }, cores);
  }
}

async function timeLists(server: Server): Promise<number> {
  const startMs = performance.now();
  const bodies = [await get(server, '/services?status=true'), await get(server, '/tasks')];
  const wallMs = performance.now() - startMs;
  for (const body of bodies)
    assert.equal(JSON.parse(body.toString()).length, server.serviceIds.length);
  return wallMs;
}

async function measureLists(
  session: Session,
  servers: readonly Server[],
  afterWrite: boolean,
): Promise<void> {
  const rounds = session.pick({ tiny: 1, short: 15, full: 50 });
  const scenario = `list ${servers[0]?.serviceIds.length} services and their tasks, ${afterWrite ? 'after a write' : 'unchanged'}`;
  const sides = servers.map((server) => ({ server, wallMs: [] as number[], cpuSeconds: 0 }));
  for (const { server } of sides) await timeLists(server);
  for (let round = 0; round < rounds; round += 1) {
    for (const side of sides) {
      const { server } = side;
      if (afterWrite) await write(server);
      const startCpu = server.subject.stat.cpuSeconds();
      side.wallMs.push(await timeLists(server));
      side.cpuSeconds += server.subject.stat.cpuSeconds() - startCpu;
    }
  }
  for (const { server, wallMs, cpuSeconds } of sides) {
    const label = { scenario, side: server.subject.name, unit: 'ms', better: 'less' } as const;
    session.record({ ...label, metric: 'wall' }, wallMs);
    session.record({ ...label, metric: 'cpu' }, [(cpuSeconds * 1000) / rounds]);
  }
  const [docker, skein] = sides;
  if (docker === undefined || skein === undefined) return;
  session.record(
    {
      scenario,
      side: 'docker / skein',
      metric: 'wall',
      unit: 'x',
      better: 'more',
      goal: { atLeast: 1 },
    },
    ratios(docker.wallMs, skein.wallMs),
  );
}

async function run(session: Session): Promise<void> {
  const { values } = parseArgs({
    args: [...session.args],
    options: {
      only: { type: 'string' },
      'no-docker': { type: 'boolean' },
      profile: { type: 'string' },
    },
  });
  const isAlone = values['no-docker'] === true || session.size === 'tiny';
  const why = isAlone ? undefined : whyNoEngine('28');
  if (why !== undefined) session.note(`without dockerd: ${why}`);
  using undo = new Undo();
  await using stack = new AsyncDisposableStack();
  const servers = await startServers({
    session,
    undo,
    stack,
    withDocker: !isAlone && why === undefined,
    profile: values.profile,
  });
  for (const server of values.only === 'lists' ? [] : servers) {
    await grow(server, POLLED_SERVICES);
    await measurePolls(session, server);
  }
  if (values.only === 'polls') return;
  for (const server of servers)
    await grow(server, session.pick({ tiny: POLLED_SERVICES, short: 1000, full: 1000 }));
  for (const afterWrite of [true, false]) await measureLists(session, servers, afterWrite);
}

export const bench: Bench = {
  about: "Docker's API beside dockerd: large lists, and the CPU of frequent polls",
  run,
};
