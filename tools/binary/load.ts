/** Runs a script that the executable carries, and gives it what source finds in files: add-ons, and the start of a thread. */
import { mkdtempSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getRawAsset } from 'node:sea';
import vm from 'node:vm';
import { CACHED, type Main } from './carrier.ts';

const asset = (name: string): Buffer => Buffer.from(getRawAsset(name));

// What a command that asks a manager has no use for is loaded where it is used.
const threads = () => process.getBuiltinModule('node:worker_threads');

/** A library that is loaded has no file: nothing is unpacked, shared with other users or left behind. */
function openInMemory(name: string): number {
  const signature = { arguments: ['string', 'u32'], return: 'i32' } as const;
  const { functions } = process
    .getBuiltinModule('node:ffi')
    .dlopen(null, { memfd_create: signature });
  const CLOSE_ON_EXEC = 1;
  const fd = functions.memfd_create(name, CLOSE_ON_EXEC);
  if (fd < 0) throw new Error('this kernel keeps no files in memory');
  writeSync(fd, asset(name));
  return fd;
}

/**
 * One descriptor of an add-on for all threads. It is never closed: the loader knows libraries by their
 * path, and the next one under the same number would be taken for this one.
 */
function descriptorOf(name: string): number {
  const known = threads().getEnvironmentData(name);
  if (typeof known === 'number') return known;
  const fd = openInMemory(name);
  threads().setEnvironmentData(name, fd);
  return fd;
}

const addons = new Map<string, unknown>();

function addon(name: string): unknown {
  if (addons.has(name)) return addons.get(name);
  const module = { exports: {} };
  try {
    process.dlopen(module, `/proc/self/fd/${descriptorOf(name)}`);
  } catch {
    // No /proc, or no such files: then a file of our own, for as long as it takes to load.
    const folder = mkdtempSync(join(tmpdir(), 'skein-'));
    try {
      writeFileSync(join(folder, name), asset(name), { mode: 0o500 });
      process.dlopen(module, join(folder, name));
    } finally {
      rmSync(folder, { recursive: true });
    }
  }
  addons.set(name, module.exports);
  return module.exports;
}

/** Scripts shrink to about a quarter. */
const COMPRESSION_MAX = 8;

function textOf(script: string): string {
  if (CACHED.includes(script)) return asset(`${script}.cjs`).toString('latin1');
  const { zstdDecompressSync } = process.getBuiltinModule('node:zlib');
  const compressed = asset(`${script}.zst`);
  // One chunk for all of it. Many small ones would leave holes in the C heap, which later allocations keep resident.
  const chunkSize = COMPRESSION_MAX * compressed.length;
  return zstdDecompressSync(compressed, { chunkSize }).toString('latin1');
}

const modules = new Map<string, { exports: unknown }>();

/** Runs a script, unless this thread has done so, and returns its exports. */
export function load(name: string): unknown {
  const known = modules.get(name);
  if (known !== undefined) return known.exports;
  const script = new vm.Script(textOf(name), {
    filename: `/$skein/${name}.cjs`,
    ...(CACHED.includes(name) && { cachedData: asset(`${name}.cache`) }),
  });
  if (script.cachedDataRejected === true && process.env['SKEIN_DEBUG'] !== undefined) {
    process.stderr.write('skein: the code cache does not fit this Node; it starts slowly\n');
  }
  const main: Main = script.runInThisContext();
  const module = { exports: {} };
  const thread = (): string => textOf('thread');
  main(require, { addon, load, thread }, module, module.exports);
  modules.set(name, module);
  return module.exports;
}
