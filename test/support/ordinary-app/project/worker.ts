/** Records the checksum of each queued upload. On SIGTERM it finishes its job first. */
import { hash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { query } from './pool.ts';
import { redis } from './redis.ts';

const release = readFileSync('release', 'utf8');
const stop = new AbortController();
process.on('SIGTERM', () => stop.abort());

async function work(name: string): Promise<void> {
  // The long job: NAME.part1 takes until NAME.part2 has been uploaded.
  while (name.endsWith('.part1') && !existsSync(`/uploads/${name.slice(0, -1)}2`)) {
    await redis(`SET worker ${stop.signal.aborted ? 'stopping' : 'busy'}:${name}`);
    await sleep(500);
  }
  const sum = hash('sha256', readFileSync(`/uploads/${name}`));
  await query('UPDATE uploads SET sha256 = $2, release = $3 WHERE name = $1', name, sum, release);
  await redis(`LREM jobs 1 ${name}`);
}

while (!stop.signal.aborted) {
  try {
    // A job stays in the queue until it is done.
    const name = await redis('BLMOVE jobs jobs LEFT LEFT 1');
    if (name !== undefined) await work(name);
  } catch (error) {
    process.stderr.write(`${String(error)}\n`);
    await sleep(1000);
  }
}
