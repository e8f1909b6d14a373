/** A deploy over services that Docker stored. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withDefaults } from '../../../model/services/service-defaults.ts';
import { ServiceSpec } from '../../../wire/gen/specs.ts';
import { withCluster } from '../../../../main/cli/connection.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import { deployStack } from '../testing/deploy.ts';
import { differencesOf } from './differences.ts';
import { readCompose, withFiles } from '../../../stack/testing/compose.ts';

const file = (health = '', deploy = '{}'): string => `
services:
  web:
    image: library/nginx
    cap_add: [SYS_TIME, NET_ADMIN]
    extra_hosts: { z: 10.0.0.1, a: 10.0.0.2 }
    ports: ["81:80/udp", "81:80"]
    healthcheck: { test: [CMD, "true"], interval: 2s${health} }
    volumes: [{ type: tmpfs, target: /t, tmpfs: { size: 1000000 } }]
    deploy: ${deploy}
`;

/** As Docker 28 stores it, after a client has also written the defaults back. */
function asDocker28(spec: ServiceSpec): ServiceSpec {
  const { task } = withDefaults(spec);
  const container = containerOf({ ...spec, task });
  const value = {
    ...container,
    image: 'nginx:latest',
    capabilityAdd: container.capabilityAdd.toSorted(),
    hosts: container.hosts.toReversed(),
    healthcheck: { ...container.healthcheck, startInterval: {} },
    mounts: container.mounts.map((mount) => ({
      ...mount,
      tmpfsOptions: { ...mount.tmpfsOptions, options: 'null' },
    })),
  };
  const resources = { limits: {}, reservations: {} };
  return ServiceSpec.create({
    ...spec,
    endpoint: { ...spec.endpoint, ports: spec.endpoint?.ports.toReversed() ?? [] },
    task: { ...task, resources, runtime: { case: 'container', value } },
  });
}

test('[TKO6] a deploy keeps the form in which Docker stored a task, until the task really changes', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    const { control } = cluster;
    const deploy = async (text: string) => {
      const { changes } = await deployStack(cluster, readCompose([text], withFiles({})));
      const [service = assert.fail()] = (await control.ListServices({})).services;
      return { service, action: changes.find(({ kind }) => kind === 'service')?.action };
    };
    const { id: serviceId, meta, spec } = (await deploy(file())).service;
    const stored = asDocker28(spec);
    await control.UpdateService({ serviceId, serviceVersion: meta.version, spec: stored });

    assert.equal((await deploy(file())).action, 'unchanged');
    const scaled = await deploy(file('', '{ replicas: 2 }'));
    assert.deepEqual([scaled.action, scaled.service.spec.task], ['updated', stored.task]);
    const placed = (await deploy(file('', '{ placement: { constraints: [node.role==worker] } }')))
      .service.spec;
    assert.deepEqual(placed.task.placement?.constraints, ['node.role==worker']);
    assert.deepEqual(containerOf(placed), containerOf(stored));
    const changed = (await deploy(file(', start_interval: 1s'))).service.spec;
    assert.equal(containerOf(changed).healthcheck?.startInterval?.seconds, 1);
  });
});

test('a plan names a list whose order alone has changed', () => {
  const [spec = assert.fail()] = readCompose([file()], withFiles({})).services;
  const reordered = withContainer(spec, { hosts: containerOf(spec).hosts.toReversed() });
  assert.deepEqual(differencesOf(spec, reordered), ['hosts: order changed']);
});

test('[SVC102] a deploy adds and removes a restart delay that equals the default of Swarm', async () => {
  await using socket = await openControlSocket();
  await withCluster(socket.path, async (cluster) => {
    for (const seconds of [undefined, 5, undefined]) {
      const delay = seconds === undefined ? '' : `, delay: ${seconds}s`;
      const text = file('', `{ restart_policy: { condition: any${delay} } }`);
      await deployStack(cluster, readCompose([text], withFiles({})));
      const [service = assert.fail()] = (await cluster.control.ListServices({})).services;
      assert.equal(service.spec.task.restart?.delay?.seconds, seconds);
    }
  });
});
