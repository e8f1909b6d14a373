import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import type { Judgement } from '../../../shared/client/rollout/convergence.ts';
import type { RolloutEvent, RolloutTarget } from '../../../shared/client/rollout/rollout.ts';
import { AnsweredRoute } from '../../../shared/wire/gen/releases.ts';
import { BriefTerminal } from '../brief-terminal.ts';
import { FakeTerminal } from '../testing/control-socket.ts';
import { BriefRollout } from './brief-rollout.ts';

const changed = (name: string): RolloutTarget => ({ id: name, name, releaseWait: 'last' });
const [web, worker, migrate] = [changed('web'), changed('worker'), changed('migrate')];
const db: RolloutTarget = { id: 'db', name: 'db', acceptsRollback: true };

function ready(service: RolloutTarget, more: Partial<Judgement> = {}): RolloutEvent {
  const counts = { ready: 1, wanted: 1, older: 0, runsChange: true };
  const progress = { outcome: 'waiting', problem: '', transitions: [], ...counts } as const;
  return { type: 'progress', service, progress: { ...progress, ...more } };
}
const starting = (service: RolloutTarget) => ready(service, { ready: 0, runsChange: false });

function printed(
  services: readonly RolloutTarget[],
  events: readonly RolloutEvent[],
  { isQuiet = false, hasFailed = false } = {},
): string {
  const log = new FakeTerminal();
  const terminal = new BriefTerminal(log, undefined, isQuiet);
  if (hasFailed) terminal.markFailed();
  const rollout = new BriefRollout(terminal, services);
  for (const event of events) rollout.take(event);
  terminal.endStatus();
  return log.stderr;
}

describe('[RLS99] the line that the new release is serving', () => {
  test('is printed once, when all changed services are ready, and names those that are watched', () => {
    const services = [migrate, web, worker, db];
    const before = [
      ready(migrate, { outcome: 'converged' }),
      starting(web),
      ready(worker),
      ready(db),
    ];
    assert.equal(printed(services, before), '');
    assert.equal(
      printed(services, [...before, ready(web), ready(worker), ready(web)]),
      'The new release is serving; still watching web, worker for crashes\n',
    );
  });

  test('mentions the routes that are checked', () => {
    const baseline = { answered: [AnsweredRoute.create()], isRollback: false, sinceMs: 0 };
    assert.match(printed([{ ...web, baseline }], [ready(web)]), /web for crashes, and the routes/);
  });

  test('is not printed after a failure, in a rollback, or with --quiet', () => {
    const error = new ClientError('failed', 'it has crashed');
    const failed = { type: 'failed', service: worker, error, diagnosis: undefined } as const;
    for (const event of [
      failed,
      ready(worker, { outcome: 'paused' }),
      ready(worker, { runsChange: false }),
    ])
      assert.equal(printed([web, worker], [ready(worker), event, ready(web)]), '');
    assert.equal(printed([web], [ready(web)], { hasFailed: true }), '');
    assert.equal(printed([web], [ready(web)], { isQuiet: true }), '');
  });

  test('is not printed in an earlier phase, or if no new task is watched', () => {
    const phase = { ...web, releaseWait: 'phase' } as const;
    assert.equal(printed([phase], [ready(phase)]), '');
    assert.equal(printed([db], [ready(db)]), '');
    assert.equal(printed([web], [ready(web, { ready: 0, wanted: 0 })]), '');
  });
});

test('[RLS182] the last lines of a failed task are printed whole, however much was printed before', async () => {
  const lines = Array.from({ length: 30 }, (_, at) => `error ${at}: ${'x'.repeat(300)}\n`);
  const log = new FakeTerminal();
  const terminal = new BriefTerminal(log);
  terminal.err('a line of the plan\n'.repeat(20));
  const rollout = new BriefRollout(terminal, [migrate]);
  const task = { kind: 'task', id: 't', name: 'migrate.1' } as const;
  rollout.take({
    type: 'task-failed',
    service: migrate,
    task,
    output: { lines, error: undefined },
  });
  terminal.endStatus();
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- it has the log, and makes no call
  await rollout.conclude({} as Cluster, []);
  assert.ok(log.stderr.endsWith(lines.map((line) => `    ${line}`).join('')), log.stderr);
});
