/** Rebuilds a cluster from its backups, and boots its old server again. It has two hosts of its own, so the shop stays as it is. */
import assert from 'node:assert/strict';
import { globSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../support/until.ts';
import { hostTemplate } from './lab/cache.ts';
import { Host } from './lab/host.ts';
import { shell } from './lab/shell.ts';
import { CONVERGE_MS } from './remaining.ts';
import type { Operation, Scene } from './step.ts';

const VOLUME = 'files_data';
const FILE = `/var/lib/docker/volumes/${VOLUME}/_data/author`;
const REPLACED = /another copy of this cluster took over/;

const problemsOf = async (host: Host): Promise<string> =>
  (await host.ask(({ problems }, options) => problems.ListProblems({}, options))).problems
    .map(({ reason }) => reason)
    .join('\n');

async function rebuildAndReturn({ step, cluster }: Scene, old: Host, rebuilt: Host): Promise<void> {
  const { work } = cluster.options;
  const vault = join(work, cluster.uniqueName('vault'));
  const passphrase = `--passphrase-file=${join(work, 'passphrase')}`;
  const start = async (host: Host): Promise<void> => {
    host.skein.start();
    await until(`${host.name} leads`, CONVERGE_MS, () => cluster.node(host, host));
  };
  const backUp = async (host: Host): Promise<void> => {
    await host.shell(`echo ${host.name} >${FILE}; sync ${FILE}`);
    await step.command(host, 'backup', 'create', 'files');
  };
  const assertRestoresOwn = async (host: Host): Promise<void> => {
    await host.shell(`echo spoiled >${FILE}`);
    await step.command(host, 'backup', 'restore', '--yes', 'files');
    assert.equal((await host.shell(`cat ${FILE}`)).trim(), host.name);
  };
  const assertRefused = async (host: Host): Promise<void> => {
    assert.match((await step.attempt(host, ['backup', 'create', 'files'])).stderr, REPLACED);
  };

  old.flags = ['--default-addr-pool=10.64.128.0/17'];
  await start(old);
  await step.command(old, 'backup', 'target', 'create', 'vault', vault, passphrase);
  await step.command(
    old,
    'stack',
    'deploy',
    '--resolve-image=never',
    '-c',
    join(work, 'files.yaml'),
    'files',
  );
  await step.command(old, 'volume', 'update', '--backup-to=vault', VOLUME);
  await backUp(old);
  await old.cutPower();

  await step.command(
    rebuilt,
    'cluster',
    'restore',
    `--from=${vault}`,
    passphrase,
    '--state-dir=/var/lib/skein/state',
  );
  await start(rebuilt);
  await step.command(rebuilt, 'backup', 'restore', '--lost', '--yes');
  await step.command(rebuilt, 'node', 'rm', old.name);
  await step.command(rebuilt, 'backup', 'resume', '--yes');
  await backUp(rebuilt);

  const files = (): string[] => globSync(`${vault}/**`).toSorted();
  const before = files();
  await old.powerOn();
  await until('the old server says why it makes no backups', CONVERGE_MS, async () =>
    REPLACED.test(await problemsOf(old)),
  );
  await assertRefused(old);
  assert.deepEqual(files(), before, 'the old server has changed the target');
  await assertRestoresOwn(rebuilt);

  await step.command(old, 'backup', 'resume');
  await assertRefused(rebuilt);
  assert.match(await step.command(old, 'backup', 'ls', 'files'), /this\n.*another\n/);
  await assertRestoresOwn(old);
  await backUp(old);
}

export const RETURN_OLD_SERVER: Operation = {
  changes: [],
  weight: 0,
  faults: [],
  async run(scene) {
    const { options } = scene.cluster;
    const template = await hostTemplate(scene.host);
    await using hosts = new AsyncDisposableStack();
    const boot = async (name: string): Promise<Host> => {
      const host = new Host(name, options, options.binary);
      hosts.defer(async () => {
        await host.skein.stop('SIGKILL');
        if (host.isOn) await host.cutPower();
        rmSync(host.directory, { recursive: true });
      });
      await shell(`cp ${template}/*.ext4 '${host.directory}'`);
      await host.powerOn();
      return host;
    };
    await rebuildAndReturn(scene, await boot('h8'), await boot('h9'));
  },
};
