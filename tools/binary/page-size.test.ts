import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSegments, padLastSegment } from './page-size.ts';

type Header = readonly [type: number, offset: number, address: number, memoryBytes: number];

function elfOf(...headers: readonly Header[]): Buffer {
  const elf = Buffer.alloc(64 + 56 * headers.length);
  elf.write('\u007FELF\u0002\u0001', 'latin1');
  elf.writeBigUInt64LE(64n, 32);
  elf.writeUInt16LE(56, 54);
  elf.writeUInt16LE(headers.length, 56);
  for (const [index, [type, offset, address, memoryBytes]] of headers.entries()) {
    const header = elf.subarray(64 + 56 * index);
    header.writeUInt32LE(type);
    header.writeBigUInt64LE(BigInt(offset), 8);
    header.writeBigUInt64LE(BigInt(address), 16);
    header.writeBigUInt64LE(BigInt(memoryBytes), 40);
  }
  return elf;
}

const CODE: Header = [1, 0, 0x40_0000, 0x1_2345];
const DATA: Header = [1, 0x2_d1f0, 0x42_d1f0, 0xf410];
const PADDED: Header = [1, 0x2_d1f0, 0x42_d1f0, 0x1_2e10];
const NOTE: Header = [4, 0x2fc, 0x40_02fc, 0x44];

test('only the last loaded segment is padded, until the build has added one', () => {
  const extended: Header = [1, 0x2_d1f0, 0x42_d1f0, 0x1_f410];
  const added: Header = [1, 0x3_d000, 0x44_d000, 8];
  const elf = elfOf(CODE, DATA, NOTE);
  const removePadding = padLastSegment(elf);
  assert.deepEqual(elf, elfOf(CODE, extended, NOTE));
  const built = elfOf(CODE, extended, added, NOTE);
  removePadding(built);
  assert.deepEqual(built, elfOf(CODE, DATA, added, NOTE));
  checkSegments(built);
});

test('a segment needs pages of its own, and the same place in a page as in the file', () => {
  checkSegments(elfOf(CODE, PADDED, [1, 0x4_0000, 0x44_0000, 0x508], NOTE));
  assert.throws(() => checkSegments(elfOf(CODE, DATA, [1, 0x3_d000, 0x43_d000, 8])), /0x43d000/);
  assert.throws(() => checkSegments(elfOf(CODE, DATA, [1, 0x3_d000, 0x44_0000, 8])), /0x440000/);
  assert.throws(() => checkSegments(Buffer.from('#!/bin/sh')), /not a 64-bit ELF file/);
});
