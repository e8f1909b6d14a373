import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { unpackLines } from '../../../shared/model/monitoring/stored-lines.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { SearchLogsRequest, SearchLogsResponse } from '../../../shared/wire/gen/log_store.ts';
import { linked, type Linked } from '../../cluster/link/testing/linked.ts';
import { type Handlers, implement } from '../../cluster/rpc/service.ts';
import { ClusterSearch } from './cluster-search.ts';

const page = (taskId: string, times: readonly number[], endOfPast = true): SearchLogsResponse =>
  SearchLogsResponse.create({
    tasks: [{ taskId, nodeId: 'claimed' }],
    lines: times.map((timeUs) => ({ timeUs, number: timeUs })),
    endOfPast,
  });

const node = (SearchNodeLogs: Handlers<'NodeLogs'>['SearchNodeLogs']) => [
  implement('NodeLogs', { SearchNodeLogs }),
];

/** Searches until the end, or until `count` lines have come. */
async function search({ links }: Linked, follow: boolean, count = Infinity, onLine = () => {}) {
  const [lines, notes]: [string[], string[]] = [[], []];
  const abort = new AbortController();
  const nodes = {
    ids: () => links.list().map(({ nodeId }) => nodeId),
    name: (nodeId: string) => `host-${nodeId}`,
    client: (nodeId: string) => links.client(nodeId, 'NodeLogs'),
    nowMs: () => 1,
  };
  const write = (response: unknown): Promise<void> => {
    const message = SearchLogsResponse.create(response ?? {});
    lines.push(...unpackLines(message).map(({ task, timeUs }) => `${task.nodeId}:${timeUs}`));
    notes.push(...message.notes.map(({ text }) => text));
    if (message.lines.length > 0) onLine();
    if (lines.length >= count) abort.abort();
    return Promise.resolve();
  };
  const request = SearchLogsRequest.create({ follow });
  await new ClusterSearch(request, nodes, { signal: abort.signal, write }).run().catch((error) => {
    if (!abort.signal.aborted) throw error;
  });
  return { lines, notes: notes.toSorted() };
}

test('[REC1] lines are merged, and silent, failing and malformed nodes are named', async () => {
  await using cluster = await linked();
  await cluster.add(
    'a',
    node(async (_request, _caller, sink) => {
      for (const times of [[1, 4], [], [5]]) await sink.write(page('ta', times, false));
      await sink.write(page('ta', [8]));
    }),
  );
  await cluster.add(
    'b',
    node(async (_request, _caller, sink) => {
      await sink.write(page('tb', [2, 3, 6], false));
      throw new RpcError(Code.ABORTED, 'disk error');
    }),
  );
  await cluster.add(
    'c',
    node(async (_request, _caller, sink) => void (await once(sink.signal, 'abort'))),
  );
  await cluster.add(
    'd',
    node((_request, _caller, sink) => sink.write({ ...page('td', [7]), tasks: [] })),
  );
  assert.deepEqual(await search(cluster, false), {
    lines: ['a:1', 'b:2', 'b:3', 'a:4', 'a:5', 'b:6', 'a:8'],
    notes: [
      'node host-b failed: disk error',
      'node host-c does not answer',
      'node host-d failed: a log line belongs to no task',
    ],
  });
});

test('[REC2] following continues after a failure and on a new node, with each line once', async () => {
  await using cluster = await linked();
  const tails: boolean[] = [];
  await cluster.add(
    'a',
    node(async ({ hasTail }, _caller, sink) => {
      const isFirst = tails.push(hasTail) === 1;
      await sink.write(page('ta', isFirst ? [1] : [1, 2, 3]));
      if (!isFirst) return void (await once(sink.signal, 'abort'));
      await sink.write(page('ta', [2], false));
      throw new RpcError(Code.UNAVAILABLE, 'restarting');
    }),
  );
  const late = node(async ({ sinceUs }, _caller, sink) => {
    // Its line 4 is older than its connection.
    await sink.write(page('tb', [Math.max(4, sinceUs)]));
    await once(sink.signal, 'abort');
  });
  let added: Promise<unknown> | undefined;
  const { lines, notes } = await search(cluster, true, 4, () => {
    added ??= cluster.add('b', late);
  });
  await added;
  assert.deepEqual(lines.toSorted(), ['a:1', 'a:2', 'a:3', 'b:4']);
  assert.deepEqual(notes, ['node host-a failed: restarting']);
});
