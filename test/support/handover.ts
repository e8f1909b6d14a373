/** Drives a handover between two `TestMesh` or `TestEdge` objects. */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { FromHandover, HandoverData, ToHandover } from '../../src/shared/lanes/handover.ts';
import { TIMEOUT_MS } from './mesh.ts';
import { until } from './until.ts';

type Thread = {
  readonly received: readonly { readonly t: string }[];
  handle(message: ToHandover): void;
};

/** For all threads of one node. The directory's name is too long for the path of a Unix socket. */
export function handoverData(t: TestContext): HandoverData {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'skein-handover-'.repeat(8)));
  t.after(() => directory.remove());
  return { directory: directory.path, isSuccessor: true };
}

export const hasReported = ({ received }: Thread, kind: FromHandover['t']): boolean =>
  received.some(({ t }) => t === kind);

export const reported = (thread: Thread, kind: FromHandover['t']): Promise<unknown> =>
  until(`the thread reports "${kind}"`, TIMEOUT_MS, () => hasReported(thread, kind));

export async function handOver(old: Thread, successor: Thread): Promise<void> {
  successor.handle({ t: 'takeOver' });
  await reported(successor, 'serving');
  old.handle({ t: 'retire' });
}

/** Repeats a request, which must never fail, until five answers in a row are `last`. */
export async function repeatUntil(last: string, request: () => Promise<string>): Promise<void> {
  const deadline = AbortSignal.timeout(TIMEOUT_MS);
  for (let inRow = 0; inRow < 5;) {
    inRow = (await request()) === last ? inRow + 1 : 0;
    if (inRow === 0) deadline.throwIfAborted();
  }
}
