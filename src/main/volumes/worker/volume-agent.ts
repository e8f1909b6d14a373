/** A worker's side of `NodeVolumes`: it reports its engine's volumes and carries out orders (VAPI9, VAPI11). */
import { setTimeout as sleep } from 'node:timers/promises';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { VolumeMarker } from '../../../shared/model/volume-marker.ts';
import type {
  ReportedVolume,
  ReportVolumesRequest,
  VolumeOrder,
} from '../../../shared/wire/gen/volumes.ts';
import { Mark } from '../../kit/mark.ts';
import type { Log } from '../../log.ts';
import type { Channel, ServiceClient } from '../../rpc/client.ts';
import { Code, hasCode, RpcError } from '../../rpc/errors.ts';
import { REPORTED_VOLUMES_MAX } from '../report-limits.ts';
import { type EngineVolume, type EngineVolumes, VolumeInUseError } from './engine-volumes.ts';
import { measure, readMarker, rememberedMarker } from './volume-files.ts';

type Leader = ServiceClient<'NodeVolumes'>;
type MarkedVolume = EngineVolume & { readonly marker: VolumeMarker | undefined };

const RETRY_MS = 2000;
/** The least time between two reports, and the time after which sizes are measured again. */
const REPORT = { pauseMs: 200, measureEveryMs: 60_000 } as const;
/** The tasks of a service that was just removed may still be stopping. */
const IN_USE = { attempts: 60, pauseMs: 500 } as const;
const CALL_TIMEOUT_MS = 10_000;
/** `skein leave` waits 5 s for its response. */
const HELD_TIMEOUT_MS = 2000;

export class VolumeAgent {
  readonly #engine: EngineVolumes;
  readonly #markersDir: string;
  readonly #log: Log;
  /** By volume name; undefined for a volume that is too large to measure. */
  readonly #sizes = new Map<string, number | undefined>();
  #leader: Leader | undefined;

  /** @param markersDir where the executor remembers the markers that it has written */
  constructor(engine: EngineVolumes, markersDir: string, log: Log) {
    this.#markersDir = markersDir;
    this.#engine = engine;
    this.#log = log;
  }

  /** Runs for the length of one session, and never rejects. */
  async follow(channel: Channel, session: AbortSignal): Promise<void> {
    const leader = channel.service('NodeVolumes');
    const unsupported = new AbortController();
    const signal = AbortSignal.any([session, unsupported.signal]);
    const keepUp = async (what: string, work: () => Promise<void>): Promise<void> => {
      while (!signal.aborted) {
        try {
          await work();
        } catch (error) {
          if (hasCode(error, Code.UNIMPLEMENTED)) unsupported.abort();
          // The session and the executor report an unreachable manager or engine.
          else if (!signal.aborted) this.#log.debug({ error }, `cannot ${what}; retrying`);
        }
        await sleep(RETRY_MS, undefined, { signal }).catch(() => undefined);
      }
    };
    const changed = new Mark();
    const timer = setInterval(() => {
      this.#sizes.clear();
      changed.set();
    }, REPORT.measureEveryMs);
    this.#leader = leader;
    await Promise.all([
      keepUp('watch volumes', () => this.#engine.watch(() => changed.set(), signal)),
      keepUp('report volumes', () => this.#report(leader, changed, signal)),
      keepUp('receive volume orders', async () => {
        for await (const order of leader.WatchOrders({}, { signal }))
          void this.#obey(leader, order, signal);
      }),
    ]);
    clearInterval(timer);
  }

  /** The volumes whose only data this node has. Without a leader to ask, every volume with a marker counts. */
  async held(): Promise<readonly string[]> {
    try {
      const held = await this.#leader?.ListHeld({}, { timeoutMs: HELD_TIMEOUT_MS });
      if (held !== undefined) return held.names;
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      // An older leader keeps no records, and a removed node holds nothing for the cluster.
      if (error.code === Code.UNIMPLEMENTED || error.code === Code.PERMISSION_DENIED) return [];
    }
    try {
      const volumes = await this.#volumes(AbortSignal.timeout(HELD_TIMEOUT_MS));
      return volumes.filter(({ marker }) => marker !== undefined).map(({ name }) => name);
    } catch (error) {
      this.#log.warn({ error }, 'cannot list the volumes of this node before it leaves');
      return [];
    }
  }

  async #report(leader: Leader, changed: Mark, signal: AbortSignal): Promise<void> {
    for (let sent: ReportVolumesRequest | undefined; ;) {
      const report = await this.#inventory(signal);
      if (!deepEqual(report, sent))
        await leader.Report(report, { signal, timeoutMs: CALL_TIMEOUT_MS });
      sent = report;
      await changed.next(signal);
      await sleep(REPORT.pauseMs, undefined, { signal });
    }
  }

  async #volumes(signal: AbortSignal): Promise<readonly MarkedVolume[]> {
    const volumes: MarkedVolume[] = [];
    for (const volume of await this.#engine.list(signal)) {
      volumes.push({
        ...volume,
        marker: volume.isLocal ? await readMarker(volume.path) : undefined,
      });
    }
    return volumes.toSorted(
      (a, b) =>
        Number(a.marker === undefined) - Number(b.marker === undefined) ||
        (a.name < b.name ? -1 : 1),
    );
  }

  async #inventory(signal: AbortSignal): Promise<ReportVolumesRequest> {
    const all = await this.#volumes(signal);
    const volumes: ReportedVolume[] = [];
    for (const { name, isLocal, path, marker } of all.slice(0, REPORTED_VOLUMES_MAX)) {
      if (marker !== undefined && !this.#sizes.has(name))
        this.#sizes.set(name, await measure(path));
      const bytes = marker === undefined ? undefined : this.#sizes.get(name);
      const size = bytes === undefined ? undefined : { bytes };
      volumes.push({
        name,
        isLocal,
        recordId: marker?.record ?? '',
        epoch: marker?.epoch ?? 0,
        size,
      });
    }
    return { volumes, truncated: all.length > volumes.length };
  }

  async #obey(leader: Leader, order: VolumeOrder, signal: AbortSignal): Promise<void> {
    let failure = '';
    try {
      await this.#delete(order, signal);
      this.#log.info({ volume: order.name }, 'deleted a volume on request');
    } catch (error) {
      failure = error instanceof Error ? error.message : String(error);
    }
    try {
      await leader.CompleteOrder(
        { id: order.id, error: failure },
        { signal, timeoutMs: CALL_TIMEOUT_MS },
      );
    } catch (error) {
      this.#log.warn(
        { error, volume: order.name, failure },
        'cannot report the result of a volume deletion',
      );
    }
  }

  async #delete({ name, recordId }: VolumeOrder, signal: AbortSignal): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      // Checked at each attempt: a new service may have taken the volume over meanwhile.
      const volume = (await this.#volumes(signal)).find((each) => each.name === name);
      if (volume === undefined) return;
      if (!volume.isLocal) throw new Error('the volume there has another driver or driver options');
      if (volume.marker !== undefined && volume.marker.record !== recordId) {
        throw new Error('the volume there belongs to another record');
      }
      const remembered = await rememberedMarker(this.#markersDir, name);
      if (volume.marker === undefined && remembered?.record === recordId) {
        throw new Error('the volume there was deleted and created again, and may hold other data');
      }
      try {
        await this.#engine.remove(name, signal);
        this.#sizes.delete(name);
        return;
      } catch (error) {
        if (!(error instanceof VolumeInUseError) || attempt === IN_USE.attempts) throw error;
      }
      await sleep(IN_USE.pauseMs, undefined, { signal });
    }
  }
}
