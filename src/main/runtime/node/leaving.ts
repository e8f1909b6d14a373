/** What a node does that leaves its cluster for good. */
import { appendFile, readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { generationFileIn, writtenFilesIn } from '../../../shared/host/docker/written-files.ts';
import { Code, hasCode } from '../../../shared/rpc/errors.ts';
import type { ServiceClient } from '../../../shared/rpc/service.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import type { Log } from '../../log.ts';
import { Channel } from '../../cluster/rpc/client.ts';

const STEP_DOWN = {
  callMs: 5000,
  /** For the request, and again for the demotion. Each may need a new leader. */
  timeoutMs: 20_000,
  pollMs: 50,
} as const;

/** The first is what makes a node one of its cluster: without it the rest is of no use. */
const KEPT = ['certificates', 'raft', 'images/sha256', 'state.json'] as const;

/** Takes away all that makes this state directory a node of its cluster. Returns the written files, which stay. */
export async function forgetCluster(stateDir: string): Promise<readonly string[]> {
  for (const name of KEPT) await rm(join(stateDir, name), { recursive: true, force: true });
  const worker = join(stateDir, 'worker');
  const root = join(worker, 'files');
  const written = writtenFilesIn(root);
  if (written.length === 0) {
    await rm(worker, { recursive: true, force: true });
    return [];
  }
  await emptyExcept(worker, [root]);
  await emptyExcept(root, [generationFileIn(root), ...written.map((path) => dirname(path))]);
  await appendFile(generationFileIn(root), 'left\n', { mode: 0o600, flush: true });
  return written;
}

async function emptyExcept(directory: string, kept: readonly string[]): Promise<void> {
  for (const name of await readdir(directory)) {
    const path = join(directory, name);
    if (!kept.includes(path)) await rm(path, { recursive: true, force: true });
  }
}

export type StepDown = {
  /** The manager's own control socket. */
  readonly socket: string;
  readonly nodeId: string;
  readonly isWorker: () => boolean;
  readonly log: Log;
};

/** Demotes this manager. Never rejects: if the others need it for their quorum, or do not answer, it leaves anyway. */
export async function stepDown({ socket, nodeId, isWorker, log }: StepDown): Promise<void> {
  try {
    using channel = new Channel({ to: 'socket', path: socket });
    await requestDemotion(channel.service('Control'), nodeId);
    const endMs = performance.now() + STEP_DOWN.timeoutMs;
    while (!isWorker()) {
      if (performance.now() >= endMs) throw new Error('the demotion did not complete in time');
      await sleep(STEP_DOWN.pollMs);
    }
  } catch (error) {
    if (!isWorker()) log.warn({ error }, 'cannot demote this manager; leaving the cluster anyway');
  }
}

/** Retries after a conflicting write or an election: a voter that leaves can cost the others their quorum. */
export async function requestDemotion(
  control: Pick<ServiceClient<'Control'>, 'GetNode' | 'UpdateNode'>,
  nodeId: string,
): Promise<void> {
  const call = { timeoutMs: STEP_DOWN.callMs };
  const endMs = performance.now() + STEP_DOWN.timeoutMs;
  for (;;) {
    try {
      const { node } = await control.GetNode({ nodeId }, call);
      const spec = { ...node?.spec, desiredRole: NodeRole.WORKER };
      await control.UpdateNode({ nodeId, nodeVersion: node?.meta.version, spec }, call);
      return;
    } catch (error) {
      if (hasCode(error, Code.FAILED_PRECONDITION) || performance.now() >= endMs) throw error;
    }
    await sleep(STEP_DOWN.pollMs);
  }
}
