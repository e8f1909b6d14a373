import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { SILENCE, SilenceWatch } from './silence-watch.ts';

function watched(t: TestContext, retransmits: number) {
  t.mock.timers.enable({ apis: ['setInterval'] });
  const peer = { bytes: 0, probes: 0, isGivenUp: false };
  const connection = {
    bytesRead: () => peer.bytes,
    retransmits: () => retransmits,
    probe: () => void (peer.probes += 1),
    onSilent: () => void (peer.isGivenUp = true),
  };
  const watch = new SilenceWatch(connection, SILENCE);
  watch.begin();
  return { peer, watch };
}

test('[SIL1] a host that acknowledges nothing is given up, even after its call has timed out', (t) => {
  const { peer, watch } = watched(t, 3);
  watch.end();
  t.mock.timers.tick(SILENCE.hostMs);
  assert.ok(peer.isGivenUp);
});

test('[SIL1] a busy process gets one probe, and more time', (t) => {
  const { peer } = watched(t, 0);
  t.mock.timers.tick(SILENCE.processMs - 1);
  assert.deepEqual(peer, { bytes: 0, probes: 1, isGivenUp: false });
  t.mock.timers.tick(1);
  assert.ok(peer.isGivenUp);
});

test('[SIL1] a lossy link on which bytes still arrive is kept', (t) => {
  const { peer } = watched(t, 3);
  for (let round = 0; round < 20; round += 1) {
    peer.bytes += 1;
    t.mock.timers.tick(SILENCE.hostMs);
  }
  assert.equal(peer.isGivenUp, false);
});

test('[SIL2] a connection without calls is not probed', (t) => {
  const { peer, watch } = watched(t, 0);
  peer.bytes += 1;
  watch.end();
  t.mock.timers.tick(SILENCE.processMs);
  assert.deepEqual(peer, { bytes: 1, probes: 0, isGivenUp: false });
});
