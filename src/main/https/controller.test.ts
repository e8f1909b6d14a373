import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IssuedCertificate } from '../../shared/wire/gen/certificates.ts';
import { Service } from '../../shared/wire/gen/objects.ts';
import { LeaderLab } from '../leader/testing/lab.ts';
import { CertificateController } from './controller.ts';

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
