/** Compares what a manager receives from a simulated worker and from a real one, while each starts a service. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import { DockerEngine, whyNoEngine } from '../../test/support/dockerd.ts';
import { LabNetwork } from '../../test/support/lab-network.ts';
import { longTest } from '../../test/support/long.ts';
import { Undo } from '../../test/support/undo.ts';
import { until } from '../../test/support/until.ts';
import { sum } from '../kit/stats.ts';
import type { Work } from '../support/probe-messages.ts';
import { SkeinManager } from '../support/skein-manager.ts';
import type { ServiceShape } from '../support/specs.ts';
import { scratch } from '../tasks/sides.ts';
import { joinWorkers } from '../workers/cluster.ts';
import { Crowd } from './crowd.ts';

const WAIT_MS = 120_000;
const PORT = 2377;

async function workFor(manager: SkeinManager, service: ServiceShape): Promise<Work> {
  const wanted = (await manager.counts()).running + service.replicas;
  await manager.reset('now');
  await manager.create(service);
  await until('all tasks run', WAIT_MS, async () => (await manager.counts()).running === wanted);
  return (await manager.read()).work;
}

const statusesOf = ({ statuses }: Work): number => sum(statuses.values());
const textOf = (work: Work): string =>
  `${work.statusCalls} calls with ${JSON.stringify(Object.fromEntries(work.statuses))}`;

/** The counts depend on timing, so they only have to agree within a factor of two and a few calls. */
function assertAlike(real: Work, simulated: Work): string {
  const text = `real: ${textOf(real)}; simulated: ${textOf(simulated)}`;
  for (const countOf of [statusesOf, (work: Work) => work.statusCalls]) {
    const counts = [countOf(real), countOf(simulated)];
    assert(Math.max(...counts) <= 2 * Math.min(...counts) + 3, text);
  }
  return text;
}

/** A manager behind a proxy that delays all that it sends by `lag.ms`. */
async function laggingManager(lab: LabNetwork, lag: { readonly ms: number }, undo: Undo) {
  const { address: host, prefix } = lab.namespace();
  const proxy = createServer({ noDelay: true }, (worker) => {
    const manager = worker.pipe(connect({ host, port: PORT, noDelay: true }));
    manager.on('data', (bytes: Buffer) => {
      if (lag.ms === 0) worker.write(bytes);
      else setTimeout(() => worker.write(bytes), lag.ms);
    });
    const cut = (): void => void [worker.destroy(), manager.destroy()];
    for (const socket of [worker, manager]) socket.on('error', cut).on('close', cut);
    undo.add('cut the connection', cut);
  });
  await once(proxy.listen(0, lab.address), 'listening');
  undo.add('close the proxy', () => proxy.close());
  const bound = proxy.address();
  assert(typeof bound === 'object' && bound !== null);
  const flags = [`--advertise-remote-api=${lab.address}:${bound.port}`];
  return SkeinManager.start({ directory: scratch(undo), host, port: PORT, prefix, flags, undo });
}

longTest('a simulated Skein worker reports statuses like a real one', async (t) => {
  using undo = new Undo();
  const start = () =>
    SkeinManager.start({ directory: scratch(undo), host: '127.0.0.1', port: 0, undo });
  const [ofReal, ofCrowd] = [await start(), await start()];
  await joinWorkers(ofReal, { workers: 1, threads: 1 }, undo);
  const { address, membership } = ofCrowd;
  await using _ = await Crowd.join({
    address,
    membership,
    workers: 1,
    like: 'skein',
    report: 'batched',
  });
  for (const isSlow of [true, false]) {
    const service = { name: isSlow ? 'slow' : 'instant', replicas: 100, isSlow };
    const [real, simulated] = [await workFor(ofReal, service), await workFor(ofCrowd, service)];
    t.diagnostic(assertAlike(real, simulated));
  }
});

const skip = whyNoEngine() ?? false;

longTest('a simulated Docker Engine reports statuses like a real one', { skip }, async (t) => {
  using undo = new Undo();
  const [lab, lag] = [new LabNetwork(undo), { ms: 0 }];
  const [ofReal, ofCrowd] = [
    await laggingManager(lab, lag, undo),
    await laggingManager(lab, lag, undo),
  ];
  const { prefix } = lab.namespace();
  const flags = ['--bip=172.31.255.1/24'];
  const engine = await DockerEngine.start({ directory: scratch(undo), undo, prefix, flags });
  assert(ofReal.membership.by === 'token');
  await engine.docker('swarm', 'join', `--token=${ofReal.membership.token}`, ofReal.address);
  const { address, membership } = ofCrowd;
  await using _ = await Crowd.join({ address, membership, workers: 1, report: 'engine' });
  for (const ms of [0, 300]) {
    lag.ms = ms;
    const service = { name: `lag${ms}`, replicas: 8, isSlow: true };
    const [real, simulated] = [await workFor(ofReal, service), await workFor(ofCrowd, service)];
    t.diagnostic(assertAlike(real, simulated));
    for (const work of [real, simulated]) {
      assert.equal(statusesOf(work), work.statusCalls, 'one status in each call');
      const accepted = work.statuses.get(TaskState.ACCEPTED) ?? 0;
      if (ms > 0) assert(accepted < service.replicas, 'a newer state replaces an unsent one');
    }
  }
});
