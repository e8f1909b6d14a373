/** The library as a program uses it, against a manager process with simulated tasks. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  apply,
  connect,
  diagnoseServices,
  findService,
  followRollout,
  planDeploy,
  readStack,
  removeStack,
  type RolloutEvent,
  stackServices,
} from '../../src/main/api.ts';
import { Cluster } from '../support/cluster.ts';
import { Undo } from '../support/undo.ts';

const TIMEOUT_MS = 90_000;

const COMPOSE = `
services:
  web: { image: web, ports: ["\${WEB}"], deploy: &quick { update_config: { monitor: 100ms } } }
  proxy: { image: proxy, ports: ["\${PROXY}"], deploy: *quick }
  train: { image: train, profiles: [gpu], deploy: { placement: { constraints: [node.labels.gpu == yes] } } }
`;

test('a program deploys a stack, follows it, reads a diagnosis and exchanges two ports', async () => {
  using undo = new Undo();
  const { socketPath } = await Cluster.start({ undo, executor: 'simulated' });
  using cluster = connect(socketPath);
  const deploy = async (variables: Record<string, string>, profiles: string[] = []) => {
    const desired = readStack({
      name: 'shop',
      files: { 'compose.yaml': COMPOSE },
      variables,
      profiles,
    });
    const { services } = await apply(cluster, await planDeploy(cluster, desired, { prune: true }));
    return services;
  };
  const published = async (name: string): Promise<number | undefined> =>
    (await findService(cluster.control, name)).endpoint?.ports[0]?.publishedPort;

  const follow = async (variables: Record<string, string>): Promise<readonly string[]> =>
    endings(
      await Array.fromAsync(
        followRollout(cluster, await deploy(variables), { timeoutMs: TIMEOUT_MS }),
      ),
    );

  const services = await deploy({ WEB: '18471:80', PROXY: '18472:80' }, ['gpu']);
  const seen = new Set<string>();
  // A node could still get the label, so the rollout would wait for it.
  for await (const event of followRollout(cluster, services, { timeoutMs: TIMEOUT_MS })) {
    const state = event.type === 'progress' ? event.progress.diagnosis?.code : event.type;
    if (state === 'converged' || state === 'constraint-unmet')
      seen.add(`${event.service.name} ${state}`);
    if (seen.size === services.length) break;
  }
  assert.deepEqual([...seen].toSorted(), [
    'shop_proxy converged',
    'shop_train constraint-unmet',
    'shop_web converged',
  ]);
  const diagnoses = await diagnoseServices(cluster, await stackServices(cluster.control, 'shop'));
  const unmet = diagnoses.find(({ code }) => code === 'constraint-unmet') ?? assert.fail();
  assert.equal(unmet.object.name, 'shop_train.1');
  assert.match(unmet.message, /node\.labels\.gpu/);

  const exchanged = await follow({ WEB: '18472:80', PROXY: '18471:80' });
  assert.deepEqual(exchanged, ['shop_proxy converged', 'shop_web converged']);
  assert.deepEqual([await published('shop_web'), await published('shop_proxy')], [18_472, 18_471]);

  await follow({ WEB: '80', PROXY: '18472:80' });
  assert.equal(await published('shop_proxy'), 18_472);
  assert.ok(((await published('shop_web')) ?? 0) >= 30_000);

  await removeStack(cluster, 'shop');
  await assert.rejects(stackServices(cluster.control, 'shop'), { code: 'not-found' });
});

const endings = (events: readonly RolloutEvent[]): readonly string[] =>
  events
    .filter(({ type }) => type === 'converged' || type === 'failed')
    .map(({ service, type }) => `${service.name} ${type}`)
    .toSorted();
