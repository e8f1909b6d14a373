/** The last lines that a task wrote. For a failed task they usually contain the reason. */
import { RpcError } from '../rpc/errors.ts';
import type { Cluster } from './cluster.ts';
import { LogLines } from './log-lines.ts';

const LINES = 10;
/** A node that is down does not answer. */
const TIMEOUT_MS = 5000;

export type LastLines = {
  /** Each with its line end. */
  readonly lines: readonly string[];
  /** Why the log could not be read, or not all of it. */
  readonly error: string | undefined;
};

export async function lastLines(
  { logs }: Pick<Cluster, 'logs'>,
  taskId: string,
  signal?: AbortSignal,
): Promise<LastLines> {
  // The log broker counts from the end with -(n + 1).
  const request = { selector: { taskIds: [taskId] }, options: { tail: -(LINES + 1) } };
  const options = { timeoutMs: TIMEOUT_MS, ...(signal && { signal }) };
  const assembler = new LogLines();
  const found = [];
  let error: string | undefined;
  try {
    for await (const { messages } of logs.SubscribeLogs(request, options)) {
      found.push(...messages.flatMap((message) => assembler.take(message) ?? []));
    }
  } catch (thrown) {
    if (!(thrown instanceof RpcError)) throw thrown;
    error = thrown.message;
  }
  const lines = [...found, ...assembler.rest()].slice(-LINES).map(({ bytes }) => bytes.toString());
  return { lines, error };
}
