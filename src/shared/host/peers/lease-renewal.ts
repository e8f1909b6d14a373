/**
 * Both ends of the two requests with which the leader renews a writer's lease without its node's daemon (LEASE18,
 * LEASE19). The node first offers a renewal that ends at a time of its own clock, and the leader then accepts it. The
 * lease is therefore counted from before the grant, however late the second request arrives.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import { uptime } from 'node:os';
import { containerTable, extendFence, leaseMsIn } from '../fence-rules.ts';
import { VolumeDisks } from '../volume-disk.ts';
import { askAbout, checkContainer, type Container, pidIn } from './container-check.ts';
import type { PeerSession } from './peer-session.ts';

const VOLUME_HEADER = 'skein-volume';
const TARGET_HEADER = 'skein-target';
/** `UPTIME:LENGTH`, in milliseconds. */
const OFFER_HEADER = 'skein-lease';

/** A container that has the volume mounted at `target`. */
export type Writer = Container & { readonly volume: string; readonly target: string };

/** Accepts an offer. Resolves with whether the node has renewed the writer's fence. */
export type AcceptOffer = () => Promise<boolean>;

/** Undefined without an offer. A node of version 0.8 makes none. */
export async function askForOffer(
  session: PeerSession,
  writer: Writer,
  timeoutMs: number,
): Promise<AcceptOffer | undefined> {
  const ask = (headers: OutgoingHttpHeaders) =>
    askAbout(session, writer, timeoutMs, { [VOLUME_HEADER]: writer.volume, ...headers });
  const offer = (await ask({ [TARGET_HEADER]: encodeURIComponent(writer.target) }))?.[OFFER_HEADER];
  if (offer === undefined) return undefined;
  // The offer's clock ends with the host's boot, and so does this connection.
  return async () => (await ask({ [OFFER_HEADER]: offer }))?.[':status'] === 200;
}

const disks = new VolumeDisks();

/** The response to any request about a container. */
export async function answerAboutContainer(
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
): Promise<OutgoingHttpHeaders> {
  const status = checkContainer(stream, headers);
  const name = headers[VOLUME_HEADER];
  if (status !== 200 || typeof name !== 'string') return { ':status': status };
  const directory = `/proc/${pidIn(headers)}`;
  const table = containerTable(`${directory}/ns/net`);
  const [, askedMs, leaseMs] = /^(\d+):(\d+)$/.exec(String(headers[OFFER_HEADER])) ?? [];
  try {
    if (askedMs !== undefined) {
      const untilUptimeMs = Number(askedMs) + Number(leaseMs);
      await extendFence(table, { name, untilUptimeMs, leaseMs: Number(leaseMs) });
      return { ':status': 200 };
    }
    const target = decodeURIComponent(String(headers[TARGET_HEADER]));
    const [lengthMs, hasDisk] = await Promise.all([
      leaseMsIn(table, name),
      disks.works(`${directory}/root/${target}`),
    ]);
    if (lengthMs === undefined || !hasDisk) return { ':status': 409 };
    return { ':status': 200, [OFFER_HEADER]: `${Math.floor(uptime() * 1000)}:${lengthMs}` };
  } catch {
    // The container has no such fence, or nft cannot run. The lease then ends, and the volume fails over.
    return { ':status': 409 };
  }
}
