/** Damages the streams of `btrfs send`, and the blocks of a pool. As a program, it copies its input with one flipped byte. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { closeSync, fsyncSync, openSync, writeSync } from 'node:fs';
import { buffer } from 'node:stream/consumers';

/** The damage hits this text, wherever a file has it. */
export const VICTIM = 'a-row-that-must-not-change';
const HEADER = { stream: 17, command: 10, checksumAt: 6 } as const;

function crc32c(data: Buffer): number {
  let crc = 0;
  for (const byte of data) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return crc >>> 0;
}

/** @param isForged gives the command a matching checksum, as if the byte had flipped before that was computed */
export function flipInStream(stream: Buffer, isForged: boolean): Buffer {
  const at = stream.indexOf(VICTIM);
  assert.ok(at > 0, 'the stream has the victim');
  stream.write('A', at);
  for (let start = HEADER.stream, end = start; isForged && start < at; start = end) {
    end = start + HEADER.command + stream.readUInt32LE(start);
    if (end <= at) continue;
    stream.writeUInt32LE(0, start + HEADER.checksumAt);
    stream.writeUInt32LE(crc32c(stream.subarray(start, end)), start + HEADER.checksumAt);
  }
  return stream;
}

/** Without its last command, which says that it is complete, and the one before. */
export function truncateStream(stream: Buffer): Buffer {
  const starts: number[] = [];
  for (let at = HEADER.stream; at < stream.length; at += HEADER.command + stream.readUInt32LE(at))
    starts.push(at);
  return stream.subarray(0, starts.at(-2));
}

/** Writes to the pool's file, beneath the file system. */
export function flipOnDisk(poolPath: string): void {
  execFileSync('sync', ['-f', poolPath]);
  const found = execFileSync('grep', ['-obUaFz', VICTIM, `${poolPath}.img`], {
    encoding: 'latin1',
    env: { PATH: process.env['PATH'], LC_ALL: 'C' },
  });
  const file = openSync(`${poolPath}.img`, 'r+');
  for (const [at] of found.matchAll(/\d+/g)) writeSync(file, 'A', Number(at));
  fsyncSync(file);
  closeSync(file);
}

if (import.meta.main) process.stdout.write(flipInStream(await buffer(process.stdin), true));
