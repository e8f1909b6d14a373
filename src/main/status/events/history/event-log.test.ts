import assert from 'node:assert/strict';
import { appendFile, mkdtempDisposable, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { HistoryEvent } from '../../../../shared/wire/gen/events.ts';
import { silentLog } from '../../../log.ts';
import { Cipher, newDataKey } from '../../../cluster/raft/log/cipher.ts';
import { EventLog } from './event-log.ts';

async function place() {
  const temporary = await mkdtempDisposable(join(tmpdir(), 'skein-events-'));
  const directory = join(temporary.path, 'log');
  const options = { directory, cipher: new Cipher(newDataKey()), eventsMax: 100, log: silentLog };
  const clock = { ms: 1000 };
  const logs: EventLog[] = [];
  return {
    directory,
    clock,
    first: join(directory, '0000000000.log'),
    async open(): Promise<EventLog> {
      await logs.at(-1)?.close();
      const log = new EventLog({ ...options, nowMs: () => clock.ms });
      logs.push(log);
      await log.open();
      return log;
    },
    async [Symbol.asyncDispose]() {
      await logs.at(-1)?.close();
      await temporary.remove();
    },
  };
}

async function write(log: EventLog, ...names: readonly string[]): Promise<void> {
  log.append(names.map((name) => HistoryEvent.create({ name })));
  await log.flush();
}

const namesIn = async (log: EventLog): Promise<readonly string[]> =>
  (await Array.fromAsync(log.read(0))).flat().map(({ kind, name }) => kind || name);

test('[EVT9] the oldest events are dropped by count and by age', async () => {
  await using files = await place();
  const log = await files.open();
  const names = Array.from({ length: 120 }, (_, at) => String(at));
  for (const name of names) await write(log, name);
  assert.deepEqual(await namesIn(await files.open()), ['gap', ...names.slice(20)]);
  files.clock.ms += 15 * 86_400_000;
  const later = await files.open();
  await write(later, 'new');
  assert.deepEqual(await namesIn(later), ['gap', 'new']);
});

test('[EVT9] a torn or damaged record is a gap, and the others stay', async () => {
  await using files = await place();
  const log = await files.open();
  await write(log, 'a');
  await write(log, 'b');
  await appendFile(files.first, 'partial');
  await write(await files.open(), 'c');
  assert.deepEqual(await namesIn(await files.open()), ['a', 'b', 'gap', 'c']);
  const bytes = await readFile(files.first);
  bytes.writeUInt8(bytes.readUInt8(40) ^ 1, 40);
  await writeFile(files.first, bytes);
  assert.deepEqual(await namesIn(await files.open()), ['b', 'gap', 'c', 'gap']);
});

test('[EVT10] events wait for a failing disk, up to a limit', async () => {
  await using files = await place();
  const log = await files.open();
  await rm(files.directory, { recursive: true });
  await writeFile(files.directory, '');
  await write(log, 'a');
  await rm(files.directory);
  await write(log, 'b');
  const reopened = await files.open();
  assert.deepEqual(await namesIn(reopened), ['a', 'b']);
  for (let count = 0; count < 30_000; count += 1) reopened.append([HistoryEvent.create()]);
  const names = await namesIn(reopened);
  assert.deepEqual([names.length, names.at(-1)], [20_003, 'gap']);
});
