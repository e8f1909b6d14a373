import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PortMesh } from '../../../shared/client/diagnosis/published-ports.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { Problem, ServiceCondition } from '../../../shared/wire/gen/problems.ts';
import type { ServiceRow } from '../../../shared/client/lists.ts';
import { SCHEDULE_LABEL } from '../../../shared/model/services/schedule.ts';
import type { ServiceState } from '../../../shared/model/services/service-condition.ts';
import { CertificateStatus } from '../../../shared/wire/gen/certificates.ts';
import { Release } from '../../../shared/wire/gen/releases.ts';
import { certificateRow } from './application.ts';
import { releaseRow } from './application.ts';
import { problemRows } from './problem-rows.ts';
import { differenceText, healthOf, imageText } from './rows.ts';

const row = (running: number, desired: number, state?: ServiceState): ServiceRow => ({
  service: Service.create(),
  status: { serviceId: '', runningTasks: running, desiredTasks: desired, completedTasks: 0 },
  mesh: new PortMesh([], []),
  condition: state && { ...ServiceCondition.create(), state, endpoints: [] },
});

test('[CNS12] a service is healthy only if that is known', () => {
  assert.equal(healthOf(row(2, 2, 'serving')), 'healthy');
  for (const state of ['degraded', 'down', 'changing', 'idle', 'unknown'] as const)
    assert.equal(healthOf(row(2, 2, state)), state);
  assert.equal(healthOf(row(2, 2)), 'unknown', 'an older manager');
  assert.equal(healthOf(row(0, 2)), 'unknown');
  assert.equal(healthOf(row(0, 0)), 'idle');
  const lastRun = { result: 'succeeded', atMs: 1, error: '' } as const;
  assert.equal(healthOf({ ...row(0, 1, 'idle'), lastRun }), 'completed');
  assert.equal(healthOf({ ...row(0, 1), lastRun }), 'completed');
  const nightly = Service.create({
    spec: { annotations: { labels: { [SCHEDULE_LABEL]: '@daily' } } },
  });
  assert.equal(healthOf({ ...row(0, 1, 'idle'), lastRun, service: nightly }), 'idle');
});

test("a node's problem is listed before the problems of services, which keep their order", () => {
  const problems = [
    Problem.create({ key: 'web', kind: 'service', name: 'web' }),
    Problem.create({ key: 'db', kind: 'service', name: 'db' }),
    Problem.create({ key: 'two', kind: 'node', name: 'two' }),
  ];
  assert.deepEqual(
    problemRows(problems).map(({ name }) => name),
    ['two', 'web', 'db'],
  );
});

test('[CNS20] the cause of an outage comes before warnings, and those before minor problems', () => {
  const problems = [
    { code: 'image-copies', kind: 'service', name: 'db' },
    { code: 'crashing', kind: 'service', name: 'web' },
    { code: 'node-down', kind: 'node', name: 'spare' },
    { code: 'unplaced', kind: 'service', name: 'db', causedBy: 'node-down/node/two' },
    { code: 'node-down', kind: 'node', name: 'two' },
  ].map((each) =>
    Problem.create({ ...each, key: `${each.code}/${each.kind}/${each.name}`, objectId: each.name }),
  );
  const rows = problemRows(problems, new Set(['db']));
  assert.partialDeepStrictEqual(rows[0], {
    under: [{ name: 'db', code: 'unplaced' }],
    underCount: 1,
  });
  assert.deepEqual(
    rows.map(({ name, severity }) => `${name} ${severity}`),
    ['two critical', 'spare warning', 'web warning', 'db minor'],
  );
});

test('[CNS20] an entry has its worst problems, and counts the others', () => {
  const cause = Problem.create({ key: 'two', code: 'node-down', kind: 'node' });
  const symptoms = Array.from({ length: 30 }, (_, at) =>
    Problem.create({ key: `s${at}`, objectId: `s${at}`, kind: 'service', causedBy: 'two' }),
  );
  const [entry, other] = problemRows([cause, ...symptoms], new Set(['s29']));
  assert.deepEqual(
    [entry?.under.length, entry?.underCount, entry?.under[0]?.id, other],
    [20, 30, 's29', undefined],
  );
});

test('[CNS22] a release is broken if it has failed by its own fault, or was interrupted', () => {
  for (const [release, isBroken] of [
    [{ outcome: 'succeeded' }, false],
    [{ outcome: 'unverified' }, false],
    [{ outcome: 'failed', blameless: true }, false],
    [{ outcome: 'failed', blameless: true, undone: true }, true],
    [{ outcome: 'failed' }, true],
    [{ outcome: 'interrupted' }, true],
  ] as const) {
    assert.equal(releaseRow(Release.create(release)).isBroken, isBroken, JSON.stringify(release));
  }
});

test('[CNS21] a built image is named by the first release that has it', () => {
  const image = `127.0.0.1:7949/shop/web:latest@sha256:${'a'.repeat(64)}`;
  const releases = [3, 2].map((number) =>
    Release.create({ number, commit: String(number).repeat(40), services: [{ image }] }),
  );
  assert.equal(imageText(image, releases), 'shop/web · release 2 · 2222222');
  assert.equal(
    differenceText(`image: nginx:1.27 -> ${image}`, releases),
    'image: nginx:1.27 -> shop/web · release 2 · 2222222',
  );
  assert.equal(imageText(image, []), 'shop/web@aaaaaaaaaaaa');
  assert.equal(imageText('nginx:1.27', releases), 'nginx:1.27');
});

test('[CNS21] a certificate is valid only within its dates, and if it fits its route', () => {
  for (const [status, state] of [
    [{}, 'pending'],
    [{ error: 'no DNS record' }, 'invalid'],
    [{ notAfterMs: 9 }, 'valid'],
    [{ notAfterMs: 4 }, 'invalid'],
    [{ notAfterMs: 9, notBeforeMs: 6 }, 'invalid'],
    [{ notAfterMs: 9, error: 'rate limit' }, 'failing'],
    [{ notAfterMs: 9, error: 'another name', source: 'user' }, 'invalid'],
  ] as const) {
    assert.equal(certificateRow(CertificateStatus.create(status), 5).state, state);
  }
});

test("a release's row says whether it was rolled back", () => {
  const rows = [true, false].map((undone) =>
    releaseRow(Release.create({ outcome: 'failed', undone })),
  );
  assert.deepEqual(
    rows.map(({ isUndone }) => isUndone),
    [true, false],
  );
});
