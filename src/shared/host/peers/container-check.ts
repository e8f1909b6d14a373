/** Both ends of the request with which the leader asks whether a container runs. It needs neither the node's daemon nor Docker (AWAY10). */
import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import { ioTimeout } from '../../kit/io-timeout.ts';
import { readKernelFile } from '../files.ts';
import type { PeerSession } from './peer-session.ts';
import { isFromManager } from './pushed-tables.ts';

export const CONTAINER_PATH = '/container';

const ID_HEADER = 'skein-container';
const PID_HEADER = 'skein-pid';

export type Container = { readonly containerId: string; readonly pid: number };

const RUNS_BY_STATUS: Readonly<Record<number, boolean>> = { 200: true, 410: false };

/** Undefined unless the node answers in time, which one of version 0.7 never does. */
export function askWhetherRuns(
  session: PeerSession,
  { containerId, pid }: Container,
  timeoutMs: number,
): Promise<boolean | undefined> {
  const { promise, resolve } = Promise.withResolvers<boolean | undefined>();
  const stream = session.request(
    CONTAINER_PATH,
    { [ID_HEADER]: containerId, [PID_HEADER]: pid },
    true,
  );
  const cancel = ioTimeout(timeoutMs, () => {
    resolve(undefined);
    stream.destroy();
  });
  stream.on('response', ({ ':status': status = 0 }) => resolve(RUNS_BY_STATUS[status]));
  stream.on('error', () => resolve(undefined)).on('close', () => resolve(undefined));
  stream.resume();
  return promise.finally(cancel);
}

/** Returns the status of the response. The cgroup shows that no other process has got the ID. */
export function checkContainer(stream: ServerHttp2Stream, headers: IncomingHttpHeaders): number {
  if (!isFromManager(stream)) return 403;
  const [id, pid] = [String(headers[ID_HEADER]), String(headers[PID_HEADER])];
  if (!/^[\da-f]{64}$/.test(id) || !/^\d+$/.test(pid)) return 400;
  return readKernelFile(`/proc/${pid}/cgroup`)?.includes(id) === true ? 200 : 410;
}
