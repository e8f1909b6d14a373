/** When images are pulled and how pulls end, against a mock engine. */
import assert from 'node:assert/strict';
import type { ServerResponse } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { test } from 'node:test';
import { MockEngine } from '../../../../test/support/mock-engine.ts';
import { until } from '../../../../test/support/until.ts';
import { PULL_LABEL, type PullPolicy } from '../../model/images/pull-policy.ts';
import { storedImageReference } from '../../model/images/stored-images.ts';
import { Task } from '../../wire/gen/objects.ts';
import { ContainerSpec } from '../../wire/gen/specs.ts';
import { Cancellation } from '../tasks/cancellation.ts';
import { CancelledError } from '../tasks/errors.ts';
import { engineClient } from './client.ts';
import { EngineImages, type PullLimits } from './images.ts';

const PULLING = '{"status":"Pulling from shop/web"}\r\n';
const HEX = 'a'.repeat(64);
const LONG_MS = 600_000;
const LOG = { info: () => undefined, warn: () => undefined };

type Setup = {
  readonly isLocal: boolean;
  readonly onPull: (response: ServerResponse) => unknown;
  readonly policy?: PullPolicy;
  readonly limits?: Partial<PullLimits>;
};

async function start({ isLocal, onPull, policy = 'always', limits }: Setup) {
  const pulls: ServerResponse[] = [];
  const engine = await MockEngine.start(({ method }, response) => {
    if (method === 'POST') {
      pulls.push(response);
      onPull(response);
    } else response.writeHead(isLocal ? 200 : 404).end('{}');
  });
  const all = { answerMs: LONG_MS, answerAgainMs: LONG_MS, stallMs: LONG_MS, ...limits };
  const images = new EngineImages(
    engineClient({ socketPath: engine.socketPath }),
    policy,
    LOG,
    all,
  );
  const ensure = (image = 'shop/web', task = Task.create(), cancellation = new Cancellation()) =>
    images.ensure(task, ContainerSpec.create({ image }), cancellation);
  return { pulls, images, ensure, [Symbol.asyncDispose]: () => engine[Symbol.asyncDispose]() };
}

/** The pieces end within a character. */
async function inPieces(response: ServerResponse, bytes: Buffer): Promise<void> {
  for (let at = 0; at < bytes.length; at += 7) {
    response.write(bytes.subarray(at, at + 7));
    await sleep(1);
  }
  response.end();
}

test('[DOC3] a pull fails in the registry’s words, wherever the engine has them', async () => {
  let answer = Buffer.alloc(0);
  await using engine = await start({ isLocal: false, onPull: (to) => inPieces(to, answer) });
  for (const [printed, expected] of [
    ['{"status":"Downloaded"}\r\n', undefined],
    ['{"errorDetail":{"message":"accès refusé"},"error":"denied"}\r\n', 'accès refusé'],
    ['{"errorDetail":{"message":"accès refusé"}}\r\n', 'accès refusé'],
    ['{"error":"denied"}\r\n', 'denied'],
    ['{"error":"denied"}', 'denied'],
  ] as const) {
    answer = Buffer.from(PULLING + printed);
    assert.equal(await engine.ensure(), expected, printed);
  }
});

test('[DOC3] a tag is pulled for each task; ids and present digests are not', async () => {
  for (const [image, isLocal, policy, label, pulls] of [
    ['web:1', true, 'always', '', 2],
    ['web:1', true, 'always', 'missing', 0],
    ['web:1', true, 'missing', '', 0],
    ['web:1', true, 'missing', 'always', 2],
    ['web:1', false, 'missing', 'missing', 2],
    ['web:1', true, 'always', 'never', 0],
    ['web:1', false, 'always', 'never', 0],
    [`web:1@sha256:${HEX}`, false, 'always', 'never', 0],
    [`web:1@sha256:${HEX}`, true, 'always', 'always', 0],
    [`web:1@sha256:${HEX}`, false, 'always', '', 2],
    [`sha256:${HEX}`, false, 'always', '', 0],
    [HEX, true, 'always', '', 0],
  ] as const) {
    await using engine = await start({ isLocal, policy, onPull: (to) => to.end(PULLING) });
    const task = Task.create({ serviceAnnotations: { labels: { [PULL_LABEL]: label } } });
    await engine.ensure(image, task);
    await engine.ensure(image, task);
    assert.equal(engine.pulls.length, pulls, `${image} ${isLocal} ${policy} ${label}`);
  }
});

test("[DOC3] with the policy never, only the cluster's store is asked for an absent image", async () => {
  await using engine = await start({ isLocal: false, onPull: (to) => to.end(PULLING) });
  const task = Task.create({ serviceAnnotations: { labels: { [PULL_LABEL]: 'never' } } });
  assert.match((await engine.ensure('web:1', task)) ?? '', /"pull_policy: never"/);
  const stored = storedImageReference({ name: 'shop/web', tag: '1', digest: `sha256:${HEX}` });
  assert.match((await engine.ensure(stored, task)) ?? '', /no endpoint for stored images/);
});

const ofVersion = (index: number): Task => Task.create({ serviceId: 's', specVersion: { index } });

test('[DOC3] a hanging registry delays only the first task of a service version', async (t) => {
  const limits = { answerMs: 300, answerAgainMs: 7 };
  await using engine = await start({ isLocal: true, limits, onPull: () => undefined });
  const timers = t.mock.method(globalThis, 'setTimeout');
  for (const version of [1, 1, 2]) {
    assert.match((await engine.ensure('web', ofVersion(version))) ?? '', /did not respond in time/);
  }
  const waits = timers.mock.calls.map((each) => each.arguments[1]);
  assert.deepEqual(
    waits.filter((ms) => ms === 300 || ms === 7),
    [300, 7, 300],
  );
  const open = (): number => engine.pulls.filter(({ closed }) => !closed).length;
  await until('only the last pull continues', 30_000, () => open() === 1);
  engine.images.close();
  await until('no pull continues', 30_000, () => open() === 0);
});

test('[DOC3] a task waits for a download while it advances, and not once it stalls', async () => {
  const onPull = async (response: ServerResponse): Promise<void> => {
    for (let step = 0; !response.closed; step += 1) {
      response.write(`{"id":"a","status":"Downloading","progress":"${Math.min(step, 40)}"}\n`);
      response.write(`{"id":"b","status":"Retrying in ${step} seconds"}\n`);
      steps = step;
      await sleep(25);
    }
  };
  let steps = 0;
  await using engine = await start({ isLocal: true, limits: { stallMs: 500 }, onPull });
  assert.equal(await engine.ensure(), 'the registry stopped sending the image');
  assert.ok(steps >= 40, `gave up after ${steps} steps`);
});

test('[DOC3] without a local copy a task waits for a slow registry', async () => {
  await using engine = await start({
    isLocal: false,
    limits: { answerMs: 1 },
    onPull: (to) => sleep(100).then(() => to.end(PULLING)),
  });
  assert.equal(await engine.ensure(), undefined);
});

test('[EXE4] cancelling a task aborts its pull', async () => {
  for (const isLocal of [true, false]) {
    const cancellation = new Cancellation();
    await using engine = await start({ isLocal, onPull: () => cancellation.cancel() });
    await assert.rejects(engine.ensure('web', Task.create(), cancellation), CancelledError);
  }
});
