/** A client reads single layers from real engines, and stores the image that `docker save` gives. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { BuildMachine, type ENGINES } from '../support/build-machine.ts';
import { whyNoDockerPlugins } from '../support/docker-plugins.ts';
import { whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { run } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 60_000;
const DOCKERFILE = 'FROM scratch\nCOPY base /\nCOPY code /\n';
const skip = whyNoEngine() ?? whyNoEngine('20.10') ?? whyNoDockerPlugins() ?? false;

async function setUp(lab: Lab, kind: keyof typeof ENGINES) {
  const machine = await BuildMachine.start(lab, kind);
  const bin = lab.folder('bin');
  const [calls, hold] = [join(bin, 'calls'), join(bin, 'hold')];
  const docker = run('sh', '-c', 'command -v docker').trim();
  const script = `echo $1 >>${calls}; while [ $1 = push -a -e ${hold} ]; do sleep 0.1; done`;
  writeFileSync(join(bin, 'docker'), `#!/bin/sh\n${script}; exec ${docker} "$@"`, { mode: 0o755 });
  const command = ['env', `PATH=${bin}:${process.env['PATH']}`, ...skeinCommand()];
  machine.write('Dockerfile', DOCKERFILE);
  machine.write('base', randomBytes(200_000));
  const edit = (): void => machine.write('code', randomBytes(16));
  async function build(...flags: string[]): Promise<void> {
    edit();
    await machine.run('docker', 'build', '--tag=app', ...flags, '.');
  }
  /** `reads` lists the Docker commands that give the client data, or change the engine's images. */
  async function skein(args: string, prefix: readonly string[] = []) {
    writeFileSync(calls, '');
    const output = await machine.run(...prefix, ...command, ...args.split(' '));
    const reads = new Set(readFileSync(calls, 'utf8').match(/^(save|push|tag)$/gm));
    return { output, reads: [...reads].join(), digest: /@(sha256:\w+)\n$/.exec(output)?.[1] };
  }
  async function names(): Promise<string> {
    const format = '--format={{.ID}} {{.Repository}}:{{.Tag}}@{{.Digest}}';
    const list = await machine.engine.docker('images', '--digests', format);
    return list.split('\n').toSorted().join('\n');
  }
  /** Sends the image `app` by single layers, and then by `docker save`, which must find nothing new. */
  async function assertPushes(sent: string): Promise<void> {
    const before = await names();
    const { output, reads, digest } = await skein('image push app');
    assert.equal(reads, 'tag,push', output);
    assert.ok(output.includes(`sent ${sent} layers`) && digest !== undefined, output);
    assert.equal(await names(), before);
    machine.clearCache();
    const saved = await skein('image push app');
    assert.partialDeepStrictEqual(saved, { reads: 'save', digest });
    assert.match(saved.output, /sent 0 of/);
  }
  return { machine, command, calls, hold, edit, build, skein, names, assertPushes };
}

for (const kind of ['classic', 'containerd', '20.10'] as const) {
  test(`single layers from an engine: ${kind}`, { skip }, async (t) => {
    using lab = new Lab();
    const site = await setUp(lab, kind);
    const { machine, build, skein, names, assertPushes } = site;
    const services = async () => (await lab.swarm.control.ListServices({})).services;
    await build();
    assert.equal((await skein('image push app')).reads, 'save');

    await t.test(
      '[IMG45] a push sends only the changed layer, and no layer if only the config has changed',
      async () => {
        await build();
        await assertPushes('1 of 2');
        await machine.run('docker', 'build', '--tag=app', '--label=a=b', '.');
        await assertPushes('0 of 2');
      },
    );

    await t.test(
      '[IMG45] a push sends a layer that the engine has pushed before and the cluster has pruned',
      async () => {
        await machine.engine.docker('tag', 'app', 'kept');
        await build();
        const used = (await skein('image push --quiet app')).output.trim();
        await skein(`service create --detach --name=user --replicas=0 ${used}`);
        await skein('image prune --all');
        await machine.engine.docker('tag', 'kept', 'app');
        await assertPushes('1 of 2');
      },
    );

    await t.test('[IMG45] a deploy for two platforms sends only the changed layers', async () => {
      const web = { build: { context: '.', platforms: ['linux/amd64', 'linux/arm64'] } };
      machine.write('compose.yaml', JSON.stringify({ name: 'shop', services: { web } }));
      const deploy = 'stack deploy --detach --verbose';
      await skein(deploy);
      site.edit();
      const { output, reads } = await skein(deploy);
      assert.equal(reads, 'tag,push', output);
      assert.match(output, /sent [12] of 4 layers/);
      assert.match((await skein('image ls')).output, /linux\/amd64, ?linux\/arm64/);
      const before = (await services()).map(({ spec }) => spec.task);
      machine.clearCache();
      await skein(`${deploy} --no-build`);
      assert.deepEqual(
        (await services()).map(({ spec }) => spec.task),
        before,
      );
    });

    if (kind === 'containerd') {
      await t.test(
        '[IMG45] a push of an index with two platforms and attestations sends only the changed layer',
        async () => {
          await build();
          await skein('image push app');
          await build('--platform=linux/arm64,linux/amd64', '--provenance=true');
          await assertPushes('1 of 2');
        },
      );
    }

    await t.test('[IMG46] an engine with another loopback gets no tag', async () => {
      await build();
      await skein('image push app');
      await build();
      const { output, reads } = await skein('image push app', lab.network.namespace().prefix);
      assert.equal(reads, 'save');
      assert.match(output, /^app: sending layer .*\napp: sent 1 of 2 layers/);
    });

    await t.test('[IMG46] an image without a tag is not deleted', async () => {
      site.edit();
      await machine.run('docker', 'build', '--iidfile=id', '.');
      const id = readFileSync(join(machine.project, 'id'), 'utf8');
      assert.equal((await skein(`image push --name=app ${id}`)).reads, 'save');
      await machine.engine.docker('image', 'inspect', id);
    });

    await t.test('[IMG46] no tag remains after Ctrl-C or a kill', async () => {
      await build();
      const before = await names();
      writeFileSync(site.hold, '');
      for (const signal of ['SIGINT', 'SIGKILL'] as const) {
        rmSync(site.calls);
        const [program, ...args] = [...machine.prefix, ...site.command, 'image', 'push', 'app'];
        const child = spawn(program, args, { detached: true, stdio: 'ignore' });
        const ended = once(child, 'exit');
        try {
          const isPushing = () =>
            existsSync(site.calls) && /push/.test(readFileSync(site.calls, 'utf8'));
          await until('the push has begun', TIMEOUT_MS, isPushing);
          assert.notEqual(await names(), before);
        } finally {
          process.kill(-(child.pid ?? assert.fail('it did not start')), signal);
        }
        await ended;
        await until('the tag is gone', TIMEOUT_MS, async () => (await names()) === before);
      }
    });
  });
}
