/** Tags become digests by what an engine says; a small server stands for the engine. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Application } from '../../config/apply.ts';
import type { ClusterWish } from '../../config/cluster-file.ts';
import { readCompose, withFiles } from '../../config/testing/compose.ts';
import type { Control } from '../connection.ts';
import { withCluster } from '../connection.ts';
import { openControlSocket } from '../testing/control-socket.ts';
import { containerOf } from '../../spec/edit.ts';
import { type Resolving, withDigests } from './image-digests.ts';

const FILE = 'services: { web: { image: nginx }, gone: { image: "none:1" } }';

test('a tag that moved is a change where digests are asked for', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-engine-'));
  const path = join(directory, 'docker.sock');
  let digest = `sha256:${'1'.repeat(64)}`;
  const engine = createServer(({ url = '' }, response) => {
    response.statusCode = url.includes('none') ? 404 : 200;
    response.setHeader('content-type', 'application/json');
    const Platforms = [
      { architecture: 'arm', os: 'linux' },
      { architecture: 'amd64', os: 'linux' },
    ];
    response.end(
      JSON.stringify(
        url.includes('none') ? { message: 'denied' } : { Descriptor: { digest }, Platforms },
      ),
    );
  });
  await new Promise<void>((resolve) => void engine.listen(path, resolve));
  await using socket = await openControlSocket();
  const told: string[] = [];
  const deploy = async (
    control: Control,
    which: Resolving | undefined,
    text = FILE,
  ): Promise<readonly string[]> => {
    const read = readCompose([text], withFiles({}));
    const environment = { DOCKER_HOST: `unix://${path}` };
    const wish: ClusterWish =
      which === undefined
        ? read
        : {
            ...read,
            services: await withDigests(control, read.services, {
              which,
              environment,
              warn: (line) => told.push(line),
            }),
          };
    const { changes } = await new Application(control, wish, true).run();
    return changes.flatMap(({ action, name }) =>
      action === 'unchanged' || name === 'shop_default' ? [] : `${action} ${name}`,
    );
  };
  try {
    await withCluster(socket.path, async ({ control }) => {
      assert.deepEqual(await deploy(control, 'always'), ['created shop_web', 'created shop_gone']);
      const [{ spec } = assert.fail()] = (
        await control.ListServices({ filters: { names: ['shop_web'] } })
      ).services;
      assert.equal(containerOf(spec).image, `nginx:latest@${digest}`);
      assert.deepEqual(
        spec.task.placement?.platforms.map(({ architecture, os }) => [architecture, os]),
        [
          ['', 'linux'],
          ['amd64', 'linux'],
        ],
      );
      assert.match(told.join(), /^Warning: none:1 has no digest \(.*denied.*\); each node pulls/);
      for (const which of ['always', 'changed', undefined] as const) {
        assert.deepEqual(await deploy(control, which), [], String(which));
      }
      digest = `sha256:${'2'.repeat(64)}`;
      assert.deepEqual(await deploy(control, undefined), []);
      assert.deepEqual(await deploy(control, 'changed'), []);
      assert.deepEqual(await deploy(control, 'always'), ['updated shop_web']);
      const tagged = FILE.replace('nginx', 'nginx:2');
      assert.deepEqual(await deploy(control, 'changed', tagged), ['updated shop_web']);
    });
  } finally {
    engine.closeAllConnections();
    await new Promise((resolve) => engine.close(resolve));
    rmSync(directory, { recursive: true });
  }
});
