/** Deploys changed source beside ignored data that a container has written. Its stack lasts for one step. */
import assert from 'node:assert/strict';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import type { Operation } from './step.ts';

/** On a manager's own socket, only a directory that has its volume is sent. */
const VOLUMES = { 'dir-site': { labels: ['com.skein.directory=0:0:755'] } };

export const DEPLOY_FILES: Operation = {
  changes: ['files'],
  prepares: true,
  async run({ step, cluster, host }) {
    const stack = cluster.uniqueName('files');
    const project = join(cluster.options.work, stack);
    const { web } = parse(readFileSync(join(project, '../files.yaml'), 'utf8'), {
      merge: true,
    }).services;
    async function deploy(source: string, text: string, ...flags: string[]): Promise<void> {
      const file = join(project, 'compose.yaml');
      const services = { web: { ...web, volumes: [web.volumes[0], `${source}:/data`] } };
      writeFileSync(file, JSON.stringify({ services, volumes: VOLUMES }));
      for (const path of ['page', 'data/orders']) writeFileSync(join(project, 'site', path), text);
      await step.command(
        host,
        'stack',
        'deploy',
        '--resolve-image=never',
        '-c',
        file,
        ...flags,
        stack,
      );
    }
    async function inside(script: string): Promise<string> {
      const [container = assert.fail(`${stack}_web does not run`)] = await cluster.containers(
        `${stack}_web`,
      );
      return (
        await cluster.host(container.host).shell(`docker exec ${container.id} sh -c '${script}'`)
      ).trim();
    }
    mkdirSync(join(project, 'site/data'), { recursive: true });
    writeFileSync(join(project, '.gitignore'), 'data/\n');
    await host.shell(`git init -q ${project}`);
    await deploy('dir-site', 'first');
    await deploy('./site', 'first');
    await inside('echo real >/data/data/orders && sync');
    step.afterwards(async () => {
      // This must hold even if the deploy has failed.
      await step.expect('production has its orders', async () =>
        assert.equal(await inside('cat /data/data/orders'), 'real'),
      );
      await step.command(host, 'stack', 'rm', stack);
      if (await cluster.converges(`${stack} is not removed`))
        await step.command(host, 'volume', 'rm', '--yes', `${stack}_dir-site`);
    });
    step.beginFault();
    // The changed orders of this machine are held back, which needs consent.
    await deploy('./site', 'second', '--yes');
    await step.claim('the source has arrived', async () =>
      assert.equal(await inside('cat /data/page'), 'second'),
    );
  },
};
