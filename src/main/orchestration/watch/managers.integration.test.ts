/** Watch on real managers, over gRPC. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Nodes, STEADY_LEADER } from '../../../../test/support/nodes.ts';
import { Changes } from '../../../shared/client/changes.ts';
import { Code } from '../../../shared/rpc/errors.ts';
import type { WatchMessage } from '../../../shared/wire/gen/watch.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { clusterOver, realClock } from '../../cluster/rpc/cluster.ts';

const next = async (stream: AsyncIterator<WatchMessage>) => {
  const { events, version }: WatchMessage = (await stream.next()).value;
  return {
    version,
    names: events.map(
      ({ object }) =>
        object?.object?.case === 'config' && object.object.value.spec.annotations.name,
    ),
  };
};

// With a clock whose waits never time out, only an event can end the wait.
const sleep = (ms: number, signal?: AbortSignal) => realClock.sleep(ms > 50 ? 2 ** 30 : 0, signal);

test('[WAT3] a follower serves a watch, and the leader resumes it when the follower stops', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-watch-'));
  const nodes = new Nodes(directory, STEADY_LEADER);
  t.after(async () => {
    for (const name of Array.from(nodes.nodes.keys())) await nodes.stop(name);
    rmSync(directory, { recursive: true });
  });
  const noTasks = { executor: undefined };
  const firstManager = await nodes.start('one', undefined, 0, noTasks);
  for (const name of ['two', 'three']) {
    await nodes.start(name, await nodes.joinWith('manager', firstManager), 0, noTasks);
  }
  using toOne = new Channel({ to: 'socket', path: nodes.socket('one') });
  using toTwo = new Channel({ to: 'socket', path: nodes.socket('two') });
  const [one, two] = [clusterOver(toOne), clusterOver(toTwo)];
  const create = (name: string) =>
    one.control.CreateConfig({ spec: { annotations: { name }, data: Buffer.from('x') } });
  const entries = [{ kind: 'config', action: 1 }] as const;

  // Another reader keeps the first manager recording.
  const other = one.watch.Watch({})[Symbol.asyncIterator]();
  await other.next();
  const stream = two.watch.Watch({ entries })[Symbol.asyncIterator]();
  assert.deepEqual((await next(stream)).names, []);
  await create('a');
  const { names, version: resumeFrom } = await next(stream);
  assert.deepEqual(names, ['a']);

  using changes = await Changes.open(
    { watch: two.watch, clock: { nowMs: () => 0, sleep } },
    { kinds: ['network'] },
  );
  await one.control.CreateNetwork({ spec: { annotations: { name: 'back' } } });
  await changes.next();

  await nodes.stop('two');
  await assert.rejects(stream.next(), { code: Code.UNAVAILABLE });
  await create('b');
  const resumed = one.watch.Watch({ entries, resumeFrom })[Symbol.asyncIterator]();
  await resumed.next();
  assert.deepEqual((await next(resumed)).names, ['b']);
});
