/** The dependencies of the Docker executor's controllers. */
import type { RunningContainer } from '../../../../shared/lanes/telemetry.ts';
import type { MountFacts } from '../../../../shared/model/data/node-data.ts';
import type { ExecutorLog } from '../../../../shared/host/tasks/output.ts';
import type { AskForSocket } from '../executor.ts';
import type { TaskFiles } from '../task-files.ts';
import type { EngineClient } from '../../../../shared/host/docker/client.ts';
import type { EngineEvents } from './events.ts';
import type { EngineImages } from '../../../../shared/host/docker/images.ts';
import type { Fences } from './volumes/fences.ts';
import type { KeptFiles } from './kept-files.ts';
import type { LogLimit } from './log-limit.ts';
import type { EngineNetworks } from './networks/networks.ts';
import type { WritableLayers } from './writable-layers.ts';

/** What all containers of one engine share. */
export type DockerParts = {
  readonly docker: EngineClient;
  /** Pings the engine on a new connection. */
  readonly ping: () => Promise<unknown>;
  readonly events: EngineEvents;
  readonly images: EngineImages;
  readonly layers: WritableLayers;
  readonly logLimit: LogLimit;
  readonly networks: EngineNetworks;
  readonly fences: Fences | undefined;
  readonly files: TaskFiles;
  /** Without it, sent files are read-only. */
  readonly keptFiles: KeptFiles | undefined;
  readonly rebootedTaskIds: ReadonlySet<string> | undefined;
  readonly askForSocket: AskForSocket | undefined;
  /** Called when a task's container is first seen running, which is before it is healthy. */
  readonly onRunning: ((taskId: string, container: RunningContainer) => void) | undefined;
  /** Called once a task's container has started, if it has anonymous volumes or writable bind mounts, and again when it has changed a kept file. */
  readonly onMounts: ((taskId: string, facts: MountFacts) => void) | undefined;
  /** The cluster has removed or refused the node. */
  readonly isRemoved?: boolean | undefined;
  readonly log: ExecutorLog;
};
