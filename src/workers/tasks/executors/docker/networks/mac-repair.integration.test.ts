import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { taskName } from '../../../../../shared/model/names.ts';
import { Task } from '../../../../../shared/wire/gen/objects.ts';
import { NO_NAMES } from '../../../names.ts';
import { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import {
  bridgeSettings,
  networkingConfig,
} from '../../../../../shared/host/docker/network-settings.ts';
import { EngineNetworks } from './networks.ts';
import { IMAGE, OwnEngine, whyNoEngine } from '../testing/own-engine.ts';

const TASK = Task.create({
  id: 'task1',
  serviceAnnotations: { name: 'app' },
  networks: [1, 2].map((n) => ({
    network: { id: `net${n}`, ipam: { configs: [{ subnet: `10.0.${n}.0/24` }] } },
    addresses: [`10.0.${n}.5/24`],
  })),
});
/** Below 1.44, further networks are attached by the connect call, as older workers always did. */
const api = 43;

const skip = (await whyNoEngine()) ?? false;

test(
  '[DOC22] an adopted container gets its MAC addresses without a restart',
  { skip },
  async () => {
    await using engine = await OwnEngine.start();
    const { docker } = engine;
    const warnings: string[] = [];
    const log = {
      info: () => undefined,
      warn: (_: object, text: string) => void warnings.push(text),
    };
    const networks = new EngineNetworks({ docker, log, names: NO_NAMES });
    for (const attachment of TASK.networks)
      await docker.createNetwork(bridgeSettings(attachment, false));
    const container = await docker.createContainer({
      name: taskName(TASK),
      Image: IMAGE,
      Cmd: ['sleep', '600'],
      StopSignal: 'SIGKILL',
      HostConfig: { NetworkMode: 'skein-net1' },
      ...networkingConfig(TASK, api),
    });
    await networks.connect(TASK, new Map(), { containerId: container.id, api }, new Cancellation());
    await container.start();
    const { State, NetworkSettings } = await container.inspect();
    const identity = { hostname: '', containerId: container.id };
    await networks.show(TASK, identity, new Cancellation());
    await networks.show(TASK, identity, new Cancellation());
    const links = execFileSync('nsenter', [
      `--net=${NetworkSettings.SandboxKey}`,
      'ip',
      '-o',
      'link',
    ]);
    assert.match(String(links), /02:42:0a:00:01:05/);
    assert.match(String(links), /02:42:0a:00:02:05/);
    assert.equal((await container.inspect()).State.Pid, State.Pid);
    assert.deepEqual(warnings, []);
  },
);
