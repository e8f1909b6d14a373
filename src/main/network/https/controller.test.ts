import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IssuedCertificate, StoredCertificate } from '../../../shared/wire/gen/certificates.ts';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { LeaderLab } from '../../orchestration/leader/testing/lab.ts';
import { CertificateController } from './controller.ts';
import {
  issueAtMs,
  withEarlyRetry,
  withFailure,
  withIssued,
  withPlausibleTimes,
} from './core/schedule.ts';

const HOUR = 3_600_000;

test("[CRT5] renewals follow the host's clock while the leader's clock is ahead of it", async () => {
  const lab = new LeaderLab();
  const wallMs = (): number => lab.time.nowMs() + lab.clockErrorMs;
  const annotations = { name: 'web', labels: { 'com.skein.route.0': 'a.test' } };
  lab.clockErrorMs = 100 * HOUR;
  await lab.write((tx) => tx.services.create(Service.create({ id: 'web', spec: { annotations } })));
  lab.clockErrorMs = 0;
  const startMs = wallMs();
  const issuedAtMinutes: number[] = [];
  const local = async (): Promise<IssuedCertificate> => {
    issuedAtMinutes.push(Math.round((wallMs() - startMs) / 60_000));
    return IssuedCertificate.create({ notBeforeMs: wallMs(), notAfterMs: wallMs() + 3 * HOUR });
  };
  lab.lead(
    () => [],
    (term) => [new CertificateController(term, wallMs, { local, acme: () => assert.fail() })],
  );
  await lab.pass(5 * HOUR);
  assert.deepEqual(issuedAtMinutes, [0, 120, 240]);
});

test('[CRT16] a certificate from a clock that was ahead is replaced once, without another change', async () => {
  const lab = new LeaderLab();
  const wallMs = (): number => lab.time.nowMs() + lab.clockErrorMs;
  const annotations = { name: 'web', labels: { 'com.skein.route.0': 'a.test' } };
  await lab.write((tx) => tx.services.create(Service.create({ id: 'web', spec: { annotations } })));
  const errors: number[] = [];
  const local = async (): Promise<IssuedCertificate> => {
    errors.push(lab.clockErrorMs / HOUR);
    return IssuedCertificate.create({ notBeforeMs: wallMs(), notAfterMs: wallMs() + 90 * HOUR });
  };
  lab.lead(
    () => [],
    (term) => [new CertificateController(term, wallMs, { local, acme: () => assert.fail() })],
  );
  for (const hours of [0, 70, 0]) {
    lab.clockErrorMs = hours * HOUR;
    await lab.pass(180_000);
  }
  assert.deepEqual(errors, [0, 70, 0]);
});

test('[CRT16] waits from a clock that was ahead end, and a clock that is behind orders nothing', () => {
  const authority = { directory: '', digest: '' };
  const dueAt = (stored: StoredCertificate, hour: number): number =>
    issueAtMs(withPlausibleTimes(stored, hour * HOUR), authority) / HOUR;
  const empty = StoredCertificate.create({ source: 'acme' });
  const failed = withFailure(
    empty,
    { reason: 'no', retryAfterMs: 48 * HOUR },
    authority,
    1000 * HOUR,
  );
  assert.deepEqual([dueAt(failed, 1000), dueAt(failed, 1)], [1048, 0]);
  const issued = IssuedCertificate.create({ notBeforeMs: 100 * HOUR, notAfterMs: 190 * HOUR });
  const late = withIssued(empty, issued, 1000 * HOUR);
  assert.deepEqual([dueAt(late, 1000), dueAt(late, 101)], [1001, 0]);
  assert.equal(dueAt(withIssued(empty, issued, HOUR), 1), 160);
});

test('[CRT6] attempts are frequent around the expiry', () => {
  const authority = { directory: '', digest: '' };
  const stored = StoredCertificate.create({
    issued: { notAfterMs: 24 * HOUR },
    failure: { count: 9 },
  });
  const next = (hour: number): number =>
    issueAtMs(
      withFailure(stored, { reason: 'no', retryAfterMs: 0 }, authority, hour * HOUR),
      authority,
    ) / HOUR;
  assert.deepEqual([16, 23.5, 26, 100].map(next), [18, 23.75, 26.5, 106]);
});

test('[CRT6] a shortened backoff allows five attempts in the first hour', () => {
  const authority = { directory: '', digest: '' };
  for (const issued of [{ notAfterMs: 0 }, undefined]) {
    let stored = StoredCertificate.create({ issued });
    const minutes = Array.from({ length: 7 }, () => {
      const nowMs = issueAtMs(stored, authority);
      stored = withFailure(stored, { reason: 'no', retryAfterMs: 0 }, authority, nowMs);
      if (issued === undefined) stored = withEarlyRetry(stored, nowMs);
      return nowMs / 60_000;
    });
    assert.deepEqual(minutes, [0, 1, 6, 21, 36, 60, 75]);
  }
});

test('[CRT6] a deploy ends a long backoff, but deploys in a loop cause four attempts an hour', async () => {
  const lab = new LeaderLab();
  const wallMs = (): number => lab.time.nowMs();
  const startMs = wallMs();
  const minutes: number[] = [];
  const local = (): Promise<IssuedCertificate> => {
    minutes.push(Math.round((wallMs() - startMs) / 60_000));
    return Promise.reject(new Error('no'));
  };
  lab.lead(
    () => [],
    (term) => [new CertificateController(term, wallMs, { local, acme: () => assert.fail() })],
  );
  for (const [at, pause] of [50, 1, 1, 60].entries()) {
    const annotations = { name: `web${at}`, labels: { 'com.skein.route.0': `a.test/${at}` } };
    await lab.write((tx) =>
      tx.services.create(Service.create({ id: `web${at}`, spec: { annotations } })),
    );
    await lab.pass(pause * 60_000);
  }
  assert.deepEqual(minutes, [0, 1, 6, 21, 50, 65]);
});

test('[CRT6] a new leader keeps the backoff', async () => {
  const lab = new LeaderLab();
  const wallMs = (): number => lab.time.nowMs();
  const annotations = { name: 'web', labels: { 'com.skein.route.0': 'a.test' } };
  await lab.write((tx) => tx.services.create(Service.create({ id: 'web', spec: { annotations } })));
  const startMs = wallMs();
  const minutes: number[] = [];
  const local = (): Promise<IssuedCertificate> => {
    minutes.push(Math.round((wallMs() - startMs) / 60_000));
    return Promise.reject(new Error('no'));
  };
  for (const pause of [3, 7, 30, 50]) {
    lab.lead(
      () => [],
      (term) => [new CertificateController(term, wallMs, { local, acme: () => assert.fail() })],
    );
    await lab.pass(pause * 60_000);
  }
  assert.deepEqual(minutes, [0, 1, 6, 21, 81]);
});
