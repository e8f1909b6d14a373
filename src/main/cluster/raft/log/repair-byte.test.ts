import assert from 'node:assert/strict';
import { test } from 'node:test';
import { crc32 } from 'node:zlib';
import { Random } from '../../../../shared/kit/random.ts';
import { repairByte } from './repair-byte.ts';

test('[LOG18] one changed byte is found wherever it stands, and so is a changed checksum', () => {
  const random = new Random(7n);
  for (let i = 0; i < 300; i += 1) {
    const bytes = Buffer.from(
      Array.from({ length: 1 + random.below(900) }, () => random.below(256)),
    );
    const checksum = crc32(bytes);
    const changed = Buffer.from(bytes);
    changed[random.below(bytes.length)]! ^= 1 + random.below(255);
    assert.deepEqual(repairByte(changed, checksum), bytes);
    const wrong = (checksum ^ ((1 + random.below(255)) << (8 * random.below(4)))) >>> 0;
    assert.deepEqual(repairByte(bytes, wrong), bytes);
  }
});

test('[LOG18] a torn record is not repaired as if one byte had changed', () => {
  const bytes = Buffer.alloc(600, 'torn');
  const checksum = crc32(bytes);
  assert.equal(repairByte(bytes.fill(0, 512), checksum), undefined);
});
