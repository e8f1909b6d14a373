/**
 * Stores tasks in a directory until its disk takes no more: `node fill-disk.ts DIRECTORY`. Tells what was said then,
 * makes room, and tells whether the next task is taken.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskDatabase } from '../task-database.ts';

const KEY = new Uint8Array(32).fill(7);
const TASKS_MAX = 1000;

/** One that takes 10 kB. */
const task = (id: string): Task => {
  const container = { env: [`A=${'x'.repeat(10_000)}`] };
  return Task.create({ id, spec: { runtime: { case: 'container', value: container } } });
};

await using database = new TaskDatabase(process.argv[2] ?? '', KEY);
for (let i = 0; i < TASKS_MAX; i += 1) {
  try {
    await database.assign([task(`t${i}`)]);
  } catch (error) {
    process.stdout.write(`${String(error)}\n`);
    break;
  }
}
// Whatever LMDB still rejects comes now.
await sleep(100);
// One by one: what a write has freed is there for the one after the next.
for (const id of database.ids().slice(0, 20)) await database.remove([id]);
await database.assign([task('again')]);
process.stdout.write(`taken: ${database.has('again')}\n`);
