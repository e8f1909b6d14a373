import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../main/cli/connection.ts';
import { openControlSocket } from '../../../main/cli/testing/control-socket.ts';
import { readCompose, withFiles } from '../../stack/testing/compose.ts';
import { read } from '../../stack/testing/file-context.ts';
import { ServiceSpec } from '../../wire/gen/specs.ts';
import type { Control } from '../cluster.ts';
import { withReferences } from '../references.ts';
import { planDeploy } from './plan/plan.ts';

const annotations = { name: 'of_another_stack' };
const spec = { annotations, data: Buffer.from('x') };

const CREATE = {
  network: async (control: Control) =>
    (await control.CreateNetwork({ spec: { annotations } })).network,
  secret: async (control: Control) => (await control.CreateSecret({ spec })).secret,
  config: async (control: Control) => (await control.CreateConfig({ spec })).config,
};

const READERS = {
  Compose: (text: string) => readCompose([text], withFiles({})),
  cluster: read,
};

for (const [kind, create] of Object.entries(CREATE)) {
  test(`[MNG270] a file names a ${kind} by its name or full ID, and not by the ID's beginning`, async () => {
    await using socket = await openControlSocket();
    await withCluster(socket.path, async (cluster) => {
      const { id } = (await create(cluster.control)) ?? assert.fail();
      for (const [format, readFile] of Object.entries(READERS)) {
        const refusals = async (name: string): Promise<string> => {
          const desired = readFile(`
            ${kind}s: { "${name}": { external: true } }
            services: { web: { image: x, ${kind}s: ["${name}"] } }`);
          return (await planDeploy(cluster, desired)).refusals.map(({ text }) => text).join();
        };
        for (const name of [annotations.name, id]) assert.equal(await refusals(name), '', format);
        for (const name of [id.slice(0, 1), id.slice(0, 12), id.slice(0, -1)])
          assert.match(
            await refusals(name),
            new RegExp(`: ${kind} ${name} not found( in the cluster;|$)`),
            format,
          );
      }
    });
  });
}

test("[MNG293] the error of a missing network says that Docker's own cannot be joined, and what to do about a proxy", async () => {
  const advice = /network edge not found .*only Docker has.*routes.*skein network create edge$/;
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const desired = READERS.Compose(`
      networks: { edge: { external: true } }
      services: { web: { image: x, networks: [edge] } }`);
    assert.match((await planDeploy(cluster, desired)).refusals[0]?.text ?? '', advice);
    const service = ServiceSpec.create({ task: { networks: [{ target: 'edge' }] } });
    await assert.rejects(withReferences(cluster.control, service), {
      code: 'not-found',
      message: advice,
    });
  });
});
