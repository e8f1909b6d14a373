import assert from 'node:assert/strict';
import { fstatSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { test } from 'node:test';
import { handoverData } from '../../../../test/support/handover.ts';
import { offer, takeOffers } from './offers.ts';
import { closeDescriptor } from './pass-descriptors.ts';

test('[MSH16] more descriptors than one message holds arrive under their names', async (t) => {
  const place = { ...handoverData(t), thread: 'mesh' } as const;
  await using one = await open(import.meta.filename);
  await using other = await open(import.meta.dirname);
  const offered = new Map(
    Array.from({ length: 600 }, (_, port) => [
      `udp :: ${port}`,
      port % 7 === 0 ? one.fd : other.fd,
    ]),
  );
  t.after(offer(place, () => offered, assert.ifError));
  const taken = new Map<string, number>();
  await takeOffers(place, taken);
  const [expected, actual] = [offered, taken].map((all) =>
    Array.from(all, ([name, fd]) => [name, fstatSync(fd).ino]),
  );
  for (const fd of taken.values()) closeDescriptor(fd);
  assert.deepEqual(actual, expected);
});
