/** The operations that hit only the daemon or only the traffic process of a host. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { NodeStatusState } from '../../../src/shared/wire/gen/types.ts';
import { until } from '../../support/until.ts';
import { type Fault, LASTING_FAULTS, TRAFFIC_FAULTS } from './faults.ts';
import type { Host } from './lab/host.ts';
import { VOLUME } from './observations.ts';
import type { Operation, Scene } from './step.ts';

const WAIT_MS = 150_000;
/** For replacements to start, or for a returning daemon to send its tables. */
const SETTLE_MS = 10_000;
const { DOWN, READY } = NodeStatusState;

async function awaitState({ cluster }: Scene, host: Host, state: NodeStatusState): Promise<void> {
  await until(`${host.name} is ${state === DOWN ? 'down' : 'ready'}`, WAIT_MS, async () => {
    await sleep(1000);
    return (await cluster.node(host, cluster.others(host)[0]))?.status.state === state;
  });
}

/** The fault lasts until the leader has replaced the host's tasks. Downloads through every host span it. */
const withoutDaemon = (fault: Fault): Operation => ({
  changes: [],
  weight: 0,
  faults: [],
  async run(scene) {
    const { step, cluster, host } = scene;
    const downloads = await cluster.clients.openDownloads();
    let returnMs = Infinity;
    try {
      await step.inject(fault, host, async () => {
        await step.expect('the node is reported as down', () => awaitState(scene, host, DOWN));
        await sleep(SETTLE_MS);
        returnMs = Date.now();
      });
      await awaitState(scene, host, READY);
      await sleep(SETTLE_MS / 2);
    } finally {
      for (const { what, replica, close } of downloads) {
        const atMs = close();
        // The returning daemon stops the replicas that were replaced.
        const isReplaced = step.before.containers.some(
          (each) => each.id === replica && each.host === host.name,
        );
        if (atMs !== undefined && !(isReplaced && atMs > returnMs))
          cluster.seen.cuts.push({ atMs, what });
      }
    }
  },
});

/** The step converges only if the daemon replaces the process. */
const withoutProxy = (fault: Fault): Operation => ({
  changes: [],
  weight: 0,
  faults: [],
  run: ({ step, host }) => step.inject(fault, host, () => Promise.resolve()),
});

/** The old database keeps running, and its host's proxy keeps taking orders. The check `one writer` judges them. */
const besideOldDatabase = (fault: Fault, command: 'failover' | 'restore'): Operation => ({
  changes: ['database'],
  weight: 0,
  faults: [],
  async run(scene) {
    const { step, cluster } = scene;
    const old = step.before.database;
    const [manager] = cluster.others(old);
    if (cluster.isLeased)
      await step.command(manager, 'volume', 'update', '--failover=manual', VOLUME);
    const backup: { time: string } | undefined =
      command === 'restore'
        ? JSON.parse(await step.command(manager, 'backup', 'create', '--format=json', VOLUME))
        : undefined;
    await cluster.awaitStandbyCopy();
    const replace = async (): Promise<void> => {
      await awaitState(scene, old, DOWN);
      const words = backup ? ['backup', 'restore', '--lost'] : ['volume', 'failover', VOLUME];
      const result = await step.attempt(manager, [...words, '--yes']);
      step.statesLoss(
        Date.parse(backup?.time ?? /after (\S+Z) /.exec(result.stderr)?.[1] ?? ''),
        result,
      );
      step.require(result, false);
      for (const entry of ['port', 'route'] as const) {
        await until(`the ${entry} of ${old.name} takes orders`, WAIT_MS, () =>
          sleep(500).then(() => cluster.clients.order(old, entry)),
        );
      }
      await sleep(SETTLE_MS);
      assert.equal((await cluster.containers('shop_db')).length, 2, 'both databases run');
    };
    await step.inject(fault, old, () => step.expect('the old host uses the new database', replace));
    if (cluster.isLeased)
      step.afterwards(() => step.command(manager, 'volume', 'update', '--failover=auto', VOLUME));
  },
});

export const TRAFFIC_OPERATIONS = {
  'traffic-kill-daemon': withoutDaemon(LASTING_FAULTS.kill),
  'traffic-freeze-daemon': withoutDaemon(LASTING_FAULTS.freeze),
  'traffic-kill-proxy': withoutProxy(TRAFFIC_FAULTS.kill),
  'traffic-freeze-proxy': withoutProxy(TRAFFIC_FAULTS.freeze),
  'traffic-failover': besideOldDatabase(LASTING_FAULTS.freeze, 'failover'),
  'traffic-restore': besideOldDatabase(LASTING_FAULTS.kill, 'restore'),
} as const satisfies Record<string, Operation>;
