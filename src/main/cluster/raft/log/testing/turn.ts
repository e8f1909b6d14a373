/**
 * One version's turn on a log, which ends with SIGKILL: `node turn.ts MODULE DIRECTORY OPTIONS`.
 * MODULE is that version's `lmdb-log.ts`, and OPTIONS is a `Turn` as JSON.
 */
import { Entry, HardState } from '../../../../../shared/wire/gen/raftpb.ts';
import type { Persist } from '../../core/ready.ts';
import { EncryptedDatabase } from '../encrypted-database.ts';
import type { LmdbLog } from '../lmdb-log.ts';

export const OLD_KEY = new Uint8Array(32).fill(1);
export const NEW_KEY = new Uint8Array(32).fill(2);

export type Turn = {
  readonly saves: number;
  /** Opens the log as during a key rotation. */
  readonly rotates?: boolean;
  /** Ends early. Step 1 is before this version's first transaction, 2 after it, and so on. */
  readonly killAtStep?: number;
};

/** Each save has its own term and vote, so that a lost hard state shows too. */
export const saveOf = (index: number, bytes = 100): Persist => ({
  hardState: HardState.create({ term: index, vote: BigInt(index), commit: index }),
  snapshot: null,
  entries: [Entry.create({ index, term: index, data: Buffer.alloc(bytes, index) })],
  mustSync: true,
});

const die = (): void => void process.kill(process.pid, 'SIGKILL');

function dieAtStep(last: number): void {
  let steps = 0;
  const step = (): void => void ((steps += 1) === last && die());
  // oxlint-disable-next-line typescript/unbound-method -- it is called with its object
  const { write } = EncryptedDatabase.prototype;
  EncryptedDatabase.prototype.write = async function (puts) {
    step();
    await write.call(this, puts);
    step();
  };
}

if (import.meta.main) {
  const [, , module = '', directory = '', options = ''] = process.argv;
  const { saves, rotates = false, killAtStep }: Turn = JSON.parse(options);
  const { LmdbLog: Log }: { LmdbLog: typeof LmdbLog } = await import(module);
  if (killAtStep !== undefined) dieAtStep(killAtStep);
  const log = rotates ? new Log(directory, NEW_KEY, OLD_KEY) : new Log(directory, OLD_KEY);
  for (let i = 0; i < saves; i += 1) await log.save(saveOf(log.lastIndex() + 1));
  die();
}
