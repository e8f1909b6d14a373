/**
 * Measures durable raft commits on three managers, from one client to many. bench/log.ts measures a
 * single manager.
 *
 * The managers are real raft members, with a log on disk and gRPC over loopback with mutual TLS.
 * The leader and its clients run in this process, and each follower in its own. Before a figure is
 * reported, every member must have all acknowledged writes. Each round also measures the disk's raw
 * synced write for comparison.
 */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Bench, Session } from './kit/bench.ts';
import { catchUp } from './raft/catch-up.ts';
import { Clients } from './raft/clients.ts';
import { onDisk, RawFile } from './raft/disk.ts';
import { startGroup } from './raft/group.ts';
import { playLoads, reportLoad, type Load, type LoadFigure } from './raft/load.ts';

const MANAGERS = 3;
const IN_FLIGHT = [1, 64, 1024] as const;

const FOLLOWER: LoadFigure = {
  metric: 'follower',
  unit: 'writes per leader’s',
  better: 'less',
  of: ({ savesOfFollower }) => savesOfFollower,
};

async function run(session: Session): Promise<void> {
  const directory = await mkdtemp(join(onDisk(), 'skein-bench-raft-'));
  await using parts = new AsyncDisposableStack();
  parts.defer(() => rm(directory, { recursive: true }));
  using file = new RawFile(directory);
  const group = parts.use(await startGroup(join(directory, 'group'), MANAGERS));
  const clients = new Clients(group.leader.store);
  const loads = IN_FLIGHT.map((inFlight): Load => ({ clients, inFlight, saves: group.saves }));
  const results = await playLoads(session, loads, file);
  for (const held of await group.contents()) assert.deepEqual(held, clients.acknowledged);
  for (const load of loads) {
    const name = `${MANAGERS} managers`;
    reportLoad(session, { name, load, results: results.get(load) ?? [], more: [FOLLOWER] });
  }
  await catchUp(session, directory);
}

export const bench: Bench = {
  about: 'durable commits through raft: 3 managers, 1 to 1,024 clients; one that catches up',
  run,
};
