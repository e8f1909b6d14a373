/** A worker's side of `NodeVolumes`: it reports its engine's volumes and carries out orders (VAPI9, VAPI11). */
import { setTimeout as sleep } from 'node:timers/promises';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { REPORTED_VOLUMES_MAX } from '../../../shared/lanes/volumes.ts';
import type { ReportVolumesRequest, VolumeOrder } from '../../../shared/wire/gen/volumes.ts';
import { WakeFlag } from '../../kit/wake-flag.ts';
import type { Log } from '../../log.ts';
import type { Channel } from '../../rpc/client.ts';
import type { ServiceClient } from '../../../shared/rpc/service.ts';
import { Code, hasCode, RpcError, unless } from '../../../shared/rpc/errors.ts';
import type { ThreadVolumes } from './thread-volumes.ts';

type Leader = ServiceClient<'NodeVolumes'>;

const RETRY_MS = 2000;
/** The least time between two reports. */
const REPORT_PAUSE_MS = 200;
const CALL_TIMEOUT_MS = 10_000;
/** `skein leave` waits 5 s for its response. */
const HELD_TIMEOUT_MS = 2000;

export class VolumeAgent {
  readonly #volumes: ThreadVolumes;
  readonly #log: Log;
  #leader: Leader | undefined;

  constructor(volumes: ThreadVolumes, log: Log) {
    this.#volumes = volumes;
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
    const changed = new WakeFlag();
    this.#volumes.onChange = () => changed.set();
    this.#leader = leader;
    await Promise.all([
      keepUp('report volumes', () => this.#report(leader, changed, signal)),
      keepUp('report mounts', () =>
        this.#volumes.mounts.report((tasks) => {
          const options = { signal, timeoutMs: CALL_TIMEOUT_MS };
          return unless(Code.UNIMPLEMENTED, channel.service('Mounts').Report({ tasks }, options));
        }, signal),
      ),
      keepUp('receive volume requests', async () => {
        for await (const order of leader.WatchOrders({}, { signal }))
          void this.#obey(leader, order, signal);
      }),
    ]);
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
      const signal = AbortSignal.timeout(HELD_TIMEOUT_MS);
      const volumes = await this.#volumes.ask({ op: 'list', withSizes: false }, signal);
      return volumes.filter(({ recordId }) => recordId !== '').map(({ name }) => name);
    } catch (error) {
      this.#log.warn({ error }, 'cannot list the volumes of this node before it leaves');
      return [];
    }
  }

  async #report(leader: Leader, changed: WakeFlag, signal: AbortSignal): Promise<void> {
    for (let sent: ReportVolumesRequest | undefined; ;) {
      const report = await this.#inventory(signal);
      if (!deepEqual(report, sent))
        await leader.Report(report, { signal, timeoutMs: CALL_TIMEOUT_MS });
      sent = report;
      await changed.next(signal);
      await sleep(REPORT_PAUSE_MS, undefined, { signal });
    }
  }

  async #inventory(signal: AbortSignal): Promise<ReportVolumesRequest> {
    const all = await this.#volumes.ask({ op: 'list', withSizes: true }, signal);
    const volumes = all
      .slice(0, REPORTED_VOLUMES_MAX)
      .map(({ bytes, ...volume }) => ({ ...volume, size: bytes < 0 ? undefined : { bytes } }));
    return { volumes, truncated: all.length > volumes.length };
  }

  async #obey(leader: Leader, order: VolumeOrder, signal: AbortSignal): Promise<void> {
    let failure = '';
    try {
      const { name, recordId } = order;
      await this.#volumes.ask({ op: 'delete', name, recordId }, signal);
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
}
