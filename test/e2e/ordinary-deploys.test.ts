/** An application without any setting for Skein takes good and bad releases under load. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isOrderLine } from '../../src/shared/client/deploy/plan/order-line.ts';
import { WAIT_MS } from '../support/hosts.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { bootLaptop, SETUP, whyNoLaptop } from '../support/laptop.ts';
import { copyApp, setFrontRelease, setRelease } from '../support/ordinary-app/app.ts';
import { Visitors } from '../support/ordinary-app/visitors.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const RELEASES = [
  { release: 'good', code: 0, ends: /app\.test/ },
  { release: 'slow', code: 0, ends: /app\.test/ },
  { release: 'migrated', code: 0, ends: /app\.test/ },
  { release: 'locked', code: 1, says: /lock timeout[^]*job app_migrate has failed/ },
  { release: 'crashing', code: 5, says: /cannot find a module/ },
  { release: 'erring', code: 1, says: /\b500\b/ },
];

type Variant = {
  readonly title: string;
  /** The `services` of the override file. */
  readonly override: string;
  readonly replicas: number;
  readonly hasVolume: boolean;
  /** Default: all of `RELEASES`. */
  readonly releases?: readonly string[];
};

/** A worker that the rollback stops before it handles SIGTERM would use its whole grace period of ten minutes. */
const SHORT_GRACE = 'stop_grace_period: 10s';

const VARIANTS: readonly Variant[] = [
  {
    title: 'one replica without a volume',
    // Without a port it would stop first, and a rollback to the slow release can take longer than requests wait.
    override: `{ api: { volumes: !reset [], expose: [8000] }, worker: { ${SHORT_GRACE} } }`,
    replicas: 1,
    hasVolume: false,
    releases: ['good', 'slow', 'crashing', 'erring'],
  },
  {
    title: 'one replica with a volume',
    override: `{ api: { scale: 1 }, worker: { ${SHORT_GRACE} } }`,
    replicas: 1,
    hasVolume: true,
  },
  {
    title: 'two replicas on three hosts',
    override: `{ api: { scale: 2 }, worker: { ${SHORT_GRACE} } }`,
    replicas: 2,
    hasVolume: true,
  },
];

const FILES = ['-c', 'app/compose.yaml', '-c', 'app/compose.override.yaml'];
/** There is no registry. */
const DEPLOY = ['stack', 'deploy', '--resolve-image=never', ...FILES];

const skip = whyNoLaptop();

for (const variant of VARIANTS) {
  const { title, override, replicas, hasVolume, releases } = variant;
  test(`the API's releases succeed or are rolled back: ${title}`, { skip }, async (t) => {
    using undo = new Undo();
    const { laptop, addServer, skein, describe } = await bootLaptop(undo, new LabNetwork(undo), {
      stack: 'app',
      images: ['node', 'nginx'],
    });
    const names = ['h1', 'h2', 'h3'].slice(0, replicas === 1 ? 1 : 3);
    const servers = await Promise.all(names.map((name) => addServer(name, 'postgres', 'redis')));
    for (const [index, { address }] of servers.entries()) {
      const command = index === 0 ? ['cluster', 'init'] : ['node', 'add'];
      await skein(...command, `ssh://root@${address}`, ...SETUP);
    }
    await copyApp(laptop);
    await laptop.write('app/compose.override.yaml', `services: ${override}`);
    await skein(...DEPLOY);
    await using visitors = new Visitors(servers.map(({ address }) => address));
    await visitors.assertServed();

    let serving = '1';
    const migrated = [serving];
    async function assertState(): Promise<void> {
      const pages = await visitors.pages();
      assert.deepEqual(new Set(pages.map(({ release }) => release)), new Set([serving]));
      assert.equal(await visitors.request('/release.json'), serving, 'the front end');
      assert.deepEqual((await visitors.request<string[][]>('/api/migrations')).flat(), migrated);
    }

    /** Only visitors see the errors, and their requests must not roll anything back. */
    async function rollBackByHand(): Promise<void> {
      await until('a problem names the path', WAIT_MS, async () =>
        /route-errors.*\/api\/status/.test(
          (await laptop.try('./skein', 'problems', '--format=json')).stdout,
        ),
      );
      await assert.rejects(visitors.request('/api/status'), /: 500 /);
      assert.equal(await visitors.request('/release.json'), 'erring');
      await skein('stack', 'rollback', 'app');
    }

    for (const { release, code, ends = /\S/, says = /\S/ } of RELEASES) {
      if (releases !== undefined && !releases.includes(release)) continue;
      await t.test(`the release "${release}" exits with ${code}`, async (subtest) => {
        const before = visitors.failures.length;
        await setRelease(laptop, release);
        await setFrontRelease(laptop, release);
        const result = await visitors.browseDuring(() => laptop.try('./skein', ...DEPLOY));
        const output = result.stderr + result.stdout;
        subtest.diagnostic(output);
        if (result.code !== code)
          assert.fail(`exit code ${result.code}\n${output}${await describe()}`);
        if (code === 0) serving = release;
        if (release !== 'locked') migrated.push(release);
        if (release === 'erring') await visitors.browseDuring(rollBackByHand);
        await assertState();
        const failures = visitors.failures.slice(before);
        subtest.diagnostic(`${failures.length} requests failed`);
        if (release !== 'erring') assert.deepEqual(failures, []);
        const lines = output
          .replace(/(?<=last log lines.*:\n)(?: {4}.*\n)+/, '')
          .trimEnd()
          .split('\n')
          .filter(
            (line) => !isOrderLine(line.trim()) && !/^\[\d+s] |^Note: nothing is undone/.test(line),
          );
        assert.ok(lines.length <= (code === 0 ? 15 : 30), output);
        assert.match(lines.at(-1) ?? '', ends);
        assert.match(output, says);
      });
      if (release !== 'locked') continue;
      await t.test('the old release survives a crash, and its schema stays', async () => {
        await visitors.upload('unlock');
        for (const server of servers)
          await server.sh('docker ps -qf name=app_api | xargs -r docker kill');
        await until('the old release serves again', WAIT_MS, async () => {
          const pages = await visitors.pages();
          return new Set(pages.map(({ replica }) => replica)).size === replicas;
        });
        await assertState();
        await visitors.assertServed();
      });
    }
    await visitors.stop();
    await assertState();
    if (!hasVolume) return;
    await visitors.assertServed();
    await visitors.assertProcessed();
  });
}
