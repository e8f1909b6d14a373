/** The leader's and the nodes' sides of a common pause, without containers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Encoded } from '../../../../shared/rpc/service.ts';
import {
  AdvanceBackupRequest,
  BackupStep,
  NodeBackupRequest,
  NodeBackupResponse,
} from '../../../../shared/wire/gen/backups.ts';
import { type Barrier, Barriers } from '../../../../workers/volumes/backup/barrier.ts';
import { realEnv } from '../../../env.ts';
import { captureTogether, Participant, type Span } from './barrier.ts';
import { KeyedQueue } from './term.ts';

const { COPIED, HOOKED, READY, ARMED, PAUSED } = BackupStep;

type Behaviour = {
  beforePause?: (barrier: Barrier) => Promise<unknown>;
  onResume?: () => void;
  holdMs?: number;
};

async function capture(...nodes: Behaviour[]) {
  const { signal } = new AbortController();
  const events: string[] = [];
  const participants = nodes.map(({ beforePause, onResume, holdMs }) => {
    const barriers = new Barriers();
    const client: ConstructorParameters<typeof Participant>[0] = {
      Backup: async () => {
        using barrier = barriers.open('id');
        for (const step of [COPIED, HOOKED, READY, ARMED]) await barrier.reach(step, signal);
        await beforePause?.(barrier);
        events.push('pause');
        await barrier.reach(PAUSED, signal, holdMs);
        events.push('resume');
        onResume?.();
        assert.deepEqual(await barrier.tags(signal), ['tag']);
        return NodeBackupResponse.create();
      },
      Advance: (request, options) =>
        barriers.advance(
          AdvanceBackupRequest.create(request instanceof Encoded ? assert.fail() : request),
          options?.signal ?? signal,
        ),
    };
    return new Participant(client, NodeBackupRequest.create({ barrierId: 'id' }), signal);
  });
  let ticks = 0;
  const term = { env: { ...realEnv, nowMs: () => (ticks += 1) }, queue: new KeyedQueue() };
  const spans = new Map<Participant, Span>();
  await captureTogether(term, participants, (each, span) => (spans.set(each, span), ['tag']));
  const results = participants.map(({ response }, at) =>
    response.then(
      () => {
        const { earliestMs, latestMs } =
          spans.get(participants[at] ?? assert.fail()) ?? assert.fail();
        return earliestMs === latestMs ? 'instant' : 'span';
      },
      () => 'failed',
    ),
  );
  return [events.join(' '), ...(await Promise.all(results))];
}

test('[BAK31] no node resumes before all have paused', async () => {
  assert.deepEqual(await capture({}, { beforePause: () => nextTurn() }), [
    'pause pause resume resume',
    'instant',
    'instant',
  ]);
});

test('[BAK31] [BAK32] a node resumes by itself if another is late, and claims no common instant', async () => {
  const { promise, resolve } = Promise.withResolvers<void>();
  assert.deepEqual(
    await capture({ holdMs: 1, onResume: resolve }, { beforePause: () => promise }),
    ['pause resume pause resume', 'span', 'instant'],
  );
});

test('[BAK31] a node that repeats its capture holds up no other, and claims no common instant', async (t) => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const beforePause = ({ reach }: Barrier) => reach(COPIED, t.signal).then(() => promise);
  assert.deepEqual(await capture({ onResume: resolve }, { beforePause }), [
    'pause resume pause resume',
    'instant',
    'span',
  ]);
});

test('[BAK33] a node that fails holds up no other', async () => {
  assert.deepEqual(await capture({}, { beforePause: () => assert.fail() }), [
    'pause resume',
    'instant',
    'failed',
  ]);
});
