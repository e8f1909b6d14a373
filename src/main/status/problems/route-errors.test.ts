/** From the responses on two entry nodes to the problem, in virtual time. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SAMPLES } from '../../../shared/model/monitoring/response-samples.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import {
  type GetResponseSamplesRequest,
  ListEntryNodesResponse,
  ListRouteChecksResponse,
} from '../../../shared/wire/gen/edge.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import {
  BeginReleaseRequest,
  LockStackRequest,
  type Release,
  StoredRelease,
} from '../../../shared/wire/gen/releases.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import {
  NodeRole,
  NodeStatusState,
  TaskState,
  UpdateStatus,
} from '../../../shared/wire/gen/types.ts';
import type { Visit } from '../../../workers/edge/known-requests.ts';
import { ResponseSampler } from '../../../workers/edge/response-sampler.ts';
import { realEnv } from '../../env.ts';
import { findBroken } from '../../network/https/route-checks.ts';
import { responseSamples } from '../../network/https/response-samples.ts';
import type { NodeLinks } from '../../cluster/link/node-links.ts';
import { lock } from '../../workloads/releases/locks.ts';
import { begin } from '../../workloads/releases/service.ts';
import { digestsOf } from '../../workloads/releases/snapshot.ts';
import { RELEASE, releaseKey, releasesOf } from '../../workloads/releases/stored.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import { effectOf } from './conditions/effects.ts';
import { RouteErrors } from './route-errors.ts';
import { putSentProblem } from './testing/sent.ts';
import { reportsOf } from '../../workloads/volumes/locate.ts';

/** In place of a status: no response comes, and the client leaves after ten seconds. */
const HANGS = 0;
const START_MS = 1e9;

/** `target` may begin with a method. */
type Request = readonly [client: number, target: string, status: number, isOwn?: boolean];

function visitOf([, text, status, isOwn = false]: Request, nowMs: number): Visit {
  const [target = '', method = 'GET'] = text.split(' ').toReversed();
  const trace = {
    serviceId: 'web',
    status,
    isOwn,
    startMs: nowMs - (status === HANGS ? 10_000 : 0),
  };
  return { trace, method, target, headers: {}, hasBody: method === 'POST', upgradeTo: undefined };
}

/** The requests of one of the steps of 10 seconds. */
type Traffic = (step: number) => readonly Request[];

const linksTo = (samplers: readonly ResponseSampler[], nowMs: () => number) =>
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- only this call is made
  ({
    askAll: async (ids: string[], _service: string, ask: (node: unknown) => unknown) => {
      const answers = ids.map((id) => {
        const GetResponseSamples = (request: GetResponseSamplesRequest) => ({
          services: samplers[id === 'a' ? 0 : 1]?.read(request, nowMs()),
        });
        return [id, ask({ GetResponseSamples })] as const;
      });
      return { answers: new Map(answers) };
    },
  }) as unknown as NodeLinks;

