/** A Skein manager joins a swarm of one Docker manager, which is then demoted with Docker's own commands. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { Managers } from '../support/managers.ts';
import { Swarm } from '../support/swarm.ts';
import { Undo } from '../support/undo.ts';

const SERVICES = {
  one: ['--replicas=2', '--network=back'],
  two: ['--secret=key'],
  three: ['--mode=global'],
} as const;

/** A worker that had lost its assignments would have stopped their containers within this time. */
const OBSERVE_MS = 10_000;

/** One line for each running container, which changes if the container is restarted. */
async function containersOf(engine: DockerEngine): Promise<readonly string[]> {
  const ids = await engine.docker('ps', '--quiet', '--filter=label=com.docker.swarm.service.name');
  if (ids === '') return [];
  const format = '--format={{.Id}} {{.State.StartedAt}} {{.RestartCount}}';
  return (await engine.docker('inspect', format, ...ids.split('\n'))).split('\n').toSorted();
}

const skip = whyNoEngine() ?? false;
test('a swarm that is taken over by hand keeps its objects and containers', { skip }, async () => {
  using undo = new Undo();
  const directory = mkdtempSync(join(tmpdir(), 'skein-by-hand-'));
  undo.add(`remove ${directory}`, () => rmSync(directory, { recursive: true, force: true }));
  const network = new LabNetwork(undo);
  const { address, prefix } = network.namespace();
  const engine = await DockerEngine.start({ directory, undo, prefix });
  await engine.docker('swarm', 'init', `--advertise-addr=${address}`, `--listen-addr=${address}`);
  const nodeId = await engine.docker('info', '--format={{.Swarm.NodeID}}');
  const token = await engine.docker('swarm', 'join-token', '--quiet', 'manager');
  const managers = new Managers(undo, {
    network,
    cluster: { address: `${address}:2377`, token },
    flags: [`--engine-addr=unix://${directory}/none.sock`],
  });
  const running = (count: number): Promise<readonly string[]> =>
    managers.until(`${count} containers run`, async () => {
      const containers = await containersOf(engine);
      return containers.length === count && containers;
    });

  using swarm = new Swarm(join(directory, 'exec', 'swarm', 'control.sock'));
  await engine.docker('network', 'create', '--driver=overlay', 'back');
  await swarm.control.CreateSecret({
    spec: { annotations: { name: 'key' }, data: Buffer.from('sesame') },
  });
  for (const [name, flags] of Object.entries(SERVICES)) {
    const create = ['service', 'create', '--detach', '--no-resolve-image', `--name=${name}`];
    await engine.docker(...create, '--stop-grace-period=1s', ...flags, 'busybox', 'sleep', '9999');
  }
  const before = await running(4);

  const manager = await managers.add();
  const succeeds = async (...words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await manager.skein(words);
    assert.equal(code, 0, stderr);
    return stdout;
  };
  await managers.until('the engine lists Skein as a manager', async () => {
    const nodes = await engine.docker('node', 'ls', '--format={{.Hostname}} {{.ManagerStatus}}');
    return nodes.split('\n').includes(`${manager.name} Reachable`);
  });
  // With two managers a write needs both, so this one succeeds only if Skein has the whole log.
  await engine.docker('service', 'update', '--detach', '--label-add=seen=both', 'two');

  await engine.docker('node', 'demote', nodeId);
  await managers.leader();
  await managers.until('the engine is a worker', async () => {
    const format = '--format={{.Swarm.LocalNodeState}} {{.Swarm.ControlAvailable}}';
    return (await engine.docker('info', format)) === 'active false';
  });
  await sleep(OBSERVE_MS);
  assert.deepEqual(await containersOf(engine), before);
  await succeeds('service', 'inspect', ...Object.keys(SERVICES));
  await succeeds('network', 'inspect', 'back');
  await succeeds('secret', 'inspect', 'key');

  await succeeds('service', 'scale', 'one=3');
  const kept = (await running(5)).filter((container) => before.includes(container));
  assert.deepEqual(kept, before);
});
