/**
 * The CPU time of one scrape of the services' series, with 10,000 tasks in few or many services: on the main
 * thread, which counts and encodes, and on the HTTP thread, which writes the text.
 *
 *     npm run bench -- metrics
 */
import { addServices } from '../src/main/status/metrics/cluster-series.ts';
import { Samples } from '../src/main/status/metrics/families.ts';
import { open } from '../src/main/cluster/store/testing/store-kit.ts';
import { GetMetricsResponse } from '../src/shared/wire/gen/metrics.ts';
import { Service, Task } from '../src/shared/wire/gen/objects.ts';
import { TaskState } from '../src/shared/wire/gen/types.ts';
import { textOf } from '../src/workers/http/metrics/series.ts';
import type { Bench, Session } from './kit/bench.ts';

const NODES = 100;

async function cpuMs(work: () => Promise<unknown>): Promise<number> {
  const before = process.threadCpuUsage();
  await work();
  const { user, system } = process.threadCpuUsage(before);
  return (user + system) / 1000;
}

async function measure(
  session: Session,
  services: number,
  replicas: number,
  scrapes: number,
): Promise<void> {
  const { store } = open();
  const mode = { case: 'replicated', value: { replicas: BigInt(replicas) } } as const;
  const running = { desiredState: TaskState.RUNNING, status: { state: TaskState.RUNNING } };
  for (let at = 0; at < services; at += 1) {
    const id = `service${at}`;
    await store.update((tx) =>
      tx.services.create(Service.create({ id, spec: { annotations: { name: id }, mode } })),
    );
    const slots = Array.from({ length: replicas }, (_, index) => index + 1);
    await store.batch(slots, (tx, slot) => {
      const task = {
        id: `${id}task${slot}`,
        serviceId: id,
        slot,
        nodeId: `node${(at + slot) % NODES}`,
      };
      tx.tasks.create(Task.create({ ...task, ...running }));
    });
  }
  const times = { main: [] as number[], http: [] as number[] };
  let bytes: Uint8Array = new Uint8Array();
  const collect = async (): Promise<void> => {
    const samples = new Samples();
    await addServices(samples, store, '');
    bytes = GetMetricsResponse.encode({ families: samples.families() });
  };
  for (let scrape = 0; scrape < scrapes; scrape += 1) {
    times.main.push(await cpuMs(collect));
    times.http.push(await cpuMs(() => textOf(GetMetricsResponse.decode(bytes).families)));
  }
  for (const [thread, values] of Object.entries(times)) {
    const scenario = `${services} services of ${replicas} tasks, ${thread} thread`;
    session.record({ side: 'skein', scenario, metric: 'cpu', unit: 'ms', better: 'less' }, values);
  }
}

async function run(session: Session): Promise<void> {
  const { tasks, scrapes } = session.pick({
    tiny: { tasks: 200, scrapes: 2 },
    short: { tasks: 10_000, scrapes: 20 },
    full: { tasks: 10_000, scrapes: 200 },
  });
  for (const replicas of [tasks / 10, 10])
    await measure(session, tasks / replicas, replicas, scrapes);
}

export const bench: Bench = { about: "CPU time of a scrape of the services' metrics", run };
