/** Sends the same exchanges through Skein's proxy and through Caddy. test/proxy/README.md says how to run more. */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { after, before, describe, test } from 'node:test';
import { inspect, isDeepStrictEqual } from 'node:util';
import { testCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { CADDY } from '../support/caddy-program.ts';
import { PLACES, TestEdge } from '../support/edge.ts';
import { TEST_SEED } from '../support/seed.ts';
import { Undo } from '../support/undo.ts';
import { RUNS_LONG } from '../support/long.ts';
import { startCaddy } from './caddy.ts';
import { type Case, PLAIN_CASE, randomCase } from './cases.ts';
import { Client, type Ports } from './client.ts';
import { DIFFERENCES } from './differences.ts';
import type { Outcome } from './outcome.ts';
import { Tasks } from './tasks.ts';

const CASES = Number(process.env['SKEIN_PROXY_CASES'] ?? (RUNS_LONG ? 100 : 25));
const skip =
  !existsSync(CADDY.path) &&
  'Caddy is not installed; run `npm test -- install` as root, with micromamba';
const options = { timeout: 60_000 };

test('[EDG45] the manual lists the differences that are tested', () => {
  const page = readFileSync(new URL('README.md', import.meta.url), 'utf8');
  const rows = Array.from(page.matchAll(/^\| ([^|]*) \|(?! Skein \|)/gm), ([, title]) => title);
  assert.deepEqual(
    rows,
    DIFFERENCES.map(({ title }) => title),
  );
});

describe(`[EDG45] the proxy and Caddy, SKEIN_SEED=${TEST_SEED}`, { skip }, () => {
  const undo = new Undo();
  const cleanup = new AsyncDisposableStack();
  const tasks = new Tasks();
  const proxies: (Ports & { place: string; task: Case['task'] })[] = [];
  let caddy: Ports;

  before(async () => {
    cleanup.use(undo);
    const cluster = await testCluster();
    const ports = { http1: 0, h2c: 0 };
    for (const task of ['http1', 'h2c'] as const) {
      for (const place of PLACES) {
        const route = { plainHttp: true, h2c: task === 'h2c' };
        const edge = cleanup.use(await TestEdge.start(cluster, { place, route }));
        edge.targets({ a: (ports[task] ||= await edge.listen(tasks[task])) });
        proxies.push({
          place,
          task,
          http: await edge.port('http'),
          https: edge.site.port,
          ca: edge.site.ca,
        });
      }
    }
    caddy = await startCaddy(undo, cluster, ports);
  });
  after(() => cleanup.disposeAsync());

  async function exchange(proxy: Ports, script: Case): Promise<Outcome> {
    using client = new Client(proxy, script);
    const run = tasks.prepare(script);
    const response = await client.send(run);
    if (script.event.startsWith('client aborts')) await run.ended.promise;
    if (proxy !== caddy) {
      // Nothing of the exchange may be left on a connection of either side.
      const responseHeaders = { 'x-after': encodeURI(run.url) };
      const next = await client.send(
        tasks.prepare({ ...PLAIN_CASE, task: script.task, responseHeaders }),
      );
      assert.equal(next?.headers['x-after'], responseHeaders['x-after'], 'the next request');
      assert.deepEqual(tasks.strays, []);
    }
    return { request: run.request, response };
  }

  /** Caddy loses some responses that a reset follows, so it gets a task that behaves. */
  async function reference(script: Case): Promise<Outcome> {
    const isRefused = script.event === 'task refuses the upload';
    const event = isRefused || script.event === 'task resets afterwards' ? 'none' : script.event;
    const outcome = await exchange(caddy, { ...script, event });
    return isRefused ? { ...outcome, request: undefined } : outcome;
  }

  for (const { title, script: changes, observe, ...expected } of DIFFERENCES) {
    test(`differ: ${title}`, options, async () => {
      const script = { ...PLAIN_CASE, ...changes };
      for (const proxy of proxies.filter(({ task }) => task === script.task)) {
        assert.deepEqual(observe(await exchange(proxy, script)), expected.skein);
      }
      assert.deepEqual(
        { caddy: observe(await exchange(caddy, script)) },
        { caddy: expected.caddy },
      );
    });
  }

  for (let index = 0; index < CASES; index += 1) {
    test(`agree: seed ${TEST_SEED}, case ${index}`, options, async (t) => {
      const script = randomCase(TEST_SEED, index);
      let step = 'Caddy';
      t.after(() => {
        if (t.passed) return;
        t.diagnostic(
          `${step}: ${inspect(script, { maxArrayLength: 2, maxStringLength: 40, breakLength: Infinity, compact: true })}`,
        );
      });
      let expected = await reference(script);
      for (const proxy of proxies.filter(({ task }) => task === script.task)) {
        step = `a task on ${proxy.place}`;
        const actual = await exchange(proxy, script);
        // Caddy fails now and then, for example on a connection that the task has just closed. Skein gets one try.
        for (
          let left = 5;
          left > 0 && expected.response === undefined && !isDeepStrictEqual(actual, expected);
          left -= 1
        ) {
          expected = await reference(script);
        }
        assert.deepEqual(actual, expected);
      }
    });
  }
});
