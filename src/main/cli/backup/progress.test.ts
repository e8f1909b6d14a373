import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { until } from '../../../../test/support/until.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { BriefTerminal } from '../brief-terminal.ts';
import { FakeTerminal } from '../testing/control-socket.ts';
import { showProgress } from './progress.ts';

test("[BAK146] a log gets the step and each volume's bytes again and again", async () => {
  let nowMs = 0;
  const clock = { nowMs: () => nowMs, sleep: () => nextTurn().then(() => void (nowMs += 500)) };
  const volumes = [
    { id: 'db', name: 'db', progress: { bytes: 2 ** 20, totalBytes: 2 ** 30 } },
    { id: 'cache', name: 'cache' },
    { id: 'other', name: 'other', progress: { bytes: 1 } },
  ].map((each) => NamedVolume.create(each));
  const cluster = { clock, volumes: { ListNamedVolumes: () => Promise.resolve({ volumes }) } };
  const log = new FakeTerminal();
  const terminal = new BriefTerminal(log, clock);
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- it makes only this call
  using _ = showProgress(cluster as unknown as Cluster, terminal, ['db', 'cache'], () => 'Saving');
  await until('two lines', 10_000, () => log.stderr.split('\n').length > 2);
  assert.match(log.stderr, /^(?:\[\d+s] Saving; db: 1MiB of 1GiB\n)+$/);
});
