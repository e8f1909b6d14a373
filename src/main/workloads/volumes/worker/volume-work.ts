/** A node's side of `VolumeJobs`, on workers and in companions: receives jobs, and reports them and its abilities. */
import { constants, openSync } from 'node:fs';
import { join } from 'node:path';
import type { ThreadCredentials } from '../../../../shared/lanes/common.ts';
import type { StopReason } from '../../../../shared/model/nodes/node-status.ts';
import type { ServiceClient } from '../../../../shared/rpc/service.ts';
import type {
  ReportVolumeJobsRequest,
  VolumeAbilities,
} from '../../../../shared/wire/gen/volume_jobs.ts';
import { type EngineStorage, engineStorage } from '../../../base/kit/engine-info.ts';
import { SOCKET_PATH_BYTES_MAX } from '../../../base/kit/socket-path.ts';
import { follow, report } from '../../../cluster/link/feed.ts';
import type { Log } from '../../../log.ts';
import type { Channel } from '../../../cluster/rpc/client.ts';
import type { Implementation } from '../../../cluster/rpc/service.ts';
import { abilitiesOf } from './abilities.ts';
import { heldCopies } from './held-copies.ts';
import { makeLastCopies } from './last-copies.ts';
import { nodeBackups } from './node-backups.ts';
import { NodePool } from './node-pool.ts';
import { VolumeSizes } from './sizes.ts';
import { VolumeThread } from './volume-thread.ts';
import type { LeaseRequest } from '../../../../shared/model/data/volume-failover.ts';

const ABILITIES_EVERY_MS = 20_000;
/** A smaller change of the free space is not reported by itself. */
const FREE_SHARE = 0.02;
const SOCKET = 'volumes.sock';

/** Where the mesh port relays transfers to. The directory must exist. */
export function transferSocketIn(directory: string): string {
  const path = join(directory, SOCKET);
  if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return path;
  // The descriptor stays open for as long as the process runs.
  return `/proc/self/fd/${openSync(directory, constants.O_DIRECTORY)}/${SOCKET}`;
}

export type VolumeWorkOptions = {
  readonly engineSocket: string;
  /** The thread's files are `volume-work` in it. */
  readonly directory: string;
  readonly transferSocket: string;
  /** Undefined in a companion. */
  readonly markersDir: string | undefined;
  readonly hostRoot: string;
  readonly identity: () => ThreadCredentials;
  readonly imageEndpoint: () => Promise<string>;
  /** 0 if the node has no mesh port. */
  readonly meshPort: () => Promise<number>;
  /** Undefined in a companion. */
  readonly leases?: {
    readonly grant: (caller: string, request: LeaseRequest) => Promise<boolean>;
    readonly onVersions: (versions: readonly string[]) => Promise<void>;
  };
  /** The session is reopened when this changes. Undefined in a companion. */
  readonly hasDiskFailed?: () => boolean;
  readonly log: Log;
};

export class VolumeWork {
  readonly thread: VolumeThread;
  /** What managers can call over the link. */
  readonly services: readonly Implementation[];
  readonly #options: VolumeWorkOptions;
  readonly #sizes = new VolumeSizes(() => this.#onChange());
  /** Undefined in a companion. */
  readonly #pool: NodePool | undefined;
  #onChange: () => void = () => undefined;
  /** That of the last session, if it has named this node as the home of a volume. */
  #leader: ServiceClient<'VolumeJobs'> | undefined;

  constructor(options: VolumeWorkOptions) {
    const { engineSocket, transferSocket, markersDir, hostRoot, identity, log } = options;
    const directory = join(options.directory, 'volume-work');
    const pulledDir = join(options.directory, 'pulled-images');
    this.#options = options;
    this.thread = new VolumeThread({
      data: { engineSocket, directory, transferSocket, markersDir, hostRoot, pulledDir },
      identity,
      imageEndpoint: options.imageEndpoint,
      grant: options.leases?.grant.bind(options.leases),
      onStatuses: () => this.#onChange(),
      log,
    });
    if (markersDir !== undefined)
      this.#pool = new NodePool({ engineSocket, onChange: () => this.#onChange(), log });
    void this.#pool?.start();
    const backups = nodeBackups((...call) => this.thread.request(...call));
    this.services = this.#pool === undefined ? [backups] : [backups, this.#pool.service];
  }

  /** Runs until the signal aborts, and never rejects. Jobs continue afterwards. */
  async follow(channel: Channel, signal: AbortSignal): Promise<void> {
    const leader = channel.service('VolumeJobs');
    const { engineSocket, hasDiskFailed, log } = this.#options;
    // Nothing is copied from a failed disk, and no job may take what it cannot read for absent.
    const isIdle = hasDiskFailed?.() === true;
    if (isIdle) this.thread.setJobs([]);
    const outcome = await follow({ signal, log }, 'get volume jobs', async (stream) => {
      let hasJobs = false;
      let storage: EngineStorage | undefined;
      report<ReportVolumeJobsRequest>(stream, 'volume jobs', {
        watch: (changed) => (this.#onChange = changed),
        read: async (sent) => {
          // The statuses must be those of the jobs that this leader has sent.
          if (!hasJobs) return undefined;
          storage ??= await engineStorage(engineSocket, stream.signal);
          const abilities = await this.#abilities(storage, sent?.abilities);
          if (abilities.problem === '') void this.#sizes.refresh(storage.root ?? '', stream.signal);
          const { statuses: jobs, captures } = this.thread;
          const copies = abilities.problem === '' ? await heldCopies(storage.root ?? '') : [];
          return { abilities, jobs, captures, copies, sizes: this.#sizes.measured };
        },
        send: leader.ReportJobs,
      });
      using _ = setInterval(() => this.#onChange(), ABILITIES_EVERY_MS);
      for await (const list of leader.WatchJobs({}, { signal })) {
        this.#leader = list.measure.length > 0 ? leader : undefined;
        if (!isIdle) {
          this.thread.setJobs(list.jobs);
          this.#sizes.want(list.measure);
          hasJobs = true;
          this.#onChange();
        }
        await this.#options.leases?.onVersions(list.leaseVersions);
      }
    });
    if (outcome === 'unsupported') this.thread.setJobs([]);
  }

  /** Call while the node is still connected. Never rejects. */
  async beforeStop(reason: StopReason): Promise<void> {
    if (this.#leader !== undefined) await makeLastCopies(this.#leader, reason, this.#options.log);
  }

  async #abilities(
    storage: EngineStorage,
    sent: VolumeAbilities | undefined,
  ): Promise<VolumeAbilities> {
    const { meshPort, markersDir } = this.#options;
    const port = await meshPort();
    const now = await abilitiesOf(storage, { port, isCompanion: markersDir === undefined });
    const before = sent?.freeBytes ?? 0;
    const isSimilar = Math.abs(now.freeBytes - before) < before * FREE_SHARE;
    const pool = now.problem === '' ? await this.#pool?.status(storage.root ?? '') : undefined;
    return { ...now, freeBytes: isSimilar ? before : now.freeBytes, pool };
  }
}
