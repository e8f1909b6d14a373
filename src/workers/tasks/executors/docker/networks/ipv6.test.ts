import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MockEngine } from '../../../../../../test/support/mock-engine.ts';
import { addressesIn } from '../../../../../shared/model/networks/named-places.ts';
import { Task } from '../../../../../shared/wire/gen/objects.ts';
import { NO_NAMES } from '../../../names.ts';
import { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { engineClient } from '../../../../../shared/host/docker/client.ts';
import { bridgeSettings } from '../../../../../shared/host/docker/network-settings.ts';
import { EngineNetworks } from './networks.ts';

const taskOn = (subnets: readonly string[], ipv6Enabled: boolean): Task =>
  Task.create({
    networks: [
      {
        network: {
          id: 'n',
          spec: { annotations: { name: 'back' }, ipv6Enabled },
          ipam: { configs: subnets.map((subnet) => ({ subnet })) },
        },
        addresses: ['10.66.0.5/24', 'fd00:66::5/64'],
      },
    ],
  });

test('an IPv6 subnet reaches the bridge and DNS only if the network enables IPv6', () => {
  for (const [isEnabled, count] of [
    [false, 1],
    [true, 2],
  ] as const) {
    const task = taskOn(['10.66.0.0/24', 'fd00:66::/64'], isEnabled);
    const [attachment] = task.networks;
    assert.ok(attachment);
    assert.equal(bridgeSettings(attachment, true).IPAM?.Config?.length, count);
    assert.deepEqual(addressesIn(attachment), ['10.66.0.5', 'fd00:66::5'].slice(0, count));
  }
});

test('a task on a stored IPv6-only network is rejected with the reason', async () => {
  await using engine = await MockEngine.start(
    (_, response) => void response.writeHead(404).end('{}'),
  );
  const docker = engineClient({ socketPath: engine.socketPath });
  const log = { info: () => undefined, warn: () => undefined };
  const networks = new EngineNetworks({ docker, log, names: NO_NAMES });
  await assert.rejects(
    networks.ensure(taskOn(['fd00:66::/64'], false), new Cancellation()),
    /cannot create network back: IPv6-only networks are not supported \(fd00:66::\/64\)/,
  );
});
