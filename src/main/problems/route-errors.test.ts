/** From the responses on two entry nodes to the problem, in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SAMPLES } from '../../shared/model/response-samples.ts';
import { timestampOf } from '../../shared/model/time.ts';
import { Code, RpcError } from '../../shared/rpc/errors.ts';
import { ListEntryNodesResponse, ListRouteChecksResponse } from '../../shared/wire/gen/edge.ts';
import { Service, Task } from '../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../shared/wire/gen/services.ts';
import { TaskState, UpdateStatus } from '../../shared/wire/gen/types.ts';
import { type Ended, ResponseSampler } from '../../workers/edge/response-sampler.ts';
import { open } from '../store/testing/store-kit.ts';
import { effectOf } from './conditions/effects.ts';
import { RouteErrors } from './route-errors.ts';
import { putSentProblem } from './testing/sent.ts';

/** In place of a status: no response comes, and the client leaves after ten seconds. */
const HANGS = 0;
const abandoned = (target: string, nowMs: number): Ended => ({
  trace: { serviceId: 'web', status: 0, startMs: nowMs - 10_000 },
  target,
  headers: {},
  hasBody: false,
  upgradeTo: undefined,
});

type Request = readonly [client: number, path: string, status: number, isOwn?: boolean];
/** The requests of one of the steps of 10 seconds. */
type Traffic = (step: number) => readonly Request[];

async function setUp() {
  const { store } = open();
  await store.update((tx) => {
    const labels = { 'com.skein.route.0': 'shop.test:80' };
    tx.services.create(
      Service.create({
        id: 'web',
        spec: {
          annotations: { name: 'web', labels },
          mode: { case: 'replicated', value: { replicas: 1n } },
        },
      }),
    );
    const state = TaskState.RUNNING;
    const task = { id: 't', serviceId: 'web', nodeId: 'a', desiredState: state, status: { state } };
    tx.tasks.create(Task.create(task));
  });
  const samplers = [new ResponseSampler(), new ResponseSampler()] as const;
  const site = { checkStatus: 200, isUnreachable: false, isUnchecked: false };
  let nowMs = 1e9;
  const response = (path: string): Uint8Array => {
    if (path === SERVICES.Edge.ListRouteChecks.path) {
      if (site.checkStatus === HANGS) throw new RpcError(Code.DEADLINE_EXCEEDED, 'no response');
      const checks = site.isUnchecked
        ? []
        : [{ route: 'shop.test', status: site.checkStatus, error: '', redirectedTo: '' }];
      return ListRouteChecksResponse.encode({ node: 'a', checks, visits: [], brokenRequests: [] });
    }
    const outages = site.isUnreachable ? [{ serviceId: 'web', port: 80 }] : [];
    const nodes = ['a', 'b'].map((nodeId) => ({ nodeId, listeners: [{ port: 80 }], outages }));
    return ListEntryNodesResponse.encode(ListEntryNodesResponse.create({ nodes }));
  };
  const newSource = (): RouteErrors =>
    new RouteErrors({
      store,
      nowMs: () => nowMs,
      call: ({ path, write }) => write(Buffer.from(response(path))),
      responseSamples: async (_nodeIds, ids) => samplers.flatMap((each) => each.read(ids, nowMs)),
    });
  const source = newSource();
  /** Returns one character for each step: `x` if the problem is listed after it. */
  const run = async (minutes: number, traffic: Traffic): Promise<string> => {
    let listed = '';
    for (let step = 0; step < minutes * 6; step++) {
      for (const [client, path, status, isOwn = false] of traffic(step)) {
        const sampler = samplers[client % 2 === 0 ? 0 : 1];
        const address = `10.0.${client >> 8}.${client & 255}`;
        if (status === HANGS) sampler.end(abandoned(path, nowMs), address, nowMs);
        else sampler.add({ serviceId: 'web', status, isOwn }, address, path, nowMs);
      }
      nowMs += 10_000;
      listed += (await source.read()).found.length > 0 ? 'x' : '-';
    }
    return listed;
  };
  const completeUpdate = () =>
    store.update((tx) => {
      const updateStatus = UpdateStatus.create({ completedAt: timestampOf(nowMs) });
      tx.services.update({ ...(tx.services.get('web') ?? assert.fail()), updateStatus });
    });
  return {
    store,
    newSource,
    completeUpdate,
    site,
    source,
    run,
    samples: () => samplers[0].read(['web'], nowMs)[0]?.samples ?? [],
  };
}

