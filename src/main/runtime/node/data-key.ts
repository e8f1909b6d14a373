/**
 * The key that encrypts a manager's raft log. It is stored in the headers of the node's TLS key file (NODE8),
 * together with the progress of a rotation:
 *
 * 1. `raft-dek-needs-rotation` and the new key, `raft-dek-pending`, are written before that key is used.
 * 2. New entries are encrypted with the new key, and old entries are gradually re-encrypted.
 * 3. When nothing needs the old key, the pending key becomes `raft-dek` and both headers are removed.
 *
 * Each step is one write. After a crash at any point, the next start can decrypt the whole log and resumes the
 * rotation.
 */
import {
  MaybeEncryptedRecord,
  MaybeEncryptedRecordAlgorithm,
} from '../../../shared/wire/gen/types.ts';
import type { Headers } from '../../cluster/ca/encrypted-headers.ts';
import type { KeyFiles } from '../../cluster/ca/key-files.ts';
import type { Log } from '../../log.ts';
import { DATA_KEY_BYTES, newDataKey } from '../../cluster/raft/log/cipher.ts';
import { LmdbLog } from '../../cluster/raft/log/lmdb-log.ts';
import { TASK_KEY_HEADER } from './task-key.ts';

const HEADER = {
  current: 'raft-dek',
  pending: 'raft-dek-pending',
  needsRotation: 'raft-dek-needs-rotation',
} as const;

/** Set once the raft log contains a cluster. From then on, a missing log is an error. */
const BOOTSTRAPPED = 'skein-founded';

/** Set until the other managers have admitted a joining manager. */
const JOINING = 'skein-joining';

/** Set while the log is being wiped, so that the wipe resumes after a crash. */
const WIPING = 'skein-wiping';

/** The raft IDs that the node has had, in hexadecimal. */
const HELD = 'skein-raft-ids';

export type DataKeys = {
  readonly current: Uint8Array;
  /** The replacement key during a rotation. It encrypts all new writes. */
  readonly pending: Uint8Array | undefined;
  /** Whether a rotation has been requested and is incomplete. */
  readonly needsRotation: boolean;
};

function encodeKey(data: Uint8Array): string {
  const algorithm = MaybeEncryptedRecordAlgorithm.NONE;
  const record = MaybeEncryptedRecord.create({ algorithm, data });
  return Buffer.from(MaybeEncryptedRecord.encode(record)).toString('base64');
}

function decodeKey(header: string | undefined): Uint8Array | undefined {
  if (header === undefined) return undefined;
  const { data } = MaybeEncryptedRecord.decode(Buffer.from(header, 'base64'));
  if (data.length !== DATA_KEY_BYTES)
    throw new RangeError(`a raft encryption key must have ${DATA_KEY_BYTES} bytes`);
  return data;
}

/** Describes a corrupt header in a key file; undefined if there is none. */
export function headerProblem(headers: Headers): string | undefined {
  const names = [...Object.values(HEADER), BOOTSTRAPPED, JOINING, WIPING, HELD, TASK_KEY_HEADER];
  for (const [name, value] of Object.entries(headers)) {
    const isFlag = [HEADER.needsRotation, BOOTSTRAPPED, JOINING, WIPING].includes(name);
    const isWrong =
      (isFlag && value !== 'true' && value !== 'false') ||
      (name === HELD && !/^[0-9a-f]+( [0-9a-f]+)*$/.test(value));
    if (isWrong) return `header ${name} has the invalid value "${value}"`;
    const meant = names.find((known) => differsInOne(known, name));
    if (meant !== undefined) return `found header ${name} instead of ${meant}`;
  }
  return undefined;
}

const differsInOne = (a: string, b: string): boolean =>
  a.length === b.length && a.split('').filter((letter, at) => letter !== b[at]).length === 1;

/** Headers of a fresh data key. */
export const newDataKeyHeaders = (): Headers => ({ [HEADER.current]: encodeKey(newDataKey()) });

/** The data keys in the headers of a key file; undefined when there are none. */
export function dataKeysOf(headers: Headers): DataKeys | undefined {
  const current = decodeKey(headers[HEADER.current]);
  const pending = decodeKey(headers[HEADER.pending]);
  if (current === undefined) {
    if (pending === undefined) return undefined;
    throw new Error('there is a pending DEK, but no current DEK');
  }
  const asked = headers[HEADER.needsRotation] === 'true';
  return { current, pending, needsRotation: asked || pending !== undefined };
}

/** Opens the log in `directory`. A pending key encrypts writes as soon as it is in the key file. */
export const openRaftLog = (directory: string, { current, pending }: DataKeys): LmdbLog =>
  pending === undefined
    ? new LmdbLog(directory, current)
    : new LmdbLog(directory, pending, current);

/** Makes the next start rotate the key, unless a rotation completes first. */
export const ROTATION_REQUEST: Headers = { [HEADER.needsRotation]: 'true' };

