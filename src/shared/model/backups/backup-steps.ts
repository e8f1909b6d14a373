/** The steps at which the nodes of a restore point wait for each other (BAK31). */
import { BackupStep } from '../../wire/gen/backups.ts';

/** How long a node waits at a step, and the leader for the slowest node. The more it holds up, the shorter. */
export const STEP_WAIT_MS: Readonly<Record<BackupStep, number>> = {
  [BackupStep.COPIED]: 3_600_000,
  [BackupStep.HOOKED]: 3_600_000,
  [BackupStep.READY]: 300_000,
  [BackupStep.ARMED]: 30_000,
  [BackupStep.PAUSED]: 5000,
  [BackupStep.CAPTURED]: 3 * 3_600_000,
  [BackupStep.STORING]: 0,
};

/** A node answers `Advance` within this time, so that the leader can distinguish a slow node from a silent one. */
export const STEP_POLL_MS = 5000;
