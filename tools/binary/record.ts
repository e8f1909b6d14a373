/**
 * Lets a plain Node run what the executable will carry, `node --require record.ts PARTS/boot.cjs WORDS`, and
 * keeps the code that V8 compiled meanwhile: the functions that such a run needs, and no others.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import sea from 'node:sea';
import v8 from 'node:v8';
import vm from 'node:vm';
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads';

const PARTS = 'folder of the parts';
if (isMainThread) setEnvironmentData(PARTS, dirname(process.argv[1] ?? ''));
const known = getEnvironmentData(PARTS);
const parts = typeof known === 'string' ? known : '';
let cache = '';

sea.getRawAsset = (name) => {
  if (name.endsWith('.cache')) cache = join(parts, name);
  const path = join(parts, name);
  return existsSync(path) ? new Uint8Array(readFileSync(path)).buffer : new ArrayBuffer(0);
};

vm.Script = class extends vm.Script {
  constructor(...options: ConstructorParameters<typeof vm.Script>) {
    super(...options);
    if (isMainThread) process.on('exit', () => writeFileSync(cache, this.createCachedData()));
  }
};

// A cache fits only the flags that it is made under: those of the start, before a node tunes its collector.
Object.assign(v8, { setFlagsFromString: () => undefined });
