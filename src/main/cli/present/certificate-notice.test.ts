import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { IssuanceStatusState, NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { newKey, selfSigned } from '../../base/x509/certificates.ts';
import { certificateNotice } from './certificate-notice.ts';

const DAY_MS = 86_400_000;
const keyPem = await newKey();
const nowMs = Date.UTC(2030, 0, 1);

/** Of a node whose certificate lives 90 days, so many of which are left. */
function notice(daysLeft: number, state: NodeStatusState): string {
  const notAfterMs = nowMs + daysLeft * DAY_MS;
  const life = { notBeforeMs: notAfterMs - 90 * DAY_MS, notAfterMs };
  const certificate = Buffer.from(selfSigned(keyPem, 'node', life));
  return certificateNotice(Node.create({ status: { state }, certificate: { certificate } }), nowMs);
}

test('the end of a certificate is told 30 days ahead of nodes that are away, and of those that do not renew', () => {
  const { READY, DOWN } = NodeStatusState;
  assert.equal(notice(20, READY), '');
  assert.equal(notice(10, READY), 'its certificate expires in 10 days');
  assert.equal(notice(31, DOWN), '');
  assert.equal(notice(29, DOWN), 'its certificate expires in 4 weeks');
  assert.match(
    notice(-3, DOWN),
    /^its certificate expired 3 days ago: bring it back with "skein node add /,
  );
  assert.equal(certificateNotice(Node.create(), nowMs), '');
  const status = { state: IssuanceStatusState.PENDING, err: 'https://ca is away' };
  const waiting = Node.create({ certificate: { status } });
  assert.equal(
    certificateNotice(waiting, nowMs),
    'cannot issue its certificate: https://ca is away',
  );
});
