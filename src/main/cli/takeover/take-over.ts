/** The way there: Skein's managers join those of Docker, and then the engines are workers. */
import { setTimeout as sleep } from 'node:timers/promises';
import { formerManagers, withFormerManagers } from '../../../shared/model/nodes/engine-managers.ts';
import { withHandingBack } from '../../../shared/model/nodes/local-manager.ts';
import type { StatusResponse } from '../../../shared/wire/gen/operations.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import type { Wait } from '../../../shared/client/nodes/roles.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { NoManagerError, withCluster } from '../connection.ts';
import { lagging } from './core/in-step.ts';
import { type Journey, nameOf } from './journey.ts';
import { planHandover } from './socket-handover.ts';

const POLL_MS = 500;
const CALL = { timeoutMs: 5000 } as const;

export type Joining = {
  readonly socketPath: string;
  /** The swarm that is to be joined; undefined where the engine cannot tell. */
  readonly clusterId: string | undefined;
  /** How many managers of Skein's there have to be. */
  readonly wanted: number;
  readonly wait: Wait;
  readonly report: (line: string) => void;
  /** Called once, when there are not enough yet. */
  readonly explain: () => void;
};

type Joined = {
  /** What to call them, by their address. */
  readonly names: ReadonlyMap<string, string>;
  readonly isOurs: boolean;
};

/**
 * Waits until so many managers of Skein's are there, one of them at the socket, and have the whole log.
 *
 * @throws CommandError when the one at the socket belongs to another cluster, or it takes too long
 */
export async function untilJoined(options: Joining): Promise<void> {
  const { wanted, wait, report } = options;
  const beganMs = performance.now();
  const reported = new Set<string>();
  for (let isExplained = false; ;) {
    const { names, isOurs } = await joined(options);
    for (const [address, name] of names) {
      if (!reported.has(address))
        report(`${name} has joined as a manager and caught up with the raft log`);
      reported.add(address);
    }
    if (isOurs && names.size >= wanted) return;
    if (!isExplained) options.explain();
    isExplained = true;
    if (wait.timeoutMs > 0 && performance.now() - beganMs > wait.timeoutMs) {
      const text = `${names.size} of ${wanted} Skein managers have joined`;
      throw new CommandError(`timed out: ${text}`, ExitCode.TIMEOUT);
    }
    await sleep(POLL_MS, undefined, { signal: wait.signal });
  }
}

/** Skein's managers that have the whole log, as the one at the socket knows them. */
async function joined({ socketPath, clusterId }: Joining): Promise<Joined> {
  const none = { names: new Map<string, string>(), isOurs: false };
  try {
    return await withCluster(socketPath, async ({ control, operations }) => {
      const own = (await operations.Status({}, CALL)).manager;
      if (own.raftId === 0n) return none;
      if (clusterId !== undefined && own.clusterId !== clusterId) {
        throw new CommandError(
          `the manager at ${socketPath} belongs to another cluster (${own.clusterId}), not to ` +
            `swarm ${clusterId}; use --socket to select a manager that joins this swarm`,
        );
      }
      await control.ListClusters({}, CALL); // answered only from a log that is whole
      return { names: inStep(await operations.Status({ withPeers: true }, CALL)), isOurs: true };
    });
  } catch (error) {
    if (error instanceof NoManagerError || error instanceof RpcError) return none;
    throw error;
  }
}

function inStep(status: StatusResponse): ReadonlyMap<string, string> {
  const { manager, peers } = status;
  const behind = new Set(lagging(status));
  const ours = peers
    .filter((peer) => peer.manager !== undefined && !behind.has(peer))
    .map(({ hostname, member: { addr } }) => ({ hostname, addr }));
  return new Map([manager, ...ours].map(({ hostname, addr }) => [addr, hostname || addr]));
}

/** Makes workers of the engines, one after the other; what is done already is passed over. */
export async function demoteEngines(journey: Journey, force: boolean): Promise<void> {
  const engines = await journey.managers('engine');
  const ids = engines.map(({ id }) => id);
  if (ids.length === 0) return;
  // A Docker leader ignores the label, and would evict the tasks of each engine that is demoted.
  await journey.untilSkeinLeads();
  await planHandover(journey, force);
  for (const id of ids) await journey.markFormerManager(id, true);
  await journey.changeSpec((spec) =>
    withFormerManagers(withHandingBack(spec, false), [
      ...new Set([...formerManagers(spec), ...ids]),
    ]),
  );
  for (const engine of engines) {
    await journey.untilSkeinLeads();
    await journey.give(engine, NodeRole.WORKER);
    journey.report(`${nameOf(engine)} is now a worker; its tasks keep running`);
  }
}
