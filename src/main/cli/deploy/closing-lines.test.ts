import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { RouteCheck } from '../../../shared/wire/gen/edge.ts';
import { ServiceCondition } from '../../../shared/wire/gen/problems.ts';
import { Release } from '../../../shared/wire/gen/releases.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import type { ServiceNow, WayOut } from './aftermath.ts';
import { closingLines, type Observed } from './closing-lines.ts';

const service = (name: string, ready = 1, wanted = 1): ServiceNow => ({
  name,
  isJob: false,
  routes: [],
  exists: true,
  checks: [],
  condition: { ...ServiceCondition.create({ ready, wanted }), state: 'unknown', endpoints: [] },
});
const site = (status: number, ready = 1): ServiceNow => ({
  ...service('web', ready),
  routes: ['shop.test'],
  checks: ready === 0 ? [] : [RouteCheck.create({ route: 'shop.test', status })],
});

type Case = Partial<Observed> & {
  readonly services?: readonly ServiceNow[];
  readonly own?: Init<Release>;
  /** Null for a first deploy. */
  readonly good?: Init<Release> | null;
  readonly wayOut?: WayOut;
};

function linesOf({ services = [site(200)], own, good = {}, wayOut, ...seen }: Case): string[] {
  const releases = [
    Release.create({ number: 2, outcome: 'failed', restorable: true, ...own }),
    ...(good === null ? [] : [Release.create({ number: 1, outcome: 'succeeded', ...good })]),
  ];
  const hint = { service: 'web', command: 'skein logs web' };
  return closingLines(
    { stack: 'shop', services, releases, wayOut },
    { diagnoses: [], stays: false, hint, ...seen },
  );
}

const UNDONE = { own: { undone: true }, good: { current: true } };
const LIVE = { own: { current: true }, wayOut: { number: 1 } };

const nextWith = (way: Partial<WayOut>) => linesOf({ ...LIVE, wayOut: { number: 1, ...way } })[2];
const afterJob = (ready: number) =>
  linesOf({ services: [{ ...service('web', ready), isJob: true }] })[2];
const afterRollback = (earlier: boolean) =>
  linesOf({ ...LIVE, own: { current: true, restores: 1, answered: [{ earlier }] } })[2];

describe('[RLS180] the closing lines of a failed deploy', () => {
  test('say that a release was undone, which release is live again, and what to fix', () => {
    assert.deepEqual(linesOf(UNDONE), [
      'Now: nothing is down; shop.test answers',
      'Release 2 has failed and was undone: release 1 is live again',
      'Next: fix web, and deploy again. Start with: skein logs web',
    ]);
    const removed = linesOf({ ...UNDONE, hint: { service: 'new', command: 'skein logs new' } });
    assert.equal(removed[2], 'Next: fix the error above, and deploy again');
  });

  test('say that a failed release is still live, and advise a fix before a rollback', () => {
    const [now, release, next = ''] = linesOf({ ...LIVE, services: [site(500)], stays: true });
    assert.deepEqual(
      [now, release],
      ['Now: shop.test FAILS with status 500', 'Release 2 has failed, and is still live'],
    );
    assert.equal(
      next,
      'Next: deploy a fix; only if the old code works on the current data, go back with "skein stack rollback shop 1"',
    );
    assert.equal(linesOf({ ...LIVE, own: { current: true, jobs: ['migrate'] } })[2], next);
  });

  test('say that a first deploy has no release to go back to, also if its migration kept the site from being created', () => {
    const migrate = { ...service('migrate', 0), isJob: true };
    const absent = { ...site(0, 0), exists: false, condition: undefined };
    for (const web of [site(0, 0), absent]) {
      assert.deepEqual(linesOf({ good: null, services: [web, migrate] }).slice(0, 2), [
        'Now: shop.test is DOWN, because web has no ready task',
        'Release 2 has failed, and there is no successful release to go back to',
      ]);
    }
  });

  test('errors that the deploy has seen count only while their release is live', () => {
    const object = { kind: 'service', id: 'web', name: 'web' } as const;
    const diagnoses = [{ code: 'requests-failing', object, message: '', command: '' } as const];
    assert.equal(linesOf({ ...LIVE, diagnoses })[0], 'Now: requests to shop.test FAIL');
    assert.match(String(linesOf({ ...UNDONE, diagnoses })[0]), /nothing is down/);
  });

  test('"nothing is down" needs evidence', () => {
    const unchecked = { ...site(200), checks: new RpcError(Code.DEADLINE_EXCEEDED, 'late') };
    const cases: readonly (readonly [readonly ServiceNow[], string])[] = [
      [[site(200), service('worker', 0)], 'worker is DOWN; shop.test answers'],
      [[service('api', 1, 3)], 'api has 1 of 3 tasks ready'],
      [[unchecked], 'cannot check shop.test'],
      [[{ ...service('api'), condition: undefined }], 'the manager does not report what serves'],
      [[service('stopped', 0, 0)], 'nothing is down'],
    ];
    for (const [services, text] of cases)
      assert.equal(linesOf({ ...UNDONE, services })[0], `Now: ${text}`);
  });

  test('ask to wait for a migration that still runs', () => {
    assert.match(String(afterJob(1)), /^Next: let web finish, .*: skein logs --follow web$/);
    assert.match(String(afterJob(0)), /^Next: fix web/);
  });

  test('advise no return from a rollback to a release that was failing too', () => {
    assert.match(String(afterRollback(true)), /^Next: fix web/);
    assert.match(String(afterRollback(false)), /^Next: go back/);
  });

  test('a rollback comes first only if it would be accepted without a question', () => {
    assert.equal(nextWith({}), 'Next: go back with "skein stack rollback shop 1", or deploy a fix');
    assert.match(
      String(nextWith({ isDangerous: true })),
      /^Next: deploy a fix\. .*--dry-run shop 1$/,
    );
    assert.match(
      String(nextWith({ refusal: 'it is gone' })),
      /^Next: deploy a fix\. .*: it is gone$/,
    );
    assert.match(String(nextWith({ needsAdmin: true })), /^Next: have an admin go back/);
  });

  test('tell apart a release that is unfinished, replaced nothing, was partly undone, repaired nothing or is partly live', () => {
    const cases: readonly (readonly [Case, RegExp])[] = [
      [{ own: { outcome: 'unverified' } }, /not finished.*\nNext: wait .* history shop"$/],
      [{ own: { restorable: false, jobs: ['m'] }, good: { current: true } }, /before it replaced/],
      [{ own: { undone: true, upgrades: ['db'] } }, /except for db: the earlier version is live/],
      [{ own: { current: true, blameless: true } }, /is live, but has not repaired/],
      [{}, /some of its changes are live/],
    ];
    for (const [given, expected] of cases) assert.match(linesOf(given).join('\n'), expected);
  });
});