const times = (count: number, request: (at: number) => Request): Request[] =>
  Array.from({ length: count }, (_, at) => request(at));
const crowd =
  (status: number): Traffic =>
  (step) =>
    times(100, (at) => [(step * 100 + at) % 5000, `/page/${at % 7}`, status]);
const monitor: Traffic = () => [[9001, '/up', 200]];
const silence: Traffic = () => [];
const rare =
  (status: number): Traffic =>
  (step) =>
    step % 3 === 0 ? [[step, `/page/${step % 4}`, status], ...monitor(step)] : monitor(step);

test('[PRB50] [EDG66] no single visitor, path or short outage is a problem', async () => {
  const cases: Record<string, Traffic> = {
    'a crawler on one broken URL': (step) => times(50, (at) => [1, `/broken?${step}-${at}`, 500]),
    'one client on many URLs': (step) => times(200, (at) => [1, `/${step}/${at}`, 500]),
    'many clients on one broken path': (step) => times(50, (at) => [step + at, '/broken', 500]),
    'both of these': (step) => [
      ...times(50, (at): Request => [1, `/${step}/${at}`, 500]),
      [step + 2, '/broken', 500],
    ],
    'a maintenance page': (step) => times(50, (at) => [step + at, `/${at}`, 503, true]),
    'errors for 40 seconds': (step) => crowd(step >= 8 && step < 12 ? 500 : 200)(step),
  };
  for (const [name, traffic] of Object.entries(cases)) {
    const { run, samples } = await setUp();
    assert.match(await run(6, traffic), /^-+$/, name);
    assert.ok(samples().length <= SAMPLES.periods * SAMPLES.perPeriod, name);
  }
});

test('[PRB50] [PRB51] lasting errors are listed, stay without requests, and end with the errors', async () => {
  const cases: [string, (status: number) => Traffic, checkStatus: number][] = [
    ['a busy site whose home page works', crowd, 200],
    ['a few visitors and a monitor', rare, 500],
    ['one address and one path', (status) => () => [[1, '/', status]], 500],
  ];
  for (const [name, traffic, checkStatus] of cases) {
    const { site, run } = await setUp();
    await run(2, traffic(200));
    site.checkStatus = checkStatus;
    assert.match(await run(4, traffic(500)), /^-{5,12}x+$/, name);
    assert.match(await run(10, silence), /^x+$/, name);
    assert.match(await run(2, traffic(500)), /^x+$/, name);
    site.checkStatus = 200;
    assert.match(await run(6, traffic(200)), /^x{0,9}-+$/, name);
  }
});

test('[PRB51] a crawler on a broken URL does not keep the problem', async () => {
  const { site, run } = await setUp();
  site.checkStatus = 500;
  assert.match(await run(3, crowd(500)), /x$/);
  site.checkStatus = 200;
  assert.match(await run(8, () => [[1, '/broken', 500]]), /^x{0,9}-+$/);
});

test('[PRB50] the problem makes routes fail, and does not begin during an outage', async () => {
  const { site, source, run } = await setUp();
  Object.assign(site, { checkStatus: 500, isUnreachable: true });
  assert.match(await run(2, crowd(502)), /^-+$/);
  site.isUnreachable = false;
  await run(2, crowd(500));
  const [found] = (await source.read()).found;
  assert.match(
    found?.reason ?? '',
    /^100% of a sample .* for 7 paths and \d+ clients; Skein's own request for shop.test got 500$/,
  );
  assert.equal(effectOf({ ...(found ?? assert.fail()), isProblem: true }), 'fails-routes');
  assert.equal(found?.routes, undefined);
});

const oneClient =
  (statuses: Readonly<Record<string, number>>): Traffic =>
  () =>
    Object.entries(statuses).map(([path, status]) => [1, path, status]);

