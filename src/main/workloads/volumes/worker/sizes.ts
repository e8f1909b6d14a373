/** Measures volumes of any size with `du`: one at a time, at low priority, and more rarely the longer that takes. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { run, RunError } from '../../../../shared/host/run.ts';
import { hasPool } from '../../../../shared/host/pool/has-pool.ts';
import { pooledDataPath } from '../../../../shared/model/data/pool.ts';
import type { MeasuredVolume } from '../../../../shared/wire/gen/volume_jobs.ts';

const EVERY_MS = 10 * 60_000;
/** A new volume is still being filled when it is first measured. */
const FIRST_AGAIN_MS = 60_000;
/** The pause after a measurement is at least this multiple of its duration. */
const IDLE_FACTOR = 100;
const TIMEOUT_MS = 24 * 60 * 60_000;

type Size = { readonly bytes: number | undefined; readonly dueMs: number };

/** Undefined if the directory is missing. A file that vanishes meanwhile is an error of `du`, but leaves a total. */
async function diskUsage(path: string, signal: AbortSignal): Promise<number | undefined> {
  const args = ['-c', 'exec nice -n 19 du -skx -- "$1" 2>/dev/null', 'sh', path];
  const stdout = await run('sh', args, {
    signal,
    timeoutMs: TIMEOUT_MS,
    isUnprotected: true,
  }).catch((error: unknown) => (error instanceof RunError ? error.stdout : ''));
  const kib = /^\d+/.exec(stdout)?.[0];
  return kib === undefined ? undefined : Number(kib) * 1024;
}

/** Docker keeps a volume's options in a file. Only a volume with options can be in the pool. */
export async function dataPathOf(root: string, name: string): Promise<string> {
  const own = join(root, 'volumes', name);
  const isPooled = (await hasPool(root)) && existsSync(join(own, 'opts.json'));
  return isPooled ? pooledDataPath(root, name) : join(own, '_data');
}

export class VolumeSizes {
  readonly #sizes = new Map<string, Size>();
  readonly #onChange: () => void;
  #names: readonly string[] = [];
  #isMeasuring = false;

  constructor(onChange: () => void) {
    this.#onChange = onChange;
  }

  get measured(): readonly MeasuredVolume[] {
    return this.#names.flatMap((name) => {
      const bytes = this.#sizes.get(name)?.bytes;
      return bytes === undefined ? [] : [{ name, bytes }];
    });
  }

  /** The volumes that the leader wants to know about. */
  want(names: readonly string[]): void {
    this.#names = names.filter((name) => /^\w[\w.-]*$/.test(name));
    for (const name of this.#sizes.keys()) if (!names.includes(name)) this.#sizes.delete(name);
  }

  /** Measures those that are due. Never rejects. @param root the engine's data directory */
  async refresh(root: string, signal: AbortSignal): Promise<void> {
    if (this.#isMeasuring) return;
    this.#isMeasuring = true;
    for (const name of this.#names) {
      const [known, startMs] = [this.#sizes.get(name), performance.now()];
      if (known !== undefined && startMs < known.dueMs) continue;
      const bytes = await diskUsage(await dataPathOf(root, name), signal);
      if (signal.aborted) break;
      const everyMs = known?.bytes === undefined ? FIRST_AGAIN_MS : EVERY_MS;
      const dueMs = startMs + Math.max(everyMs, IDLE_FACTOR * (performance.now() - startMs));
      this.#sizes.set(name, { bytes, dueMs });
      this.#onChange();
    }
    this.#isMeasuring = false;
  }
}
