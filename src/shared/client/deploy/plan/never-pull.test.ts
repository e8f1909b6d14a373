import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { preferringLocal, pullPolicyOf } from '../../../model/images/pull-policy.ts';
import { LABELS } from '../../../model/labels/table.ts';
import { FACTS } from '../../../model/nodes/facts.ts';
import { Node } from '../../../wire/gen/objects.ts';
import type { Cluster } from '../../cluster.ts';
import { deployFile, storedSpec } from '../testing/compose-project.ts';

const plugins = [{ type: FACTS.runtime, name: 'docker' }];
const ENGINES = {
  current: { plugins, labels: { [LABELS.obeysNeverPull.key]: 'true' } },
  older: { plugins },
  stock: {},
};

async function inCluster(run: (cluster: Cluster) => Promise<void>, engines = {}): Promise<void> {
  const nodes = Object.entries<object>(engines).map(([hostname, engine]) =>
    Node.create({ id: hostname, description: { hostname, engine } }),
  );
  await using socket = await openControlSocket({ nodes });
  await withCluster(socket.path, run);
}

const policyOf = async (cluster: Cluster, key: string) =>
  pullPolicyOf((await storedSpec(cluster, key)).annotations.labels);

test('[REG15] a plan warns of the nodes that would pull in spite of pull_policy: never', () =>
  inCluster(async (cluster) => {
    for (const [hostname, policy, warning] of [
      ['current', 'never', /^$/],
      ['older', 'missing', /means "missing" until you upgrade older/],
      ['stock', 'never', /no effect on Docker Engine nodes \(stock\)/],
    ] as const) {
      const deploy = { placement: { constraints: [`node.hostname==${hostname}`] } };
      const services = { web: { image: 'a', pull_policy: 'never', deploy } };
      const { warnings = [] } = await deployFile(cluster, { services });
      assert.match(warnings.filter((text) => text.includes('pull_policy')).join('\n'), warning);
      assert.equal(await policyOf(cluster, 'web'), policy);
    }
  }, ENGINES));

const fileWith = (policy: string, image = 'a') => {
  const web = { image, pull_policy: policy };
  return { services: { web, job: { ...web, deploy: { mode: 'replicated-job' } } } };
};

test('[REG16] pull_policy: never, stored as missing, replaces no task and runs no job', () =>
  inCluster(async (cluster) => {
    await deployFile(cluster, fileWith('missing'));
    const { task } = await storedSpec(cluster, 'web');
    const { steps } = await deployFile(cluster, fileWith('never'));
    assert.deepEqual(
      steps.map(({ name }) => name),
      ['s_web'],
    );
    const web = await storedSpec(cluster, 'web');
    assert.deepEqual(web.task, task);
    assert.equal(pullPolicyOf(preferringLocal(web.annotations).labels), 'never');
    await deployFile(cluster, fileWith('never', 'b'));
    assert.equal(await policyOf(cluster, 'job'), 'never');
  }));
