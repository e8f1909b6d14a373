/** The leader's part in the backup of one node. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import {
  AdvanceBackupRequest,
  AdvanceBackupResponse,
  BackupStep,
  NodeBackupRequest,
  NodeBackupResponse,
  type NodeBackupResponseResult,
  type NodeBackupVolume,
} from '../../../shared/wire/gen/backups.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { answer } from '../backup/index.ts';
import type { VolumeTools } from '../tools.ts';

export const LEADER_TAG = 'from-the-leader';

/** Starts the backup, lets it pass its barrier until it has captured the volume, and then lets it store. */
export async function leadBackup(
  tools: VolumeTools,
  volume: Init<NodeBackupVolume>,
  outer: AbortSignal,
): Promise<NodeBackupResponseResult> {
  const barrierId = randomUUID();
  const ended = new AbortController();
  const signal = AbortSignal.any([outer, ended.signal]);
  const advance = async (step: BackupStep, tags: string[] = []): Promise<void> => {
    const request = AdvanceBackupRequest.encode({ barrierId, step, tags });
    let isReached = false;
    while (!isReached)
      ({ isReached } = AdvanceBackupResponse.decode(
        await answer(tools, 'Advance', request, signal),
      ));
  };
  const request = NodeBackupRequest.create({ volumes: [volume], barrierId, pauseId: barrierId });
  const [response] = await Promise.all([
    answer(tools, 'Backup', NodeBackupRequest.encode(request), signal),
    advance(BackupStep.CAPTURED).then(() => advance(BackupStep.STORING, [LEADER_TAG])),
  ]).finally(() => ended.abort());
  return NodeBackupResponse.decode(response).results[0] ?? assert.fail();
}
