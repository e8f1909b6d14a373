import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apply } from '../../shared/client/deploy/apply/apply.ts';
import { planDeploy } from '../../shared/client/deploy/plan/plan.ts';
import { removeStack } from '../../shared/client/deploy/remove.ts';
import { RUN_LABEL } from '../../shared/model/services/runs.ts';
import { containerOf } from '../../shared/spec/edit.ts';
import { readCompose, withFiles } from '../../shared/stack/testing/compose.ts';
import { Node } from '../../shared/wire/gen/objects.ts';
import { CreateRunRequest } from '../../shared/wire/gen/runs.ts';
import { withCluster } from '../cli/connection.ts';
import { openControlSocket } from '../cli/testing/control-socket.ts';
import { planRun } from '../orchestration/leader/runs/spec.ts';

const stackOf = (content: string, exec = true) => {
  const web = {
    image: 'a',
    hostname: 'web',
    ports: ['8080:80'],
    configs: ['site'],
    labels: ['traefik.enable=true'],
    'x-skein': { routes: ['shop.test:80'], exec },
  };
  return readCompose(
    [JSON.stringify({ services: { web }, configs: { site: { content } } })],
    withFiles({}),
  );
};

test("[RUN1] [RUN6] a run gets none of its service's traffic, outlives deploys, and goes with its stack", async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    const deploy = async (...args: Parameters<typeof stackOf>) =>
      apply(cluster, await planDeploy(cluster, stackOf(...args), { prune: true }));
    const request = CreateRunRequest.create({
      serviceId: (await deploy('1')).services[0]?.id ?? '',
    });
    const plan = () => socket.store.view((view) => planRun(view, request, 'a'));
    assert.throws(plan, /needs a Skein node of this version with the Docker executor/);
    const description = { engine: { labels: { [RUN_LABEL]: 'true' } } };
    await socket.store.update((tx) => tx.nodes.create(Node.create({ id: 'able', description })));

    const { spec } = plan();
    const { hostname, labels, healthcheck, configs } = containerOf(spec);
    assert.deepEqual(
      [
        hostname,
        healthcheck?.test,
        spec.endpoint?.ports,
        spec.task.networks.map(({ aliases }) => aliases),
      ],
      ['', ['NONE'], [], [[]]],
    );
    assert.doesNotMatch(JSON.stringify([labels, spec.annotations]), /traefik|route/);
    const { id: serviceId, meta } =
      (await control.CreateService({ spec })).service ?? assert.fail();
    await assert.rejects(
      control.UpdateService({ serviceId, serviceVersion: meta.version, spec }),
      /cannot be changed/,
    );

    for (const content of ['2', '3', '4']) await deploy(content, false);
    await control.GetService({ serviceId });
    await control.GetConfig({ configId: configs[0]?.configId ?? '' });
    assert.throws(plan, /x-skein.exec/);
    const withSpec = () =>
      socket.store.view((view) =>
        planRun(view, { ...request, spec: stackOf('1').services[0] }, 'a'),
      );
    assert.throws(withSpec, /x-skein.exec/);
    await removeStack(cluster, stackOf('1').owner.value);
    assert.deepEqual((await control.ListServices({})).services, []);
  });
});
