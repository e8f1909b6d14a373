/** HTTPS routes on two nodes with real processes, through updates, a lost manager and a restart. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { hashSync } from 'bcryptjs';
import { Channel } from '../../src/main/cluster/rpc/client.ts';
import { localRootCertificate } from '../../src/shared/client/routes/certificates.ts';
import type { ServiceSpec } from '../../src/shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  TaskState,
  UpdateConfigUpdateOrder as Order,
} from '../../src/shared/wire/gen/types.ts';
import type { Init } from '../../src/shared/wire/runtime.ts';
import { Cluster, freePort } from '../support/cluster.ts';
import { HttpsClient, VERSIONS } from '../support/https-client.ts';
import { RUNS_LONG } from '../support/long.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { Undo } from '../support/undo.ts';

/** Begins to listen late and dies at once on SIGTERM, so only the proxy can prevent a loss. */
const PROGRAM = `
  const server = require('node:http').createServer((request, response) => {
    if (request.headers['x-fail']) response.statusCode = 500;
    response.flushHeaders();
    request.resume().on('end', () => setTimeout(() => response.end(process.env.WHO), 20));
  });
  setTimeout(() => server.listen(process.env.PORT, '127.0.0.1'), 300);
`;

describe('HTTPS routes', () => {
  const undo = new Undo();
  const ports = { one: 0, two: 0 };
  /** Has the HTTP port of the node "two". */
  const squatter = createServer();
  let cluster: Cluster;
  let serviceId: string;
  let ca: string;
  let current = 'v1';

  function specOf(who: string, order: Order, routes = ['shop.test:3000']): Init<ServiceSpec> {
    const { runtime } = cluster.program(process.execPath, '-e', PROGRAM);
    assert.ok(runtime?.case === 'container');
    const value = { ...runtime.value, env: [...(runtime.value?.env ?? []), `WHO=${who}`] };
    const labels = Object.fromEntries(routes.map((route, at) => [`com.skein.route.${at}`, route]));
    return {
      annotations: { name: 'web', labels },
      mode: { case: 'replicated', value: { replicas: 1n } },
      task: {
        runtime: { case: 'container', value },
        placement: { constraints: ['node.hostname==one'] },
        restart: { condition: 2, delay: { nanos: 1e6 } },
      },
      update: { parallelism: 1, order, monitor: { nanos: 1e6 } },
    };
  }

  const update = (spec: Init<ServiceSpec>) =>
    cluster.until('the service is updated', async () => {
      const { service } = await cluster.control.GetService({ serviceId });
      return cluster.control.UpdateService({
        serviceId,
        serviceVersion: service?.meta.version,
        spec,
      });
    });

  function clients(host = 'shop.test'): HttpsClient[] & Disposable {
    const all = Object.values(ports).flatMap((port) =>
      VERSIONS.map((version) => new HttpsClient({ host, port, ca }, version)),
    );
    return Object.assign(all, {
      [Symbol.dispose]: () => all.forEach((each) => each[Symbol.dispose]()),
    });
  }

  async function bothAnswer(who: string, host?: string): Promise<void> {
    using all = clients(host);
    for (const client of all) {
      await cluster.until(`${who} answers`, async () => (await client.fetch('/')).text === who);
    }
  }

  before(async () => {
    cluster = await Cluster.start({
      undo,
      heartbeatPeriodMs: 5000,
      flags: ['--publish-addr', 'none'],
    });
    await once(squatter.listen(0, '127.0.0.1'), 'listening');
    const taken = squatter.address();
    assert.ok(typeof taken === 'object' && taken !== null);
    for (const name of ['one', 'two'] as const) {
      ports[name] = await freePort();
      const flags = ['--listen-https', `127.0.0.1:${ports[name]}`];
      if (name === 'two') flags.push('--listen-http', `127.0.0.1:${taken.port}`);
      // The other node finds this one at the same port after a restart.
      else flags.push('--listen-mesh', `127.0.0.1:${await freePort()}`);
      await cluster.addWorker(name, 'process', ...flags);
    }
    ca = await localRootCertificate(cluster.client);
    serviceId = await cluster.createService('web', 1, specOf(current, Order.START_FIRST));
    await bothAnswer(current);
  });
  after(() => {
    squatter.close();
    undo[Symbol.dispose]();
  });

  test('[EDG12] a listener that cannot be opened is a problem until its port is free', async () => {
    const problem = async () => {
      const { problems } = await cluster.client.problems.ListProblems({});
      return problems.find(({ code }) => code === 'listener-closed');
    };
    const found = await cluster.until('the problem is listed', problem);
    assert.equal(found.name, 'two');
    assert.match(found.reason, /cannot listen for HTTP on 127.0.0.1:\d+: the port is in use/);
    squatter.close();
    await cluster.until('the problem is gone', async () => (await problem()) === undefined);
  });

  // In CI, bytes.test.ts has a start-first update.
  for (const [name, order] of [
    ...(RUNS_LONG ? [['start-first', Order.START_FIRST] as const] : []),
    ['stop-first', Order.STOP_FIRST],
  ] as const) {
    test(`[EDG9] a ${name} update of the only task loses no request`, async () => {
      const [old, next] = [current, name];
      const answers = new Map<string, number>();
      const done = new AbortController();
      using all = clients();
      const loops = all.flatMap((client) =>
        [{}, { body: 'order' }].map(async (asked) => {
          while (!done.signal.aborted) {
            const got = await client.fetch('/', asked).then((response) => response.text, String);
            answers.set(got, (answers.get(got) ?? 0) + 1);
            await sleep(RUNS_LONG ? 0 : 100);
          }
        }),
      );
      const uploads = all.map((client) => client.open('/', { method: 'POST' }));
      for (const { upload } of uploads) upload.write('begun');
      const slow = await Promise.all(uploads.map(({ response }) => response));
      await cluster.until('there is load', async () => (answers.get(old) ?? 0) > 20);
      try {
        await update(specOf(next, order));
        await cluster.until('the old task is to stop', async () => {
          const tasks = await cluster.tasks(serviceId);
          return tasks.some(
            ({ desiredState, status }) =>
              desiredState > status.state && status.state === TaskState.RUNNING,
          );
        });
        // Long enough for a task that is not waited for to be stopped.
        await sleep(500);
        for (const { upload } of uploads) upload.end();
        assert.deepEqual(
          await Promise.all(slow.map(({ body }) => text(body))),
          slow.map(() => old),
        );
        await cluster.until('the new task answers', async () => (answers.get(next) ?? 0) > 50);
      } finally {
        done.abort();
        await Promise.all(loops);
      }
      assert.deepEqual([...answers.keys()], [old, next]);
      current = next;
    });
  }

  test('the responses are counted on the entry node', async () => {
    using channel = new Channel({ to: 'socket', path: cluster.socketPath });
    const { id: nodeId } = await cluster.nodeIs('two', NodeStatusState.READY);
    await cluster.until('the metric has the responses', async () => {
      const { families } = await channel.service('Metrics').GetMetrics({ of: 'node', nodeId });
      const samples = families.find(({ name }) => name === 'skein_http_responses_total')?.samples;
      return samples?.some(
        ({ labelValues, value }) => labelValues.join() === 'web,,two,2xx' && value > 4,
      );
    });
  });

  test('a new route reaches the running task', async () => {
    const [task] = await cluster.settles(serviceId, 1);
    await update(specOf(current, Order.STOP_FIRST, ['shop.test:3000', 'new.test:3000']));
    await bothAnswer(current, 'new.test');
    assert.equal((await cluster.settles(serviceId, 1))[0]?.id, task?.id);
  });

  test('[EDG16] a route to a port that no task listens on is a problem', async () => {
    const problem = async () => {
      const { problems } = await cluster.client.problems.ListProblems({});
      return problems.find(({ code }) => code === 'route-unreachable');
    };
    const closed = await freePort();
    await update(specOf(current, Order.STOP_FIRST, ['shop.test:3000', `new.test:${closed}`]));
    using client = new HttpsClient({ host: 'new.test', port: ports.two, ca }, 'HTTP/2');
    await cluster.until('it gets 503', async () => (await client.fetch('/')).status === 503);
    const found = await cluster.until('the problem is listed', problem);
    assert.equal(found.name, 'web');
    assert.match(found.reason, new RegExp(`on two get 503.* port ${closed}: .*ECONNREFUSED`));
    await update(specOf(current, Order.STOP_FIRST));
    await cluster.until('the problem is gone', async () => (await problem()) === undefined);
  });

  test('a request that worked before and keeps failing is a problem, until it works again', async () => {
    using client = new HttpsClient({ host: 'shop.test', port: ports.two, ca }, 'HTTP/2');
    const problemAfter = async (status: 200 | 500) => {
      const headers = { 'x-fail': status === 500 ? 'yes' : '' };
      assert.equal((await client.fetch('/orders', { headers })).status, status);
      const { problems } = await cluster.client.problems.ListProblems({});
      return problems.find(({ code }) => code === 'route-errors');
    };
    const works = async (): Promise<boolean> => (await problemAfter(200)) === undefined;
    await cluster.until('the request works', works);
    const { reason } = await cluster.until('the problem is listed', () => problemAfter(500));
    assert.match(reason, /GET \/orders \(500\)/);
    await cluster.until('the problem is gone', works);
  });

  test('[OPT8] [OPT13] a password, a sticky cookie and maintenance work on both nodes', async () => {
    const skein = async (words: string): Promise<string> => {
      const [program, ...args] = skeinCommand();
      args.push(...words.split(' '), '--socket', cluster.socketPath);
      return (await promisify(execFile)(program, args)).stdout;
    };
    using all = clients();
    const data = Buffer.from(`ana:${hashSync('secret', 4)}`);
    await cluster.control.CreateSecret({ spec: { annotations: { name: 'staff' }, data } });
    await skein('route maintenance shop.test on');
    const routes = ['shop.test:3000', 'shop.test/staff:3000,auth-basic=staff,sticky'];
    const mode = { case: 'replicated', value: { replicas: 2n } } as const;
    await update({ ...specOf(current, Order.STOP_FIRST, routes), mode });
    await cluster.settles(serviceId, 2);
    for (const client of all) {
      const { status, headers } = await client.fetch('/');
      assert.deepEqual([status, headers['skein-refusal']], [503, 'maintenance']);
    }
    assert.match(await skein('route ls'), /\/staff .* maintenance, basic auth/);
    await cluster.until('it is a problem', async () => {
      const { problems } = await cluster.client.problems.ListProblems({});
      return problems.some(({ code }) => code === 'maintenance');
    });
    await skein('route maintenance shop.test off');
    const cookies: string[] = [];
    for (const client of [...all, ...all]) {
      assert.equal((await client.fetch('/staff')).status, 401);
      const cookie = cookies[0]?.replace(/;.*/, '') ?? 'a=1';
      const headers = { authorization: `Basic ${btoa('ana:secret')}`, cookie };
      const response = await client.fetch('/staff', { headers });
      assert.equal(response.text, current);
      cookies.push(...(response.headers['set-cookie'] ?? []));
    }
    assert.equal(cookies.length, 1, 'the same task has answered every request');
  });

  test('[EDG10] [EDG11] the nodes serve without a manager, also after their restart', async () => {
    await cluster.manager.kill();
    await bothAnswer(current);
    for (const [name, worker] of cluster.workers) {
      await worker.stop();
      const saved = readFileSync(join(cluster.directory, name, 'worker', 'edge.bin'), 'latin1');
      assert.doesNotMatch(saved, /PRIVATE KEY|shop\.test/);
      worker.start();
    }
    await bothAnswer(current);
    const sizeOf = (name: string): number =>
      readFileSync(join(cluster.directory, name, 'worker', 'edge.bin')).length;
    assert.ok(sizeOf('manager') < 200, 'a node that does not listen has no certificate');
    assert.ok(sizeOf('one') > 1000);
  });
});
