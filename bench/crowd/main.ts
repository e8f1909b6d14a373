/**
 * The entry point of a child process with simulated workers. It executes its parent's commands
 * (`messages.ts`).
 */
import { fetchRoot, joinApproach, requestCertificate } from '../../src/main/cluster/ca/join.ts';
import { REAL_TURNS } from '../../src/main/base/kit/turns.ts';
import { Pace } from '../../src/main/orchestration/dispatcher/pace.ts';
import { silentLog } from '../../src/main/log.ts';
import { NodeSpecAvailability } from '../../src/shared/wire/gen/specs.ts';
import type { Credentials } from '../../src/main/cluster/rpc/listener.ts';
import type { FromCrowd, Membership, ToCrowd } from './messages.ts';
import { Tally } from './tally.ts';
import { CrowdWorker } from './worker.ts';

// Thousands of sessions fail while a manager is down, and their stack traces would only cost CPU.
Error.stackTraceLimit = 0;

/** How many workers join concurrently. More would only queue for the manager's TLS handshakes. */
const JOINS_AT_ONCE = 10;
/**
 * How often the counters are sent to the parent: when timing tasks, and when timing reconnections.
 */
const COUNTS_PERIOD_MS = { tasks: 10, returns: 100 } as const;

const notify = (message: FromCrowd): void => void process.send?.(message);
const failed = (error: unknown): void =>
  notify({
    t: 'failed',
    text: error instanceof Error ? (error.stack ?? error.message) : String(error),
  });

/**
 * Returns a function that gives a worker its credentials: issued by the cluster for a join token,
 * or the fixed ones.
 */
async function identities(
  address: string,
  membership: Membership,
): Promise<() => Promise<Credentials>> {
  if (membership.by === 'credentials') return async () => membership.credentials;
  const { token } = membership;
  const { signal } = new AbortController();
  const log = silentLog;
  const { certificatePem: rootPem } = await fetchRoot({ address, token, log, signal });
  const approach = joinApproach(address, rootPem);
  const { ACTIVE: availability } = NodeSpecAvailability;
  const options = { approach, token, availability, log, signal };
  return async () => ({ ...(await requestCertificate(options)), rootPem });
}

const tally = new Tally();
/**
 * Spreads the workers' session attempts over event-loop iterations, a few in each (`worker.ts`).
 */
const pace = new Pace(0, REAL_TURNS);
const workers: CrowdWorker[] = [];
let reporting: NodeJS.Timeout | undefined;

function reportCounts(periodMs: number): void {
  clearInterval(reporting);
  reporting = setInterval(() => {
    const counts = tally.news();
    if (counts !== undefined) notify({ t: 'counts', counts });
  }, periodMs);
}

async function join(order: Extract<ToCrowd, { t: 'join' }>): Promise<void> {
  const { address, followers, membership, like, report, returns } = order;
  const timesTasks = returns === false || followers.length > 0;
  reportCounts(timesTasks ? COUNTS_PERIOD_MS.tasks : COUNTS_PERIOD_MS.returns);
  const nextIdentity = await identities(address, membership);
  const numbers = Array.from({ length: order.count }, (_, i) => order.first + i).values();
  const joinNext = async (): Promise<void> => {
    for (const number of numbers) {
      const credentials = await nextIdentity();
      const own = { managers: [address, ...followers], credentials, number, like, report, returns };
      workers.push(await CrowdWorker.start({ ...own, tally, pace, onError: failed }));
    }
  };
  await Promise.all(Array.from({ length: JOINS_AT_ONCE }, joinNext));
  notify({ t: 'joined' });
}

/** Makes `count` running tasks exit with an error, spread evenly over the workers. */
function fail(count: number, serviceId: string | undefined): void {
  let left = count;
  for (const [i, worker] of workers.entries()) {
    left -= worker.fail(Math.ceil(left / (workers.length - i)), serviceId);
  }
}

async function obey(order: ToCrowd): Promise<void> {
  switch (order.t) {
    case 'join':
      return join(order);
    case 'reset':
      tally.reset();
      for (const worker of workers) worker.traffic = { bytes: {}, lastAtMs: 0 };
      return notify({ t: 'done' });
    case 'beats':
      return notify({ t: 'beats', ms: tally.beatsMs });
    case 'traffic':
      return notify({ t: 'traffic', workers: workers.map(({ traffic }) => traffic) });
    case 'holdings':
      return notify({
        t: 'holdings',
        workers: await Promise.all(workers.map((w) => w.holdings())),
      });
    case 'lose':
      for (const worker of workers.splice(0, order.count)) worker.stop();
      return notify({ t: 'done' });
    case 'fail':
      fail(order.count, order.serviceId);
      return notify({ t: 'done' });
    case 'leave':
      for (const worker of workers.splice(0)) worker.stop();
      if (process.connected) process.disconnect?.();
  }
}

process.on('message', (order: ToCrowd) => void obey(order).catch(failed));
process.on('disconnect', () => {
  clearInterval(reporting);
  for (const worker of workers.splice(0)) worker.stop();
});
