/** Both ends of the request with which the leader asks whether a container runs. It needs neither the node's daemon nor Docker (AWAY10). */
import type {
  IncomingHttpHeaders,
  IncomingHttpStatusHeader,
  OutgoingHttpHeaders,
  ServerHttp2Stream,
} from 'node:http2';
import { ioTimeout } from '../../kit/io-timeout.ts';
import { readKernelFile } from '../files.ts';
import type { PeerSession } from './peer-session.ts';
import { isFromManager } from './pushed-tables.ts';

export const CONTAINER_PATH = '/container';

const ID_HEADER = 'skein-container';
const PID_HEADER = 'skein-pid';

export type Container = { readonly containerId: string; readonly pid: number };

const RUNS_BY_STATUS: Readonly<Record<number, boolean>> = { 200: true, 410: false };

type Response = IncomingHttpHeaders & IncomingHttpStatusHeader;

/** Undefined unless the node answers in time. */
export async function askAbout(
  session: PeerSession,
  { containerId, pid }: Container,
  timeoutMs: number,
  headers: OutgoingHttpHeaders = {},
): Promise<Response | undefined> {
  if (!session.isOpen) return undefined;
  const { promise, resolve } = Promise.withResolvers<Response | undefined>();
  const stream = session.request(
    CONTAINER_PATH,
    { [ID_HEADER]: containerId, [PID_HEADER]: pid, ...headers },
    true,
  );
  const cancel = ioTimeout(timeoutMs, () => {
    resolve(undefined);
    stream.destroy();
  });
  stream.on('response', resolve);
  stream.on('error', () => resolve(undefined)).on('close', () => resolve(undefined));
  stream.resume();
  return promise.finally(cancel);
}

export async function askWhetherRuns(
  session: PeerSession,
  container: Container,
  timeoutMs: number,
): Promise<boolean | undefined> {
  return RUNS_BY_STATUS[(await askAbout(session, container, timeoutMs))?.[':status'] ?? 0];
}

export const pidIn = (headers: IncomingHttpHeaders): string => String(headers[PID_HEADER]);

/** Returns the status of the response. The cgroup shows that no other process has got the ID. */
export function checkContainer(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): number {
  if (!isFromManager(stream)) return 403;
  const [id, pid] = [String(headers[ID_HEADER]), pidIn(headers)];
  if (!/^[\da-f]{64}$/.test(id) || !/^\d+$/.test(pid)) return 400;
  return readKernelFile(`/proc/${pid}/cgroup`)?.includes(id) === true ? 200 : 410;
}
