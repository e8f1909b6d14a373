import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DATA_LABEL, FILES_LABEL, SHARED } from '../../../../shared/model/data/data-sharing.ts';
import { RUN_LABEL, SHARES_VOLUMES_LABEL } from '../../../../shared/model/services/runs.ts';
import { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { CreateRunRequest } from '../../../../shared/wire/gen/runs.ts';
import { MountType } from '../../../../shared/wire/gen/types.ts';
import { Bench } from '../../control/testing/bench.ts';
import { planRun } from './spec.ts';

const COMPOSE = { [DATA_LABEL]: SHARED };
const ROUTED = { ...COMPOSE, 'com.skein.route.0': 'shop.test:80' };

type Writer = readonly [
  labels: Record<string, string>,
  volumes: readonly string[],
  replicas?: bigint,
];

const NODE = Node.create({ id: 'a', description: { engine: { labels: { [RUN_LABEL]: 'true' } } } });

/** Whether a run of the first service writes beside the tasks. */
async function writes(...writers: readonly Writer[]): Promise<boolean> {
  const bench = new Bench();
  await bench.write((tx) => {
    tx.nodes.create(NODE);
    for (const [at, [labels, volumes, replicas = 1n]] of writers.entries()) {
      const mounts = volumes.map((source) => ({
        type: MountType.VOLUME,
        source,
        target: `/${source}`,
      }));
      const task = { runtime: { case: 'container', value: { mounts } } } as const;
      const mode = { case: 'replicated', value: { replicas } } as const;
      tx.services.create(
        Service.create({
          id: `s${at}`,
          spec: { annotations: { name: `s${at}`, labels }, mode, task },
        }),
      );
    }
  });
  const request = CreateRunRequest.create({ serviceId: 's0' });
  const { spec } = bench.context.store.view((view) => planRun(view, request, 'id'));
  return SHARES_VOLUMES_LABEL in spec.annotations.labels;
}

test('[RUN2] a run writes to shared files without a flag, and to nothing else that is in use', async () => {
  assert.ok(await writes([ROUTED, ['up']], [COMPOSE, ['up']]));
  assert.ok(await writes([COMPOSE, ['up']], [ROUTED, ['up']]));
  assert.ok(await writes([COMPOSE, ['up'], 2n]));
  assert.ok(!(await writes([ROUTED, ['sqlite']])));
  assert.ok(!(await writes([COMPOSE, ['db']], [COMPOSE, ['db']])));
  assert.ok(!(await writes([ROUTED, ['up', 'sqlite']], [COMPOSE, ['up']])));
  assert.ok(!(await writes([{}, ['up']], [ROUTED, ['up']])));
});

test('[RUN2] [BIND30] a run of a service that is not deployed shares its files as the service will', async () => {
  const bench = new Bench();
  await bench.write((tx) => tx.nodes.create(NODE));
  const labels = { ...COMPOSE, [FILES_LABEL]: 'true' };
  const request = CreateRunRequest.create({
    spec: {
      annotations: { name: 'web', labels },
      task: { runtime: { case: 'container', value: {} } },
    },
  });
  const { spec } = bench.context.store.view((view) => planRun(view, request, 'id'));
  assert.partialDeepStrictEqual(spec.annotations.labels, labels);
});
