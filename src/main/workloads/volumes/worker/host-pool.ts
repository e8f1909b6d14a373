/** Checks and changes the pool of one Docker Engine. */
import { readdir, readFile, stat } from 'node:fs/promises';
import { askEngine } from '../../../../shared/host/docker/ask-engine.ts';
import { updateUnit } from '../../../../shared/host/pool/boot.ts';
import { readConfig } from '../../../../shared/host/pool/config.ts';
import { watchGrowth } from '../../../../shared/host/pool/growth-watch.ts';
import { deleteOrphans } from '../../../../shared/host/pool/orphans.ts';
import { Pool } from '../../../../shared/host/pool/pool.ts';
import {
  createPool,
  growPool,
  type PoolSource,
  removePool,
} from '../../../../shared/host/pool/setup.ts';
import { poolStatus } from '../../../../shared/host/pool/status.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { type InspectedVolume, localDataOf } from '../../../../shared/model/data/pool.ts';
import type { VolumePool } from '../../../../shared/wire/gen/volume_jobs.ts';
import type { ChangePoolRequest, CreatePool } from '../../../../shared/wire/gen/volumes.ts';
import type { Log } from '../../../log.ts';

const ENGINE_TIMEOUT_MS = 30_000;

function sourceOf({ source }: CreatePool): PoolSource {
  if (source === undefined) throw new Error('specify a size, a device or a directory');
  return source.case === 'fileBytes'
    ? { kind: 'file', bytes: source.value }
    : { kind: source.case, path: source.value };
}

/** A mount that is made in a container, or in a unit with private mounts, does not reach the engine. */
async function requireVisible({ volumesPath }: Pool): Promise<void> {
  const { dev } = await stat(volumesPath);
  const sees = async (pid: string): Promise<boolean> =>
    (await readFile(`/proc/${pid}/comm`, 'utf8')) === 'dockerd\n' &&
    (await stat(`/proc/${pid}/root${volumesPath}`)).dev === dev;
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    // The process may have ended, or may not have the path.
    if (await sees(pid).catch(() => false)) return;
  }
  throw new Error(
    "its Docker Engine does not see Skein's mounts; run Skein directly on the host, not in a container",
  );
}

export class HostPool {
  /** Docker's data root. */
  readonly root: string;
  readonly #engineSocket: string;
  readonly #log: Log;
  /** The warnings of the last check. */
  #warned: ReadonlySet<string> = new Set();
  #growthWatch: Promise<void> | undefined;

  constructor(root: string, { engineSocket, log }: { engineSocket: string; log: Log }) {
    this.root = root;
    this.#engineSocket = engineSocket;
    this.#log = log;
  }

  /** Never rejects. */
  async check(): Promise<VolumePool | undefined> {
    const warned = new Set<string>();
    const warn = (text: string, error: unknown): void => {
      if (!this.#warned.has(text)) this.#log.warn({ error: whyOf(error) }, text);
      warned.add(text);
    };
    const status = await poolStatus(this.root, { pooled: this.#pooled, warn });
    if (status?.fault) warn('cannot use the volume pool', status.fault);
    else if (status?.kind === 'file' && this.#growthWatch === undefined) {
      // It continues while the node has no leader. After a failure, the next check starts it again.
      this.#growthWatch = watchGrowth(new Pool(this.root), status.source)
        .catch((error: unknown) => warn('cannot watch the free space of the volume pool', error))
        .finally(() => (this.#growthWatch = undefined));
    }
    await this.#updateUnit().catch((error: unknown) =>
      warn('cannot install the unit that mounts the volume pool at boot', error),
    );
    this.#warned = warned;
    return status;
  }

  /** Returns the file, device or directory of a removed pool that may still have data; otherwise it is empty. */
  async change({ change }: ChangePoolRequest): Promise<string> {
    const { root } = this;
    let kept: string | undefined;
    switch (change?.case) {
      case 'create':
        await createPool(root, sourceOf(change.value), async (pool) => {
          await requireVisible(pool);
          await this.#updateUnit();
        });
        break;
      case 'grow':
        await growPool(root, change.value.fileBytes || undefined);
        break;
      case 'prune':
        await new Pool(root).requireMounted();
        await deleteOrphans(new Pool(root), this.#pooled, change.value.paths);
        break;
      case 'remove':
        kept = await removePool(root, this.#pooled);
        await this.#updateUnit();
        break;
      case undefined:
        throw new Error('it does not support this change; upgrade it');
    }
    this.#log.info({ change: change.case }, 'changed the volume pool');
    return kept ?? '';
  }

  async #updateUnit(): Promise<void> {
    await updateUnit(this.#engineSocket, this.root, await readConfig(this.root));
  }

  readonly #pooled = async (): Promise<ReadonlySet<string>> => {
    const { Volumes }: { Volumes: readonly InspectedVolume[] | null } = await askEngine(
      {
        socketPath: this.#engineSocket,
        timeoutMs: ENGINE_TIMEOUT_MS,
        describe: ({ statusCode }) => `cannot list Docker's volumes: HTTP status ${statusCode}`,
      },
      (docker) => docker.listVolumes(),
    );
    const pooled = (Volumes ?? []).filter((each) => localDataOf(each)?.poolRoot !== undefined);
    return new Set(pooled.map(({ Name }) => Name));
  };
}
