/** An application that was written for Compose keeps its uploads through the daily operations on three hosts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMPOSE_DIRECTORY, hasCompose, NO_COMPOSE } from '../compose/docker-compose.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import { copyApp, overrideServices, setRelease } from '../support/ordinary-app/app.ts';
import { Visitors } from '../support/ordinary-app/visitors.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const DEPLOY = ['stack', 'deploy', '--strict', '--resolve-image=never', '-c', 'app/compose.yaml'];
const SCALED = ['-c', 'app/compose.override.yaml'];

const skip = whyNoLaptop();

test('the ordinary application serves every upload through every node', { skip }, async (t) => {
  using undo = new Undo();
  const { laptop, addServer, skein, describe } = await bootLaptop(undo, new LabNetwork(undo), {
    stack: 'app',
    images: ['node', 'nginx'],
  });
  const servers = await Promise.all(
    ['h1', 'h2', 'h3'].map((name) => addServer(name, 'postgres', 'redis')),
  );
  for (const [index, { address }] of servers.entries()) {
    const command = index === 0 ? ['cluster', 'init'] : ['node', 'add'];
    await skein(...command, `ssh://root@${address}`, ...SETUP);
  }
  await copyApp(laptop);
  await skein(...DEPLOY);
  await using visitors = new Visitors(servers.map(({ address }) => address));
  await visitors.assertServed();

  /** A failed step ends the test, because the next one depends on it. */
  async function step(
    title: string,
    replicas: number,
    action: () => Promise<unknown>,
  ): Promise<void> {
    let hasPassed = false;
    await t.test(title, async (subtest) => {
      await action();
      await visitors.assertServed();
      assert.equal(new Set((await visitors.pages()).map(({ replica }) => replica)).size, replicas);
      await visitors.assertProcessed();
      subtest.diagnostic(
        `${visitors.acknowledged.length} uploads so far, ${visitors.failures.length} failed`,
      );
      hasPassed = true;
    });
    if (!hasPassed) assert.fail([...visitors.failures.slice(-5), await describe()].join('\n'));
  }

  async function withoutFailures(action: () => Promise<unknown>): Promise<void> {
    const before = visitors.failures.length;
    await action();
    assert.deepEqual(visitors.failures.slice(before), []);
  }

  let release = 1;
  /** The old worker's job ends only after an upload to the new API. */
  async function deployWhileBusy(...flags: readonly string[]): Promise<void> {
    release += 1;
    const job = `archive-${release}.part1`;
    const workerIs = (state: string): Promise<unknown> =>
      until(
        `the worker is ${state}`,
        WAIT_MS,
        async () => (await visitors.request('/api/worker')) === `${state}:${job}`,
      );
    async function finishJob(): Promise<void> {
      await workerIs('stopping');
      await until('only the new release serves', WAIT_MS, async () =>
        (await visitors.pages()).every((page) => page.release === String(release)),
      );
      await visitors.upload(`archive-${release}.part2`);
    }
    await visitors.upload(job);
    await workerIs('busy');
    await setRelease(laptop, String(release));
    await Promise.all([skein(...DEPLOY, ...flags), finishJob()]);
    assert.equal((await visitors.processed()).get(job)?.release, String(release - 1));
  }

  const home = async (): Promise<string> =>
    (await skein('volume', 'ls', '--filter=name=app_uploads', '--format={{.Node}}')).trim();

  await step('a deploy of one replica does not wait for the busy worker', 1, () =>
    deployWhileBusy(),
  );
  await step('scaling the API to three replicas in the file fails no upload', 3, async () => {
    await overrideServices(laptop, { api: { scale: 3 } });
    await withoutFailures(() => skein(...DEPLOY, ...SCALED, '--yes'));
  });
  await step('a deploy of three replicas does not wait either, and fails no upload', 3, () =>
    withoutFailures(() => deployWhileBusy(...SCALED)),
  );
  await step(
    'draining the node with the uploads moves them, and all are still served',
    3,
    async () => {
      const node = await home();
      await skein('node', 'drain', node);
      assert.notEqual(await home(), node);
    },
  );
  await step('scaling the API back to one replica fails no upload', 1, () =>
    withoutFailures(() => skein('service', 'scale', 'app_api=1')),
  );

  await visitors.stop();
  await visitors.assertServed();
  await visitors.assertProcessed();
  await t.test('the nightly job is a job, and counts the uploads', async () => {
    assert.match(await skein('service', 'ls', '--filter=name=app_report'), /replicated.job/);
    await skein('service', 'restart', 'app_report');
    const reports = await visitors.request<[string][]>('/api/reports');
    assert.deepEqual(reports.at(-1), [String((await visitors.processed()).size)]);
  });
  assert.equal(await skein('problems', '--format=json'), '');
});

const noCompose = skip ?? (!hasCompose() && NO_COMPOSE);

test('the ordinary application runs under Docker Compose', { skip: noCompose }, async () => {
  using undo = new Undo();
  const images = ['node', 'nginx', 'postgres', 'redis'];
  const { laptop } = await bootLaptop(undo, new LabNetwork(undo), { stack: 'app', images });
  await laptop.sh(
    'mkdir -p .docker/cli-plugins; ln -s "$1/bin/docker-compose" .docker/cli-plugins',
    COMPOSE_DIRECTORY,
  );
  await copyApp(laptop);
  // Compose ignores the route.
  await overrideServices(laptop, { front: { ports: ['80:80'] } });
  await laptop.sh('cd app; docker compose up --detach');
  await using visitors = new Visitors([laptop.address]);
  await until('uploads are acknowledged', WAIT_MS, () => visitors.acknowledged.length >= 3);
  await visitors.assertServed();
  await visitors.assertProcessed();
  // It also ignores the schedule, and runs the job once.
  await until(
    'the report is written',
    WAIT_MS,
    async () => (await visitors.request<unknown[]>('/api/reports')).length === 1,
  );
});
