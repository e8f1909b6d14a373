import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StatusResponse } from '../../../../shared/wire/gen/operations.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { lagging } from './in-step.ts';

const of = (status: Init<StatusResponse>): readonly string[] =>
  lagging(StatusResponse.create(status)).map(({ hostname }) => hostname);

/** What manager `id` tells; `leader` as it knows it. */
const report = (id: bigint, appliedIndex: number, leader: bigint) => ({
  raftId: id,
  appliedIndex,
  leader,
  term: 5,
});
const peer = (id: bigint) => ({ member: { raftId: id, nodeId: `n${id}` }, hostname: `h${id}` });

test('a manager that has applied less than the one that was asked, or does not answer, lags', () => {
  const manager = report(1n, 40, 1n);
  assert.deepEqual(of({ manager }), []);
  const peers = [
    { ...peer(2n), manager: report(2n, 40, 1n) },
    { ...peer(3n), manager: report(3n, 39, 1n) },
    { ...peer(4n), error: 'h:1 is gone' },
    { ...peer(5n), manager: report(5n, 0, 0n) },
  ];
  assert.deepEqual(of({ manager, peers }), ['h3', 'h4', 'h5']);
});

test("whether a Docker Engine lags is taken from the leader's report, whichever Skein manager leads", () => {
  const engine = { ...peer(2n), engine: true };
  const followers = [{ raftId: 2n, matchIndex: 39 }];
  const leader = { ...report(1n, 40, 1n), followers };
  assert.deepEqual(of({ manager: leader, peers: [engine] }), ['h2']);
  const asked = report(3n, 39, 1n);
  assert.deepEqual(of({ manager: asked, peers: [{ ...peer(1n), manager: leader }, engine] }), []);
  // Nobody tells while an engine leads: those were there before.
  assert.deepEqual(of({ manager: report(3n, 39, 2n), peers: [engine] }), []);
});