async function setUp() {
  let nowMs = START_MS;
  const env = { ...realEnv, nowMs: () => nowMs };
  const { store } = openMemoryStore(env);
  await store.update((tx) => {
    const labels = { 'com.skein.route.0': 'shop.test:80', 'com.docker.stack.namespace': 'shop' };
    for (const id of ['a', 'b'])
      tx.nodes.create(
        Node.create({ id, role: NodeRole.MANAGER, status: { state: NodeStatusState.READY } }),
      );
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
  const samplers = [new ResponseSampler(), new ResponseSampler()];
  const links = linksTo(samplers, env.nowMs);
  const site = { checkStatus: 200, isUnreachable: false, isUnchecked: false };
  const response = (path: string): Uint8Array => {
    if (path === SERVICES.Edge.ListRouteChecks.path) {
      if (site.checkStatus === HANGS) throw new RpcError(Code.DEADLINE_EXCEEDED, 'no response');
      const checks = site.isUnchecked
        ? []
        : [{ route: 'shop.test', status: site.checkStatus, error: '', redirectedTo: '' }];
      return ListRouteChecksResponse.encode({
        node: 'a',
        checks,
        visits: [],
        brokenRequests: [],
        notListening: false,
      });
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
      responseSamples: (nodeIds, wanted) => responseSamples(links, nodeIds, wanted),
    });
  const source = newSource();
  /** Spreads the requests over this time. */
  const send = (requests: readonly Request[], ms: number): void => {
    for (const [at, request] of requests.entries()) {
      const [client] = request;
      const atMs = nowMs + (ms * (at + 0.5)) / requests.length;
      samplers[client % 2]?.add(
        visitOf(request, atMs),
        `10.0.${client >> 8}.${client & 255}`,
        atMs,
      );
    }
    nowMs += ms;
  };
  /** Returns one character for each step: `x` if the problem is listed after it. */
  const run = async (minutes: number, traffic: Traffic): Promise<string> => {
    let listed = '';
    for (let step = 0; step < minutes * 6; step++) {
      send(traffic(step), 10_000);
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
    send,
    samplers,
    problem: async () => (await source.read()).found[0] ?? assert.fail('no problem is listed'),
    broken: () => findBroken({ store, links, entryIds: ['a', 'b'] }, 'web'),
    samples: () => samplers[0]?.read({ serviceIds: ['web'], names: [] }, nowMs)[0]?.samples ?? [],
    addRelease: (number: number, more: Partial<Release> = {}, digest = String(number)) => {
      const running = {
        unscaledDigest: store.view((view) => digestsOf(view, 'shop')).unscaledDigest,
      };
      const release = {
        stack: 'shop',
        number,
        time: timestampOf(nowMs),
        outcome: 'succeeded',
        restorable: true,
        changed: ['web'],
        ...more,
      };
      return store.update((tx) =>
        RELEASE.put(
          tx,
          env.newId,
          StoredRelease.create({ release, digest, ...running }),
          releaseKey(release),
        ),
      );
    },
    /** Returns the outcomes of the earlier releases, the newest first. */
    beginRelease: async () => {
      const context = { store, env, hasImage: () => false, reportsOf };
      const request = { stack: 'shop', lockId: 'lock', action: 'deploy', changed: ['web'] };
      await lock(context, LockStackRequest.create(request));
      await begin(context, BeginReleaseRequest.create(request));
      return store
        .view((view) => releasesOf(view, 'shop'))
        .slice(1)
        .map(({ release }) => release.outcome);
    },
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

test('[PRB53] [EDG66] no single visitor, path or short outage is a problem', async () => {
  const cases: Record<string, Traffic> = {
    'a crawler on one broken URL': (step) => times(50, (at) => [1, `/broken?${step}-${at}`, 500]),
    'one client on many URLs': (step) => times(200, (at) => [1, `/${step}/${at}`, 500]),
    'many clients on one broken path': (step) => times(50, (at) => [step + at, '/broken', 500]),
    'both of these': (step) => [
      ...times(50, (at): Request => [1, `/${step}/${at}`, 500]),
      [step + 2, '/broken', 500],
    ],
    'a maintenance page': (step) => times(50, (at) => [step + at, `/${at}`, 503, true]),
    'errors for under 10 seconds': (step) => crowd(step === 8 ? 500 : 200)(step),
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
    assert.match(await run(4, traffic(500)), /^-{1,6}x+$/, name);
    assert.match(await run(10, silence), /^x+$/, name);
    assert.match(await run(2, traffic(500)), /^x+$/, name);
    site.checkStatus = 200;
    assert.match(await run(6, traffic(200)), /^x{0,9}-+$/, name);
  }
});

test('[PRB51] a crawler on a broken URL does not keep route-errors listed after the site has recovered', async () => {
  const { site, run } = await setUp();
  site.checkStatus = 500;
  assert.match(await run(3, crowd(500)), /x$/);
  site.checkStatus = 200;
  assert.match(await run(8, () => [[1, '/broken', 500]]), /^x{0,9}-+$/);
});

test('[PRB90] route-errors marks the routes as failing, and does not begin during an outage', async () => {
  const { site, source, run } = await setUp();
  Object.assign(site, { checkStatus: 500, isUnreachable: true });
  assert.match(await run(2, crowd(502)), /^-+$/);
  site.isUnreachable = false;
  await run(2, crowd(500));
  const [found] = (await source.read()).found;
  assert.match(
    found?.reason ?? '',
    /^most requests get a 5xx .*; Skein's own request for shop.test got 500$/,
  );
  assert.equal(effectOf({ ...(found ?? assert.fail()), isProblem: true }), 'fails-routes');
  assert.equal(found?.routes, undefined);
});

const oneClient =
  (statuses: Readonly<Record<string, number>>): Traffic =>
  () =>
    Object.entries(statuses).map(([path, status]) => [1, path, status]);

test("[PRB90] abandoned requests that never worked are a problem only if Skein's own request hangs too", async () => {
  const { site, source, run } = await setUp();
  assert.match(await run(6, crowd(HANGS)), /^-+$/, 'long polls');
  await run(6, silence);
  site.checkStatus = HANGS;
  assert.match(await run(3, oneClient({ '/': HANGS, '/a': 200 })), /^-+$/, 'one slow page');
  await run(6, silence);
  assert.match(await run(3, () => times(8, (at) => [at, '/', HANGS])), /^-{2,4}x+$/);
  const [found] = (await source.read()).found;
  assert.match(found?.reason ?? '', /^most .* or no response; .* got no response in 5 seconds$/);
  assert.equal(found?.routes, undefined);
  site.checkStatus = 200;
  assert.match(await run(3, crowd(200)), /^x{0,6}-+$/);
});

const abandonedCount = (request: Visit): number => {
  const sampler = new ResponseSampler();
  sampler.add(request, '10.0.0.1', 0);
  const parts = sampler.read({ serviceIds: [], names: [] }, 0);
  assert.deepEqual(
    parts.flatMap(({ samples }) => samples),
    [],
  );
  return parts.flatMap((each) => each.abandoned).length;
};

test('[EDG97] uploads, streams and impatient clients are not sampled as abandoned', () => {
  const hung = visitOf([1, '/', HANGS], 0);
  const others: Partial<Visit>[] = [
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
  assert.match(await run(12, api(500)), /^--x+$/);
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

test('[PRB52] route-errors stays listed without a task or a check, also under a new leader', async () => {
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

const word = (at: number): string =>
  String(at).replaceAll(/\d/g, (digit) => 'abcdefghij'.charAt(Number(digit)));
const orders =
  (status: number): Traffic =>
  () =>
    times(10, () => [1, '/api/orders', status]);

test('[PRB50] [EDG90] [EDG91] requests that stop working are named, whatever else still works', async () => {
  let id = 0;
  const cases: Record<string, (status: number) => Traffic> = {
    'GET /api/orders (502)': (status) => (step) => [
      ...times(600, (at) => [1, `/static/${word(at)}.js`, 200]),
      ...orders(status)(step),
    ],
    'POST /cart (502)': (status) =>
      oneClient({ '/cart': 200, 'OPTIONS /cart': 204, 'POST /cart': status }),
    'GET /v1/orders/* (502)': (status) => () => [[1, `/v1/orders/${id++}?key=k${id}`, status]],
    'GET /order (502)': (status) => () => [[1, `/order?${id++}`, status]],
    'GET /search (502)': (status) => () => [[1, `/search?q=a%20${id++}`, status]],
    'GET /api/p/* (502)': (status) => () => times(9, () => [1, `/api/p/a-${word(id++)}`, status]),
    'GET /p/*/reviews (502)': (status) => () =>
      times(9, () => [1, `/p/${word(id++)}/reviews`, status]),
    'POST /sign-up (502)': (status) => () => times(3, () => [id++, 'POST /sign-up', status]),
    'GET /me (502)': (status) => () => [status, 401, 302, 404].map((each) => [1, '/me', each]),
    'GET /hook/*/*/* (502)': (status) =>
      oneClient({ '/hook/xKqPzRtw/a81f3c/\u001B[2J<b>': status }),
    'GET /slow (no response)': (status) => oneClient({ '/slow': status === 200 ? 200 : HANGS }),
    'GET /half (502)': (status) => () => times(10, (at) => [1, '/half', at % 2 ? 200 : status]),
    [`GET /report (504); if the requests need longer, raise the route's "timeout"`]:
      (status) => () => [status === 200 ? [1, '/report', 200] : [1, '/report', 504, true]],
  };
  for (const [named, traffic] of Object.entries(cases)) {
    const { run, problem } = await setUp();
    await run(1, traffic(200));
    assert.match(await run(2, traffic(502)), /^-{1,3}x+$/, named);
    const { reason, routes } = await problem();
    assert.deepEqual([reason, routes], [`requests that worked before keep failing: ${named}`, []]);
    assert.match(await run(1, traffic(200)), /^x?-+$/, named);
  }
});

test('[PRB50] a deploy sees a suspicion at once, and its confirmation ten seconds later', async () => {
  const { send, broken } = await setUp();
  const after = async (seconds: number, status: number) => {
    send(
      times(seconds, (at) => [at, '/api', status]),
      seconds * 1000,
    );
    return (await broken()).map(({ method, path, confirmed }) => `${method} ${path} ${confirmed}`);
  };
  assert.deepEqual(await after(4, 200), []);
  assert.deepEqual(await after(1, 500), ['GET /api false']);
  assert.deepEqual(await after(9, 500), ['GET /api false']);
  assert.deepEqual(await after(1, 500), ['GET /api true']);
  assert.deepEqual(await after(12, 200), []);
});

test('[PRB53] a scanner raises nothing on paths that work for others, nor do rare errors', async () => {
  const usual = oneClient({ '/find?q=a': 200, 'POST /cart': 200, '/orders/1': 200 });
  const cases: Record<string, Traffic> = {
    'bad queries on a quiet site': () => times(9, (at) => [3, `/find?q=${at}'`, 500]),
    'bad IDs on a quiet site': () => times(9, (at) => [3, `/orders/${at}'`, 500]),
    'bad bodies after a good one': (step) =>
      times(9, (at) => [3, 'POST /cart', step + at === 0 ? 200 : 500]),
    'bad bodies while another node has successes': () =>
      times(9, (at) => (at === 4 ? [2, 'POST /cart', 200] : [1, 'POST /cart', 500])),
    'one error in ten': () => times(50, (at) => [1, '/orders/1', at % 10 ? 200 : 500]),
  };
  for (const [name, traffic] of Object.entries(cases)) {
    const { run } = await setUp();
    await run(1, usual);
    assert.match(await run(3, traffic), /^-+$/, name);
  }
});

test('[EDG90] a flood of working paths is bounded, and hides neither old nor new ones', async () => {
  const { send, run, problem, samplers } = await setUp();
  await run(1, orders(200));
  const flood = times(6000, (at) => [3, `/${word(at >> 1)}`, 200]);
  send([...flood, [1, '/new', 200]], 1000);
  const names = flood.map(([, path]) => `GET ${path}`);
  assert.equal(samplers[1]?.read({ serviceIds: ['web'], names }, 2e9)[0]?.requests.length, 1248);
  await run(1, oneClient({ '/api/orders': 500, '/new': 500 }));
  assert.match((await problem()).reason, /orders \(500\), GET \/new/);
});

test('[PRB90] a site that has never worked is a problem for many visitors, although its home page works', async () => {
  const { run } = await setUp();
  assert.match(await run(2, crowd(500)), /^-{1,3}x+$/);
});

test('[PRB51] route-errors outlasts silence and a restart, until a success, an update or the next day', async () => {
  const ends: ((lab: Awaited<ReturnType<typeof setUp>>) => unknown)[] = [
    ({ send }) => send([[2, '/api/orders', 200]], 1000),
    ({ completeUpdate }) => completeUpdate(),
    ({ send }) => send([], 86_400_000),
  ];
  for (const end of ends) {
    for (const restarts of [false, true]) {
      const lab = await setUp();
      await lab.run(1, orders(200));
      await lab.run(1, orders(500));
      if (restarts) lab.samplers[1] = new ResponseSampler();
      assert.match(await lab.run(40, monitor), /^x+$/);
      await end(lab);
      assert.match(await lab.run(1, monitor), /^-+$/);
    }
  }
});

test('[RLS36] failing requests name the running release, and change no outcome', async () => {
  const { run, problem, addRelease, beginRelease } = await setUp();
  await addRelease(1);
  await run(1, api(200));
  await run(1, api(500));
  assert.doesNotMatch((await problem()).reason, /release/);
  await addRelease(2);
  await addRelease(3, { changed: [] }, '2');
  await addRelease(4, { outcome: 'failed', undone: true });
  await run(1, api(500));
  const advice = /; release 2 is running, and "skein stack rollback shop 1" goes back$/;
  assert.match((await problem()).reason, advice);
  await addRelease(5, { restores: 1 }, '1');
  assert.doesNotMatch((await problem()).reason, /release/);
  assert.deepEqual(await beginRelease(), [
    'succeeded',
    'failed',
    'succeeded',
    'succeeded',
    'succeeded',
  ]);
});

test('[RLS36] a rollback that has failed is not offered again', async () => {
  const { run, problem, addRelease } = await setUp();
  await addRelease(1);
  await addRelease(2);
  await run(1, api(200));
  await run(1, api(500));
  assert.match((await problem()).reason, /rollback shop 1/);
  await addRelease(3, { restores: 1, outcome: 'failed', undone: true }, '1');
  assert.doesNotMatch((await problem()).reason, /rollback/);
});

const ninePages =
  (brokenFrom: number): Traffic =>
  () =>
    times(9, (at) => [at, `/${word(at)}`, at >= brokenFrom ? 500 : 200]);

test('[PRB111] a route is down since the first error after its last success', async () => {
  const { run, problem, site } = await setUp();
  await run(2, ninePages(9));
  await run(2, ninePages(8));
  const partial = await problem();
  assert.equal(partial.downSinceMs, undefined);
  site.checkStatus = 500;
  await run(0.5, ninePages(0));
  const { sinceMs, downSinceMs = 0 } = await problem();
  assert.equal(sinceMs, partial.sinceMs);
  // The last request of the minutes before was an error too.
  assert.equal(Math.round((downSinceMs - START_MS) / 1000), 239);
});

const slugs =
  (client: number, prefix: string, status: number): Traffic =>
  (step) =>
    times(9, (at) => [client, `${prefix}${word(step * 9 + at)}`, status]);

test('[EDG91] neither a scanner nor a few new paths count against working siblings', async () => {
  const cases: Record<string, readonly [before: Traffic, after: Traffic]> = {
    'a scanner among slugs': [slugs(1, '/p/', 200), slugs(3, '/p/x', 500)],
    'a site that answers any path': [slugs(3, '/', 200), slugs(3, '/x', 500)],
    'one broken slug': [slugs(1, '/p/', 200), () => times(9, (at) => [at, '/p/x', 500])],
    'fixed paths': [() => times(30, (at) => [1, `/api/${word(at)}`, 200]), slugs(1, '/api/x', 500)],
  };
  for (const [name, [before, after]] of Object.entries(cases)) {
    const { run } = await setUp();
    await run(1, before);
    assert.match(await run(3, after), /^-+$/, name);
  }
});

const blog =
  (pathOf: (at: number) => string, status: number): Traffic =>
  (step) => [
    ...times(4, (at) => [1, pathOf(step * 4 + at), status]),
    ...oneClient({ '/': 200, '/up': 200, '/app.js': 200, '/a81f3c.css': 200 })(step),
  ];
const page = (at: number): string => `/${word(at)}`;

test('[EDG91] [EDG93] pages that each fail only once are a problem', async () => {
  let id = 0;
  for (const pathOf of [page, () => `/my-${word(id++)}`, () => `/${id++}-tips`]) {
    const { run, problem, addRelease } = await setUp();
    await addRelease(1);
    await run(2, blog(pathOf, 200));
    await addRelease(2);
    assert.match(await run(2, blog(pathOf, 500)), /^-{1,3}x+$/);
    assert.match((await problem()).reason, /before keep failing: GET \/.*; release 2 is running/);
    assert.match(await run(1, blog(pathOf, 200)), /^x?-+$/);
  }
});

const post = (at: number): string => `/my-${word(at)}`;

test('[EDG91] [EDG93] neither scanners nor scattered errors are an outage of a blog', async () => {
  const odd = ['/.env', '/wp-admin', '/wp-login.php', '/admin', '/%ff', '/server-status'];
  const cases: Traffic[] = [
    () => odd.map((path) => [1, path, 500]),
    slugs(3, '/x-', 500),
    (step) => times(4, (at) => [1, post(step * 4 + at), at === 0 ? 500 : 200]),
  ];
  for (const traffic of cases) {
    const { run } = await setUp();
    await run(3, blog(post, 200));
    assert.match(await run(3, traffic), /^-+$/);
  }
});

const partly: Traffic = (step) =>
  times(12, (at) => [step * 12 + at, page(step * 12 + at), at % 3 ? 200 : 500]);

test('[PRB91] route-errors is listed if a third of the requests fail, even if those have never worked', async () => {
  const { run } = await setUp();
  assert.match(await run(6, partly), /^-{5,7}x+$/);
  assert.match(await run(2, crowd(200)), /^x{0,3}-+$/);
});

test('[PRB91] redirects that begin to fail are a problem from one address', async () => {
  const { run } = await setUp();
  await run(6, api(302));
  assert.match(await run(3, api(500)), /^-{5,7}x+$/);
});

test('[PRB50] [PRB53] a failure of every second POST is a problem for visitors, but not if only a scanner gets it', async () => {
  const cases: [(at: number) => number, RegExp][] = [
    [() => 1, /^-{3,4}x+$/],
    [(at) => 11 + 2 * at, /^-{3,4}x+$/],
    [() => 3, /^-+$/],
  ];
  for (const [clientOf, expected] of cases) {
    const { run } = await setUp();
    await run(1, oneClient({ 'POST /cart': 200 }));
    const half: Traffic = () => times(10, (at) => [clientOf(at), 'POST /cart', at % 2 ? 200 : 500]);
    assert.match(await run(3, half), expected);
  }
});

test('[EDG92] known requests keep their failures and ages under another clock', () => {
  const before = new ResponseSampler();
  for (const [at, status] of [200, 200, 500, 500].entries())
    before.add(visitOf([1, '/api?key=secret', status], at * 9000), '10.0.0.1', at * 9000);
  const stop = { monotonicMs: 30_000, wallMs: 1e12 };
  const saved = before.save(stop) ?? assert.fail();
  assert.equal(before.save(stop), undefined);
  assert.doesNotMatch(Buffer.from(saved).toString(), /secret|10\.0/);
  const wanted = { serviceIds: ['web'], names: [] };
  for (const downMs of [60_000, -60_000]) {
    const after = new ResponseSampler();
    const start = { monotonicMs: 5, wallMs: stop.wallMs + downMs };
    assert.throws(() => after.restore(saved.subarray(0, 99), start));
    after.restore(saved, start);
    const [expected] = before.read(wanted, stop.monotonicMs + Math.max(0, downMs));
    assert.deepEqual(after.read(wanted, 5)[0]?.requests, expected?.requests);
    after.keepOnly(new Set());
    assert.doesNotMatch(Buffer.from(after.save(start) ?? assert.fail()).toString(), /api/);
  }
});

const goodCart: Traffic = () => times(50, () => [1, 'POST /cart', 200]);
const flakyCart: Traffic = () => times(9, (at) => [1, 'POST /cart', at % 3 === 2 ? 500 : 200]);

test('[PRB54] intermittent failures stay one problem through a run of successes', async () => {
  const { run } = await setUp();
  await run(1, goodCart);
  assert.match(await run(3, flakyCart), /^-+x+$/);
  let steps = 0;
  assert.match(await run(3, (step) => (steps++ % 6 < 2 ? goodCart : flakyCart)(step)), /^x+$/);
  assert.match(await run(3, goodCart), /^x+-+$/);
});
