/** What an unchanged deploy does to the services that the client of version 0.5 has stored. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { withCluster } from '../src/main/cli/connection.ts';
import { openControlSocket } from '../src/main/cli/testing/control-socket.ts';
import { deployFile } from '../src/shared/client/deploy/testing/compose-project.ts';
import type * as Deploy from '../src/shared/client/deploy/testing/deploy.ts';
import type * as InMemory from '../src/shared/stack/in-memory.ts';
import { longTest } from './support/long.ts';
import { hasCommit, oldVersion, VERSION_0_5 } from './support/old-version.ts';
import { Undo } from './support/undo.ts';

const skip = !hasCommit(VERSION_0_5) && 'the history lacks version 0.5';

const owner = (content: string) => ({
  services: { web: { image: 'a', secrets: ['rotated', 'same'], configs: ['rotated'] } },
  secrets: { rotated: { content }, same: { content: 'a' } },
  configs: { rotated: { content } },
});

const USER = {
  services: {
    loop: { image: 'a', command: 'sh -c "a \\ b"' },
    entry: { image: 'a', entrypoint: 'a "b\\n"', command: 'c > d' },
    chain: { image: 'a', command: 'a && b' },
    plain: { image: 'a', command: 'a "b c"' },
    report: { image: 'a', command: 'date "+\\%F"', 'x-skein': { schedule: '@daily' } },
    same: { image: 'a', secrets: ['infra_same'] },
    secret: { image: 'a', secrets: ['infra_rotated'] },
    config: { image: 'a', configs: ['infra_rotated'] },
  },
  secrets: { infra_rotated: { external: true }, infra_same: { external: true } },
  configs: { infra_rotated: { external: true } },
};

longTest(
  '[MNG99] only the users of a superseded version, and commands that get other words, are updated',
  { skip },
  async () => {
    using undo = new Undo();
    const source = join(oldVersion(VERSION_0_5, undo) ?? assert.fail(), '../../src/shared');
    const { readStack }: typeof InMemory = await import(join(source, 'stack/in-memory.ts'));
    const { deployStack }: typeof Deploy = await import(
      join(source, 'client/deploy/testing/deploy.ts')
    );
    await using socket = await openControlSocket();
    await withCluster(socket.path, async (cluster) => {
      for (const [name, file] of [
        ['infra', owner('a')],
        ['s', USER],
        ['infra', owner('b')],
        ['s', USER],
      ] as const) {
        const files = { 'compose.yaml': JSON.stringify(file) };
        await deployStack(cluster, readStack({ name, files }));
      }
      const ofOwner = await deployFile(cluster, owner('b'), { name: 'infra' });
      assert.deepEqual([ofOwner.refusals, ofOwner.steps], [[], []]);
      const { steps } = await deployFile(cluster, USER);
      const updated = ['chain', 'config', 'entry', 'loop', 'report', 'secret'];
      assert.deepEqual(steps.map(({ name }) => name.slice('s_'.length)).toSorted(), updated);
    });
  },
);
