/** What failed tasks wrote last: there the reason mostly stands. */
import type { LogMessage } from '../../shared/wire/gen/logbroker.ts';
import type { Task } from '../../shared/wire/gen/objects.ts';
import { RpcError } from '../../shared/rpc/errors.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import { type Line, LogLines } from './log-lines.ts';
import { slotName } from '../../shared/client/task-order.ts';

const LINES = 10;
/** A node that is gone does not answer. */
const TIMEOUT_MS = 5000;

/** The last lines of each failed task, as text for people. */
export async function lastLinesOf(cluster: Cluster, tasks: readonly Task[]): Promise<string> {
  const parts: string[] = [];
  for (const task of tasks) parts.push(await lastLines(cluster, task));
  return parts.join('');
}

async function lastLines({ logs }: Cluster, task: Task): Promise<string> {
  const name = slotName(task);
  const found: string[] = [];
  // The log broker counts from the end with -(n + 1).
  const request = { selector: { taskIds: [task.id] }, options: { tail: -(LINES + 1) } };
  const batches = logs.SubscribeLogs(request, { timeoutMs: TIMEOUT_MS });
  try {
    for await (const { bytes } of linesOf(batches)) found.push(`    ${bytes.toString()}`);
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    if (found.length === 0) {
      return `${name} has failed, and its output cannot be read: ${error.message}\n`;
    }
  }
  if (found.length === 0) return `${name} has failed without a word\n`;
  return `${name} has failed; its last lines:\n${found.slice(-LINES).join('')}`;
}

async function* linesOf(
  batches: AsyncIterable<{ readonly messages: readonly LogMessage[] }>,
): AsyncGenerator<Line, void> {
  const lines = new LogLines();
  for await (const { messages } of batches)
    yield* messages.flatMap((each) => lines.take(each) ?? []);
  yield* lines.rest();
}
