/** What `skein run` does before it starts a task. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { open, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { findService } from '../../shared/client/lookup.ts';
import { Node } from '../../shared/wire/gen/objects.ts';
import { withCluster } from '../cli/connection.ts';
import { builtImageOf } from '../cli/images/run-image.ts';
import { FakeTerminal } from '../cli/testing/control-socket.ts';
import { directory, ready, run, socket, useCluster } from './testing/typed.ts';
import { SKEIN } from '../../../test/support/skein-command.ts';

describe('skein run', () => {
  useCluster();

  test('input that the caller reads too gets a note, unless -i passes it on', async () => {
    await using input = await open(import.meta.filename);
    for (const flags of [[], ['-i']]) {
      const args = ['run', '--socket', join(directory, 'absent.sock'), ...flags, 'web'];
      const { stderr } = spawnSync('sh', ['-c', 'read first; "$@"; true', 'sh', SKEIN, ...args], {
        stdio: [input.fd, 'pipe', 'pipe'],
        encoding: 'utf8',
      });
      assert.match(stderr, /absent\.sock/);
      assert.equal(stderr.includes('standard input is not passed'), flags.length === 0, stderr);
    }
  });

  test('[ACC14] --detach says that it does not pass redirected input', async () => {
    await using input = await open(import.meta.filename);
    const args = ['run', '--socket', join(directory, 'absent.sock'), '--detach', 'web'];
    for (const stdin of [input.fd, 'ignore'] as const) {
      const { stderr } = spawnSync(SKEIN, args, {
        stdio: [stdin, 'pipe', 'pipe'],
        encoding: 'utf8',
      });
      assert.match(stderr, /absent\.sock/);
      assert.equal(stderr.includes('not passed to the command with --detach'), stdin !== 'ignore');
    }
  });

  test('--build finds its own or a shared build without the runtime secrets and env files', async () => {
    // No node has this platform, which ends the command just before Docker is called.
    const build = { dockerfile_inline: 'FROM scratch', platforms: ['linux/s390x'] };
    await socket.store.update((tx) =>
      tx.nodes.create(
        Node.create({
          id: 'x',
          status: ready,
          description: { platform: { os: 'linux', architecture: 'x86_64' } },
        }),
      ),
    );
    const worker = { image: 'app', secrets: ['pw'], env_file: 'absent.env' };
    const secrets = { pw: { environment: 'UNSET_PASSWORD' } };
    const path = join(directory, 'compose.yaml');
    await writeFile(
      path,
      JSON.stringify({ name: 'shop', services: { web: { ...worker, build }, worker }, secrets }),
    );
    for (const key of ['web', 'worker']) {
      await run('service:create', [
        '-d',
        '--label=com.docker.stack.namespace=shop',
        '--name',
        `shop_${key}`,
        'deployed',
      ]);
      const built = withCluster(socket.path, async (cluster) => {
        const service = await findService(cluster.control, `shop_${key}`);
        return builtImageOf(cluster, service, { 'compose-file': [path] }, new FakeTerminal());
      });
      await assert.rejects(built, new RegExp(`service ${key}: build.platforms lists`));
    }
  });
});
