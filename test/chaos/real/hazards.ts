/** The operations in which an application itself fails: it crashes, breaks, or leaks memory. */
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.ts';
import { namesOutOfMemory } from './checks/tasks.ts';
import { PATHS } from './observations.ts';
import { remaining } from './remaining.ts';
import type { Operation } from './step.ts';
import { healthCheckOf } from './traits.ts';

/** What a busy machine may add to the time that Skein needs to notice a failure. */
const NOTICE_MS = 45_000;

/** Each worker is larger than any process of the shop, and smaller than Skein. Only three fit. */
const WORKER_MIB = 120;
const HEADROOM_BYTES = 3.5 * WORKER_MIB * 2 ** 20;

/** Like PHP or Celery, it has no memory limit, and its main process outlives its workers. */
const leakingStack = (host: string): string => `
services:
  workers:
    image: local/base
    pull_policy: never
    command: [sh, -c, 'sleep 8; for n in $$(seq 7); do dd if=/dev/zero bs=${WORKER_MIB}M count=1 | sleep 9999 & sleep 1; done; exec sleep 9999']
    stop_grace_period: 0s
    volumes: ['\${RUNTIME}/usr:/usr:ro']
    deploy: { placement: { constraints: [node.hostname==${host}] } }
`;

export const HAZARDS = {
  'crash-database': {
    changes: [],
    weight: 0,
    async run({ step, cluster }) {
      const host = step.before.database;
      const { State } = await host.inspect('shop_db');
      step.disturb([host], { keeps: PATHS }).endMs = Date.now();
      await host.shell(`kill -KILL ${State.Pid}`);
      await until('the database has exited', NOTICE_MS, async () =>
        (await cluster.containers('shop_db')).every(
          ({ id }) => !step.before.containers.some((old) => old.id === id),
        ),
      );
    },
  },
  /** The database's health check fails from now on, until its container is replaced. */
  'break-database': {
    changes: [],
    weight: 0,
    async run({ step, cluster }) {
      const host = step.before.database;
      const { Id, State } = await host.inspect('shop_db');
      const { intervalMs, retries } = healthCheckOf(cluster.options.traits);
      const startMs = Date.now();
      step.disturb([host], { keeps: PATHS, failsChecks: true }).endMs = startMs;
      const marker = `/proc/${State.Pid}/root/dev/shm/broken`;
      await host.shell(`touch ${marker}`);
      const wrong = await remaining(
        async () => (await host.containers()).map(({ id }) => id).filter((id) => Id.startsWith(id)),
        retries * intervalMs + NOTICE_MS,
      );
      await cluster.problemLists();
      const isReplaced = wrong.length === 0;
      cluster.seen.breakages.push({ startMs, endMs: Date.now(), service: 'shop_db', isReplaced });
      if (!isReplaced) await host.shell(`rm -f ${marker}`);
    },
  },
  'leak-memory': {
    changes: [],
    weight: 0,
    alerts: ['out-of-memory'],
    async run({ step, cluster, host, peer }) {
      const stack = cluster.uniqueName('leak');
      const service = `${stack}_workers`;
      const file = cluster.write('leak.yaml', leakingStack(host.name));
      const startMs = Date.now();
      const before = host.memory.kills();
      const kills = () => {
        const { skein, tasks } = host.memory.kills();
        return { skeinKills: skein - before.skein, taskKills: tasks - before.tasks };
      };
      step.disturb([host], { keeps: PATHS });
      host.memory.limit(HEADROOM_BYTES);
      try {
        await step.command(
          peer,
          'stack',
          'deploy',
          '-d',
          '--resolve-image=never',
          '-c',
          file,
          stack,
        );
        await until('the host runs out of memory', 2 * NOTICE_MS, () =>
          Object.values(kills()).some((count) => count > 0),
        );
        // The remaining workers start.
        await sleep(5000);
        await remaining(async () => {
          const lists = await cluster.problemLists();
          return lists.some((list) => namesOutOfMemory(list, service)) ? [] : ['not listed'];
        }, NOTICE_MS);
        const leak = { startMs, endMs: Date.now(), service, ...kills() };
        cluster.seen.leaks.push(leak);
        step.measure(
          `the kernel killed ${leak.taskKills} processes of tasks, and ${leak.skeinKills} of Skein`,
        );
      } finally {
        host.memory.removeLimit();
      }
      await step.insist(peer, ['stack', 'rm', stack]);
    },
  },
} as const satisfies Record<string, Operation>;
