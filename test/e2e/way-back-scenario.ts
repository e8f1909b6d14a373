/** The way back from a migration, with the commands as they are printed. Each test continues from the one before. */
import assert from 'node:assert/strict';
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { longTest } from '../support/long.ts';
import { until } from '../support/until.ts';
import type { UseLab, WorkerLab } from '../support/worker-lab.ts';

const LIMIT_MS = 120_000;

let lab: WorkerLab;

const skein = (...args: readonly string[]): Promise<string> => lab.succeed(...args);

const service = (script: string) => ({
  image: 'busybox',
  pull_policy: 'never',
  command: ['sh', '-c', script],
  stop_signal: 'SIGKILL',
  volumes: ['data:/data', `${lab.folder('journal')}:/journal`],
  deploy: { placement: { constraints: ['node.role==worker'] }, update_config: { monitor: '1s' } },
});

/**
 * The journal gets a line for each migration, and for each start of the API with the schema that it finds.
 * The second version also changes the image of `files`.
 */
function deployOf(version: number, exitCode = 0): string[] {
  const migrate = `echo ${version} >/data/schema; echo migrate ${version} >>/journal/log; exit ${exitCode}`;
  const api = `echo api ${version} on $$(cat /data/schema) >>/journal/log; exec sleep 9999`;
  const services = {
    files: {
      ...service('echo photo >/uploads/a; exec sleep 9999'),
      image: version === 1 ? 'busybox' : 'files:2',
      volumes: ['uploads:/uploads'],
    },
    migrate: service(migrate),
    api: {
      ...service(api),
      environment: ['PASSWORD'],
      depends_on: { migrate: { condition: 'service_completed_successfully' } },
    },
  };
  const path = join(lab.folder('shop'), 'compose.yaml');
  const volumes = { data: {}, uploads: {} };
  writeFileSync(path, JSON.stringify({ 'x-skein': { variables: 'cluster' }, services, volumes }));
  return ['stack', 'deploy', '--resolve-image=never', '-c', path, 'shop'];
}

async function journalOf(work: () => Promise<unknown>): Promise<string> {
  const path = join(lab.folder('journal'), 'log');
  writeFileSync(path, '');
  await work();
  return until('a task has started', LIMIT_MS, () => readFileSync(path, 'utf8').trim() || false);
}

/** Runs the printed command line, and answers the question of the restore. */
async function follow(output: string): Promise<void> {
  const line = /run: (skein service stop .*)/.exec(output)?.[1] ?? assert.fail(output);
  for (const command of line.split(' && ')) {
    const words = command.split(' ').slice(1);
    const printed = await skein(...words, ...(words[0] === 'backup' ? ['--yes'] : []));
    assert.doesNotMatch(printed, /skein service stop/);
  }
}

async function restore(): Promise<void> {
  const output = await skein('backup', 'restore', '--yes', 'shop');
  assert.match(output, /belongs to release 1/);
  assert.doesNotMatch(output, /^\w+: \d+\/\d+ ready$/m, 'the services get no progress lines');
}

const lacksMigration = async (): Promise<boolean> =>
  (await lab.skein('problems')).stdout.includes('migration-missing');

async function storePassword(value: string): Promise<void> {
  const path = join(lab.folder('shop'), 'stored.env');
  writeFileSync(path, `PASSWORD=${value}\n`);
  await skein('env', 'import', '--stack=shop', '--yes', path);
}

async function open(given: WorkerLab): Promise<void> {
  lab = given;
  await lab.worker().engine.docker('tag', 'busybox', 'files:2');
  await storePassword('first');
  await skein(...deployOf(1));
  await skein('backup', 'create', 'shop_data', 'shop_uploads');
  await skein(...deployOf(2));
}

export function describeWayBack(useLab: UseLab): void {
  describe('the way back from a migration', { concurrency: 1 }, () => {
    useLab(open);

    test('[BAK54] [CHG54] with the commands of a rollback, each version starts only on its own data', async () => {
      const { stderr } = await lab.skein('stack', 'rollback', 'shop');
      assert.match(stderr, /shop_files returns to its earlier image/, 'without the restore');
      const output = await skein('stack', 'rollback', '--dry-run', 'shop');
      assert.equal(await journalOf(() => follow(output)), 'api 1 on 1');
      assert.equal(await lacksMigration(), false);
      assert.equal(await journalOf(() => skein(...deployOf(2))), 'migrate 2\napi 2 on 2');
    });

    longTest(
      '[BAK52] [BAK53] after a restore alone, the migration is missing until the next deploy',
      async () => {
        assert.equal(await journalOf(restore), 'api 2 on 1');
        assert.equal(await lacksMigration(), true);
        assert.equal(await journalOf(() => skein(...deployOf(2))), 'migrate 2');
        assert.equal(await lacksMigration(), false);
      },
    );

    longTest(
      '[BAK54] a failed migration names the last point, and the release that belongs to it',
      async () => {
        await skein('backup', 'create', 'shop_data', 'shop_uploads');
        const { stderr } = await lab.skein(...deployOf(3, 1));
        assert.doesNotMatch(stderr, /backup restore/);
        const dryRun =
          /"skein (stack rollback --dry-run .*?)"/.exec(stderr)?.[1] ?? assert.fail(stderr);
        const output = await skein(...dryRun.split(' '));
        assert.equal(await journalOf(() => follow(output)), 'api 2 on 2');
        assert.equal(await lacksMigration(), false);
      },
    );

    longTest('[CHG55] an earlier password needs --yes before anything is stopped', async () => {
      await storePassword('second');
      await skein('backup', 'create', 'shop_data', 'shop_uploads');
      await skein(...deployOf(5));
      const dryRun = ['stack', 'rollback', '--dry-run', 'shop'];
      const { code, stderr } = await lab.skein(...dryRun);
      assert.equal(code, 1);
      assert.match(stderr, /leave the services stopped\n.*stored PASSWORD, which may/);
      assert.doesNotMatch(stderr, /skein service stop/);
      const output = await skein(...dryRun, '--yes');
      await assert.rejects(follow(output.replace(/ --yes$/m, '')), /Still stopped: shop_api\n/);
      assert.equal(await journalOf(() => follow(output)), 'api 2 on 2');
      await storePassword('first');
    });

    longTest('[BAK67] a rollback works without the backup target', async () => {
      await skein(...deployOf(4));
      await skein('backup', 'create', 'shop_data', 'shop_uploads');
      renameSync(lab.folder('vault'), join(lab.folder('gone'), 'vault'));
      assert.match(await skein('stack', 'rollback', 'shop'), /cannot find the last restore point/);
    });
  });
}
