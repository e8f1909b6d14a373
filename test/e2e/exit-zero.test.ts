/** Without `restart`, a script runs once, and a server that exits with 0 on SIGTERM comes back. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { NodeStatusState, TaskState } from '../../src/shared/wire/gen/types.ts';
import { whyNoEngine } from '../support/dockerd.ts';
import { Lab } from '../support/lab.ts';
import { RUNS_LONG } from '../support/long.ts';
import { until } from '../support/until.ts';

const WAIT_MS = 180_000;

const composeFile = (nodeId: string, exitCode: number): string => `
x-common: &common
  image: busybox:latest
  deploy: { placement: { constraints: [node.id == ${nodeId}] } }
services:
  seed: { <<: *common, command: "true" }
  server:
    <<: *common
    command: [sh, -c, "trap 'exit ${exitCode}' TERM; sleep 1000 & wait"]
    depends_on: [seed]
`;

describe('exit code 0 without "restart"', { skip: whyNoEngine() ?? false }, () => {
  let lab: Lab;

  before(async () => {
    lab = new Lab();
    await lab.startManager();
  });
  after(() => lab[Symbol.dispose]());

  async function tasksOf(service: string) {
    const { tasks } = await lab.swarm.control.ListTasks({});
    return tasks.filter(({ serviceAnnotations }) => serviceAnnotations.name === service);
  }

  async function containerOf(service: string): Promise<string | undefined> {
    const running = (await tasksOf(service)).find(
      ({ status, desiredState }) =>
        status.state === TaskState.RUNNING && desiredState === TaskState.RUNNING,
    );
    return running?.status.runtimeStatus?.value.containerId;
  }

  /** @param stops each gets the server's container, and ends it from outside */
  async function outlasts(
    stack: string,
    nodeId: string,
    stops: readonly ((container: string) => Promise<unknown>)[],
    exitCode = 0,
  ): Promise<void> {
    const path = join(lab.folder('files'), `${stack}.yaml`);
    await writeFile(path, composeFile(nodeId, exitCode));
    const deployed = await lab.skein('stack', 'deploy', '--timeout=3m', '-c', path, stack);
    assert.equal(deployed.code, 0, deployed.stderr);
    for (const [at, stop] of stops.entries()) {
      const old = (await containerOf(`${stack}_server`)) ?? assert.fail('no server runs');
      await stop(old);
      await until(`the server is back after stop ${at}`, WAIT_MS, async () => {
        return ((await containerOf(`${stack}_server`)) ?? old) !== old;
      });
    }
    const seeds = await tasksOf(`${stack}_seed`);
    assert.deepEqual(
      seeds.map(({ status }) => status.state),
      [TaskState.COMPLETE],
    );
  }

  test("[MNG11] [MNG200] on Skein's worker, a script runs once and a server that was stopped from outside returns", async () => {
    const { engine } = await lab.startEngine('worker-engine');
    const address = `--engine-addr=unix://${engine.socketPath}`;
    const worker = await lab.startWorker('worker', '--executor=docker', address);
    const { id } = await lab.swarm.readyNode('worker', WAIT_MS);
    const stops = [
      (container: string) => engine.docker('stop', container),
      async (container: string) => {
        await worker.stop();
        await engine.docker('stop', container);
        worker.start();
      },
      () => engine.restart(),
    ];
    await outlasts('own', id, stops);
    if (RUNS_LONG) await outlasts('own-error', id, stops, 143);
  });

  test('[MNG12] [MNG200] on a Docker Engine, a script runs once and a server returns after the engine restarts', async () => {
    const { engine } = await lab.startEngine('engine');
    const { worker } = (await lab.swarm.cluster()).rootCa.joinTokens;
    await engine.docker('swarm', 'join', '--token', worker, lab.address);
    const nodeId = await engine.docker('info', '--format={{.Swarm.NodeID}}');
    await lab.swarm.nodeIs(nodeId, NodeStatusState.READY, WAIT_MS);
    await outlasts('stock', nodeId, [() => engine.restart()]);
    if (RUNS_LONG) await outlasts('stock-error', nodeId, [() => engine.restart()], 143);
  });
});