/** Requests a rotation, and generates a pending key unless there is one. */
function rotationBegun(headers: Headers): Headers {
  const keys = dataKeysOf(headers);
  if (keys === undefined) throw new Error('the key file contains no raft encryption key');
  const pending = encodeKey(keys.pending ?? newDataKey(keys.current));
  return { ...headers, [HEADER.pending]: pending, [HEADER.needsRotation]: 'true' };
}

/** Makes the pending key the current key. */
function rotationDone(headers: Headers): Headers {
  const { [HEADER.pending]: pending, [HEADER.needsRotation]: _, ...others } = headers;
  if (pending === undefined) throw new Error('the pending raft encryption key is missing');
  return { ...others, [HEADER.current]: pending };
}

/** Headers of a fresh data key for a joining manager, whose log is empty until it is admitted. */
export const newJoiningHeaders = (): Headers => ({ ...newDataKeyHeaders(), [JOINING]: 'true' });

/** Whether this manager must join an existing cluster, and never bootstrap one. */
export const isJoining = (headers: Headers): boolean => headers[JOINING] === 'true';

/** Whether the log of this key has held a cluster. */
export const isBootstrapped = (headers: Headers): boolean => headers[BOOTSTRAPPED] === 'true';

/** The raft IDs that this node has had. They are kept when a log is wiped. */
export const raftIdsHeld = (headers: Headers): ReadonlySet<bigint> =>
  new Set((headers[HELD]?.split(' ') ?? []).map((hex) => BigInt(`0x${hex}`)));

/** The headers once the log contains a cluster in which the node has this raft ID. */
export function bootstrappedHeaders(headers: Headers, raftId: bigint): Headers {
  const { [JOINING]: _, ...others } = headers;
  const held = [...new Set([...raftIdsHeld(headers), raftId])].map((id) => id.toString(16));
  return { ...others, [BOOTSTRAPPED]: 'true', [HELD]: held.join(' ') };
}

/** Whether the log is being wiped, and so must not be used. */
export const isWiping = (headers: Headers): boolean => headers[WIPING] === 'true';

/** The headers while the log is being wiped. This cancels a pending join. */
export function wipingHeaders(headers: Headers): Headers {
  const { [JOINING]: _, ...others } = headers;
  return { ...others, [WIPING]: 'true' };
}

/** The headers of a node without a raft log. */
export function withoutDataKey(headers: Headers): Headers {
  const ours: ReadonlySet<string> = new Set([
    ...Object.values(HEADER),
    BOOTSTRAPPED,
    JOINING,
    WIPING,
  ]);
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !ours.has(name)));
}

/** Whether a raft log may exist. */
export const hasDataKey = (headers: Headers): boolean => headers[HEADER.current] !== undefined;

/** The part of the raft log that rotation needs. */
export type EncryptedLog = {
  readonly rekey: (key: Uint8Array) => AsyncIterable<void>;
};

export type DataKeyRotationOptions = {
  readonly keys: Pick<KeyFiles, 'load' | 'updateHeaders'>;
  readonly raftLog: EncryptedLog;
  readonly log: Log;
};

/** Replaces the data key of a log that is in use. */
export class DataKeyRotation {
  readonly #options: DataKeyRotationOptions;
  #running: Promise<void> | undefined;
  #stopped = false;

  constructor(options: DataKeyRotationOptions) {
    this.#options = options;
  }

  /**
   * Generates a key, re-encrypts the log in the background, and resolves when the old key is deleted. Concurrent
   * calls share one rotation.
   * @throws if a write fails or the node stops; the next start resumes the rotation
   */
  rotate(): Promise<void> {
    return (this.#running ??= this.#rotate().finally(() => {
      this.#running = undefined;
    }));
  }

  /** Resumes a rotation that a crash or a stop interrupted. */
  async resume(): Promise<void> {
    const stored = await this.#options.keys.load();
    if (dataKeysOf(stored?.headers ?? {})?.needsRotation !== true || this.#stopped) return;
    await this.rotate().catch((error: unknown) => {
      this.#options.log.error({ error }, 'cannot rotate the raft encryption key');
    });
  }

  /** Resolves when nothing is being written; the log may be closed then. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running?.catch(() => undefined); // the caller of `rotate` gets the error
  }

  async #rotate(): Promise<void> {
    const { keys, raftLog, log } = this.#options;
    this.#checkRunning();
    let pending: Uint8Array | undefined;
    await keys.updateHeaders((headers) => {
      const begun = rotationBegun(headers);
      pending = dataKeysOf(begun)?.pending;
      return begun;
    });
    if (pending === undefined) throw new Error('there is no pending key');
    log.debug({}, 're-encrypting the raft log with a new key');
    for await (const _ of raftLog.rekey(pending)) this.#checkRunning();
    await keys.updateHeaders(rotationDone);
    log.info({}, 'rotated the raft encryption key');
  }

  #checkRunning(): void {
    if (this.#stopped)
      throw new Error('the node is stopping; key rotation resumes at the next start');
  }
}
