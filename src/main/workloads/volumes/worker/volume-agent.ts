/** A worker's side of `NodeVolumes`: it reports its engine's volumes and carries out orders (VAPI9, VAPI11). */
import { setTimeout as sleep } from 'node:timers/promises';
import { PathExaminer } from '../../../../shared/host/host-paths.ts';
import { REPORTED_VOLUMES_MAX } from '../../../../shared/lanes/volumes.ts';
import type {
  CompleteVolumeOrderRequest,
  ReportVolumesRequest,
  VolumeOrder,
} from '../../../../shared/wire/gen/volumes.ts';
import { follow, report } from '../../../cluster/link/feed.ts';
import type { Log } from '../../../log.ts';
import type { Channel } from '../../../cluster/rpc/client.ts';
import type { ServiceClient } from '../../../../shared/rpc/service.ts';
import { Code, RpcError } from '../../../../shared/rpc/errors.ts';
import { readPart, removeFile, writePart } from './file-parts.ts';
import type { ThreadVolumes } from './thread-volumes.ts';

type Leader = ServiceClient<'NodeVolumes'>;

/** Between two lists. The first change is reported at once, because a deploy may follow a `docker stop` immediately. */
const GATHER_MS = 200;
const CALL_TIMEOUT_MS = 10_000;
/** `skein leave` waits 5 s for its response. */
const HELD_TIMEOUT_MS = 2000;
const ENGINE_TIMEOUT_MS = 5000;

export class VolumeAgent {
  readonly #volumes: ThreadVolumes;
  readonly #log: Log;
  readonly #keptDir: string;
  readonly #examiner = new PathExaminer();
  #leader: Leader | undefined;

  constructor(volumes: ThreadVolumes, log: Log, keptDir: string) {
    this.#keptDir = keptDir;
    this.#volumes = volumes;
    this.#log = log;
  }

  /** Runs for the length of one session, and never rejects. */
  async follow(channel: Channel, signal: AbortSignal): Promise<void> {
    const leader = (this.#leader = channel.service('NodeVolumes'));
    const { mounts } = this.#volumes;
    await follow({ signal, log: this.#log }, 'receive volume requests', async (stream) => {
      let gathered = Promise.resolve();
      report<ReportVolumesRequest>(stream, 'volumes', {
        watch: (changed) => (this.#volumes.onChange = changed),
        read: async () => {
          await gathered;
          gathered = sleep(GATHER_MS, undefined, { ref: false });
          return this.#inventory(stream.signal);
        },
        send: leader.Report,
      });
      report(stream, 'mounts', {
        watch: (changed) => mounts.restart(changed),
        read: () => mounts.takeUnsent(),
        send: channel.service('Mounts').Report,
      });
      for await (const order of leader.WatchOrders({}, { signal }))
        void this.#complete(leader, order, signal);
    });
  }

  /** The data that only this node has. Without a leader to ask, every volume with a marker and every written file counts. */
  async held(writtenFiles: () => readonly string[] = () => []): Promise<readonly string[]> {
    try {
      const held = await this.#leader?.ListHeld({}, { timeoutMs: HELD_TIMEOUT_MS });
      if (held !== undefined) return held.names;
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      // A Docker Engine as leader keeps no records, and a removed node holds nothing for the cluster.
      if (error.code === Code.UNIMPLEMENTED || error.code === Code.PERMISSION_DENIED) return [];
    }
    return [...(await this.#marked()), ...writtenFiles()];
  }

  async #marked(): Promise<readonly string[]> {
    try {
      const signal = AbortSignal.timeout(HELD_TIMEOUT_MS);
      const { volumes } = await this.#volumes.ask({ op: 'list', withSizes: false }, signal);
      return volumes.filter(({ recordId }) => recordId !== '').map(({ name }) => name);
    } catch (error) {
      this.#log.warn({ error }, 'cannot list the volumes of this node before it leaves');
      return [];
    }
  }

  async #inventory(signal: AbortSignal): Promise<ReportVolumesRequest> {
    const { volumes: all, containers } = await this.#volumes.ask(
      { op: 'list', withSizes: true },
      signal,
    );
    const volumes = all.slice(0, REPORTED_VOLUMES_MAX).map(({ bytes, ...volume }) => ({
      key: '',
      isPooled: false,
      composeStartedMs: 0,
      ...volume,
      size: bytes < 0 ? undefined : { bytes },
    }));
    return { volumes, containers, truncated: all.length > volumes.length };
  }

  async #complete(leader: Leader, order: VolumeOrder, signal: AbortSignal): Promise<void> {
    const outcome = await this.#carryOut(order, signal).catch((error: unknown) => ({
      error: error instanceof Error ? error.message : String(error),
    }));
    try {
      await leader.CompleteOrder(
        { ...outcome, id: order.id },
        { signal, timeoutMs: CALL_TIMEOUT_MS },
      );
    } catch (error) {
      const fields = { error, volume: order.archive?.volume ?? order.name, failure: outcome.error };
      this.#log.warn(fields, 'cannot report the result of a volume request');
    }
  }

  async #requireEngine(): Promise<void> {
    const signal = AbortSignal.timeout(ENGINE_TIMEOUT_MS);
    try {
      await this.#volumes.ask({ op: 'list', withSizes: false }, signal);
    } catch (error) {
      throw signal.aborted ? new Error('its Docker Engine does not answer') : error;
    }
  }

  async #carryOut(
    { name, recordId, paths, archive, needsEngine, readFile, writeFile, deleteFile }: VolumeOrder,
    signal: AbortSignal,
  ): Promise<Partial<CompleteVolumeOrderRequest>> {
    if (needsEngine) await this.#requireEngine();
    if (readFile !== undefined) return { file: await readPart(this.#keptDir, readFile) };
    if (writeFile !== undefined) return { file: await writePart(this.#keptDir, writeFile) };
    if (deleteFile !== undefined) return removeFile(this.#keptDir, deleteFile).then(() => ({}));
    if (paths.length > 0) return { pathStates: await this.#examiner.examine(paths) };
    if (archive !== undefined)
      return { changes: (await this.#volumes.ask({ op: 'preview', archive }, signal)).changes };
    await this.#volumes.ask({ op: 'delete', name, recordId }, signal);
    this.#log.info({ volume: name }, 'deleted a volume on request');
    return {};
  }
}
