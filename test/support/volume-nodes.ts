/** Nodes for tests: each has a volumes thread's parts, a mesh port and a fake engine. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { until } from './until.ts';
import { readIdentity } from '../../src/main/cluster/ca/security-context.ts';
import { testCluster } from '../../src/main/cluster/ca/testing/identities.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';
import {
  JobVolume,
  ReportVolumeJobsRequest,
  type TransferKind,
  type VolumeJob,
  VolumeJobList,
  type VolumeJobStatus,
  VolumeJobStatusState,
} from '../../src/shared/wire/gen/volume_jobs.ts';
import { PeerServer, type ShownIdentity } from '../../src/shared/host/peers/peer-server.ts';
import { hostLimits, PortLimits } from '../../src/shared/host/peers/port-limits.ts';
import { Traffic } from '../../src/shared/host/peers/traffic.ts';
import { durationOf } from '../../src/shared/model/time.ts';
import { VolumeHost } from '../../src/workers/volumes/host.ts';
import { type Disk, FakeEngine } from '../../src/workers/volumes/testing/fake-engine.ts';

export { heldCopies } from '../../src/main/workloads/volumes/worker/held-copies.ts';

export const WAIT_MS = 120_000;
const cluster = await testCluster();

export async function identityOf(nodeId: string): Promise<ShownIdentity> {
  const member = await cluster.member(nodeId, Role.WORKER);
  const { organization: clusterId, credentials } = readIdentity(member, Date.now());
  const { certificatePem: cert, keyPem: key, rootPem: ca } = credentials;
  return { clusterId, cert, key, ca };
}

export async function startNode(t: TestContext, nodeId: string, disk?: Disk) {
  const engine = await FakeEngine.start(disk);
  const identity = await identityOf(nodeId);
  const { directory, socket: engineSocket } = engine;
  const transferSocket = join(directory, 'volumes.sock');
  const data = { engineSocket, directory, transferSocket, markersDir: directory, hostRoot: '/' };
  let statuses: readonly VolumeJobStatus[] = [];
  const open = (): VolumeHost => {
    const opened = new VolumeHost(
      data,
      (sent) => {
        if (sent.t === 'statuses') statuses = ReportVolumeJobsRequest.decode(sent.message).jobs;
        return true;
      },
      engine,
    );
    opened.handle({ t: 'identity', nodeId, ...identity });
    return opened;
  };
  let host = open();
  const server = new PeerServer({
    identity,
    isRevoked: () => false,
    requests: { serve: () => false },
    reach: async () => undefined,
    host: { limits: new PortLimits(hostLimits(), () => undefined), traffic: new Traffic() },
    transferSocket,
  });
  const address = `127.0.0.1:${await server.listen('127.0.0.1', 0)}`;
  t.after(async () => {
    server.close();
    await host.close();
    engine[Symbol.dispose]();
  });
  const list = (...jobs: VolumeJob[]): void =>
    host.handle({
      t: 'jobs',
      message: VolumeJobList.encode({ jobs, measure: [], leaseVersions: [] }),
    });
  const end = (id: string): Promise<VolumeJobStatus> =>
    until(`job ${id} ends on ${nodeId}`, WAIT_MS, () =>
      statuses.find((each) => each.id === id && each.state !== VolumeJobStatusState.RUNNING),
    );
  return {
    engine,
    peer: { nodeId, hostname: nodeId, address },
    list,
    end,
    run: (job: VolumeJob) => (list(job), end(job.id)),
    restart: async () => {
      await host.close();
      [host, statuses] = [open(), []];
    },
  };
}

type TestNode = Awaited<ReturnType<typeof startNode>>;

let lastId = 0;
export const jobOf = (work: VolumeJob['work'], volume: Partial<JobVolume> = {}): VolumeJob => ({
  id: `job${(lastId += 1)}`,
  operationId: '',
  volumes: [
    JobVolume.create({ recordId: 'rec', name: 'data', epoch: 1, directory: 'x', ...volume }),
  ],
  work,
});

export function jobsOf(
  from: TestNode,
  to: TestNode,
  kind: TransferKind,
  volume?: Partial<JobVolume>,
) {
  // Tests write and hash files during the pause, which can exceed the default on a busy machine.
  const maxPause = durationOf(WAIT_MS);
  const send = jobOf({ case: 'send', value: { kind, to: to.peer, maxPause } }, volume);
  const receive: VolumeJob = {
    ...send,
    work: { case: 'receive', value: { kind, from: from.peer } },
  };
  return { send, receive };
}

export async function transfer(...args: Parameters<typeof jobsOf>) {
  const [from, to] = args;
  const { send, receive } = jobsOf(...args);
  to.list(receive);
  const sent = await from.run(send);
  assert.equal(sent.error, '');
  return { sent, received: await to.end(send.id), receive };
}

export async function twoNodes(t: TestContext, disk?: Disk) {
  const [a, b] = await Promise.all([startNode(t, 'a'), startNode(t, 'b', disk)]);
  const { path } = await a.engine.create('data', { stack: 'shop' });
  return { a, b, path, copy: b.engine.pathOf('data.skein-x') };
}

/** Later passes take the files for unchanged once they are older than the clock's tolerance. */
export const settle = (): Promise<unknown> =>
  new Promise((resolve) => void setTimeout(resolve, 1200));
