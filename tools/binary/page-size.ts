/**
 * Makes the executable fit every page size of Linux on arm64: 4, 16 and 64 KiB.
 *
 * `node --build-sea` adds a read-only segment just after Node's writable data. With larger
 * pages the kernel maps it over the end of that data, and the process crashes when it writes there.
 */
import assert from 'node:assert/strict';

const PAGE_BYTES = 65_536n;
const PT_LOAD = 1;

/** Byte offsets in the file header, and in a program header, of a 64-bit ELF file. */
const FILE = { headers: 32, headerBytes: 54, headerCount: 56 } as const;
const SEGMENT = { type: 0, offset: 8, address: 16, memoryBytes: 40 } as const;

type Segment = {
  /** A view of its program header. */
  readonly header: Buffer;
  readonly offset: bigint;
  readonly address: bigint;
  readonly end: bigint;
};

/** The segments that the kernel maps, in the order of their addresses. */
function segmentsOf(elf: Buffer): readonly Segment[] {
  assert.equal(elf.toString('latin1', 0, 6), '\u007FELF\u0002\u0001', 'not a 64-bit ELF file');
  const first = Number(elf.readBigUInt64LE(FILE.headers));
  return Array.from({ length: elf.readUInt16LE(FILE.headerCount) }, (_, index) =>
    elf.subarray(first + index * elf.readUInt16LE(FILE.headerBytes)),
  )
    .filter((header) => header.readUInt32LE(SEGMENT.type) === PT_LOAD)
    .map((header) => {
      const address = header.readBigUInt64LE(SEGMENT.address);
      const end = address + header.readBigUInt64LE(SEGMENT.memoryBytes);
      return { header, offset: header.readBigUInt64LE(SEGMENT.offset), address, end };
    });
}

const pageStart = (address: bigint): bigint => address - (address % PAGE_BYTES);

/**
 * Extends the zero-filled end of Node's data by a page, in place. The returned function removes that padding from the
 * built file, which leaves a gap before the added segment, even if the build has shifted the others.
 */
export function padLastSegment(elf: Buffer): (built: Buffer) => void {
  const index = segmentsOf(elf).length - 1;
  const grow = (file: Buffer, bytes: bigint): void => {
    const { header, address, end } = segmentsOf(file)[index] ?? assert.fail('there is no segment');
    header.writeBigUInt64LE(end - address + bytes, SEGMENT.memoryBytes);
  };
  grow(elf, PAGE_BYTES);
  return (built) => grow(built, -PAGE_BYTES);
}

/** @throws AssertionError if two segments share a page, or a segment cannot be mapped from its place in the file. */
export function checkSegments(elf: Buffer): void {
  let previousEnd = 0n;
  for (const { offset, address, end } of segmentsOf(elf)) {
    assert(
      pageStart(address) >= previousEnd && (address - offset) % PAGE_BYTES === 0n,
      `the segment at 0x${address.toString(16)} does not fit pages of 64 KiB`,
    );
    previousEnd = end;
  }
}