test("[PRB50] abandoned requests are a problem only if Skein's own request hangs too", async () => {
  const { site, source, run } = await setUp();
  assert.match(await run(6, crowd(HANGS)), /^-+$/, 'long polls');
  await run(6, silence);
  site.checkStatus = HANGS;
  assert.match(await run(3, oneClient({ '/': HANGS, '/a': 200 })), /^-+$/, 'one slow page');
  await run(6, silence);
  assert.match(await run(3, () => times(8, (at) => [at, '/', HANGS])), /^-{5,9}x+$/);
  const [found] = (await source.read()).found;
  assert.match(found?.reason ?? '', /^100% .* or no response, .* got no response in 5 seconds$/);
  assert.equal(found?.routes, undefined);
  site.checkStatus = 200;
  assert.match(await run(3, crowd(200)), /^x{0,6}-+$/);
});

const abandonedCount = (request: Ended): number => {
  const sampler = new ResponseSampler();
  sampler.end(request, '10.0.0.1', 0);
  assert.deepEqual(
    sampler.read([], 0).flatMap(({ samples }) => samples),
    [],
  );
  return sampler.read([], 0).flatMap((each) => each.abandoned).length;
};

test('[EDG66] uploads, streams and impatient clients are not sampled as abandoned', () => {
  const hung = abandoned('/', 0);
  const others: Partial<Ended>[] = [
    { hasBody: true },
    { upgradeTo: 'websocket' },
    { headers: { accept: 'text/event-stream' } },
    { trace: { ...hung.trace, startMs: -2000 } },
    { trace: { ...hung.trace, status: 200 } },
  ];
  assert.equal(abandonedCount(hung), 1);
  for (const other of others) assert.equal(abandonedCount({ ...hung, ...other }), 0);
});

const api = (status: number): Traffic =>
  oneClient({ '/': 404, '/a': status, '/b': status, '/c': status });

test('[PRB50] from one address, paths that worked and now fail are a problem', async () => {
  const { site, newSource, run } = await setUp();
  site.checkStatus = 404;
  assert.match(await run(6, api(500)), /^-+$/, 'they have never worked');
  await run(6, api(200));
  assert.match(await run(12, api(500)), /^-{5,12}x+$/);
  assert.equal((await newSource().read()).found.length, 1);
  assert.match(await run(6, api(200)), /^x{0,9}-+$/);
});

test('[PRB50] [PRB51] a broken home page is no problem while other paths succeed', async () => {
  for (const traffic of [oneClient({ '/a': 200 }), oneClient({ '/': 500, '/a': 200 })]) {
    const { site, newSource, run } = await setUp();
    site.checkStatus = 500;
    assert.match(await run(6, traffic), /^-+$/);
    assert.match(await run(7, oneClient({ '/': 500 })), /x$/, 'nothing else is requested');
    assert.match(await run(6, traffic), /^x{0,7}-+$/);
    assert.deepEqual((await newSource().read()).found, []);
  }
});

test('[PRB52] the problem stays without a task or a check, also under a new leader', async () => {
  const { store, site, newSource, run } = await setUp();
  const setState = (state: TaskState) => store.update((tx) => tx.tasks.patch('t', { state }));
  site.checkStatus = 500;
  await run(3, crowd(500));
  await store.update((tx) => putSentProblem(tx, 'route-errors/service/web'));
  await setState(TaskState.STARTING);
  assert.match(await run(6, silence), /^x+$/);
  const next = newSource();
  const steps = [
    () => undefined,
    () => setState(TaskState.RUNNING).then(() => (site.isUnreachable = true)),
    () => Object.assign(site, { isUnreachable: false, isUnchecked: true }),
    () => (site.isUnchecked = false),
  ];
  for (const step of steps) {
    await step();
    assert.match(await run(1, silence), /^x+$/);
    assert.equal((await next.read()).found.length, 1);
  }
  site.checkStatus = 200;
  assert.match(await run(1, silence), /^-+$/);
  for (const _ of [1, 2]) assert.deepEqual((await next.read()).found, []);
});

test('[PRB51] an update that repairs the site ends the problem at the next request for it', async () => {
  const { site, source, completeUpdate, run } = await setUp();
  site.checkStatus = 500;
  await run(3, crowd(500));
  await completeUpdate();
  assert.equal((await source.read()).found.length, 1, 'this update has repaired nothing');
  await run(1, crowd(500));
  const { pollMs } = source;
  site.checkStatus = 200;
  await completeUpdate();
  assert.ok(source.pollMs < pollMs);
  assert.deepEqual((await source.read()).found, []);
  assert.equal(source.pollMs, pollMs);
});
