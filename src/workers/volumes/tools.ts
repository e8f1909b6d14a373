/** What the volumes thread offers to the code that makes and restores backups. */
import type { BackupHooks, BackupStep } from '../../shared/wire/gen/backups.ts';
import type { VolumeBytes } from '../../shared/wire/gen/volume_jobs.ts';

/** One record's data on this node. */
export type VolumeRef = {
  readonly name: string;
  readonly recordId: string;
  readonly epoch: number;
};

export type CaptureRequest = {
  readonly purpose: 'copy' | 'backup';
  /** A user has asked for it, so it does not wait for the backoff of earlier failures. */
  readonly isRequested?: boolean;
  /** They are captured in one pause. */
  readonly volumes: readonly (VolumeRef & { readonly filePath?: string })[];
  /** A directory for copies of the single files that the volumes stand for. Without it, none is copied. */
  readonly scratch?: string;
  /** Commands for the running container of the first volume; empty for none. Skipped if no container runs. */
  readonly before: readonly string[];
  readonly after: readonly string[];
  /** Only a container of this service runs them. */
  readonly hookService?: string;
  /** Of further volumes. */
  readonly otherHooks?: readonly BackupHooks[];
  /** Waits at a step for the other nodes of a restore point, for a limited time. */
  readonly reach?:
    | ((step: BackupStep, signal: AbortSignal, maxMs?: number) => Promise<void>)
    | undefined;
  readonly onHookSkipped?: (volume: string) => void;
  /** False: the directories are the volumes themselves, and `after` runs when the capture is disposed of. */
  readonly pause: boolean;
  /** Undefined for the default. */
  readonly maxPauseMs: number | undefined;
};

/** Until it is disposed of, its directories do not change, and other backups of its volumes wait. Copies wait only for a copy. */
export type Capture = AsyncDisposable & {
  /** For each volume, the directory that contains `_data`. It is the same for each backup with a pause. */
  readonly directories: readonly string[];
  /** The capture has everything that was written before this time. */
  readonly atMs: number;
  /** Aborts when the disk needs the directories' space. The capture must then be disposed of. */
  readonly lost: AbortSignal;
};

/** With an empty `service`, any task's container will do, preferably a writer's. */
export type HookPlace = { readonly volume: string; readonly service: string };

export type VolumeLog = (level: 'info' | 'warn', text: string, fields?: object) => void;

export type VolumeTools = {
  /** @throws if a volume is not the record's data, a hook fails, the pause is too long or the disk is full */
  capture(request: CaptureRequest, signal: AbortSignal): Promise<Capture>;
  /** Runs a command in the volume's running container. False if there is none. @throws if the command fails */
  exec(place: HookPlace, command: readonly string[], signal: AbortSignal): Promise<boolean>;
  /** Where this process sees a path of the host. A companion runs in a container. */
  hostPath(path: string): string;
  /** Tells the leader how much of a volume a backup has stored. Undefined ends that. */
  showProgress?(recordId: string, progress: VolumeBytes | undefined): void;
  /** A private directory in the node's state directory. */
  readonly directory: string;
  readonly log: VolumeLog;
};

/** `bytes` of `totalBytes` are done; the total is 0 while it is unknown. */
export type OnProgress = (bytes: number, totalBytes: number) => void;
