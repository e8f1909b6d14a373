/**
 * A manager's files: the raft log, and its encryption key in the headers of the node's key file. Each is useless
 * without the other, so every step leaves a state from which the next start can recover.
 */
import assert from 'node:assert/strict';
import { hkdfSync } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Env } from '../../../shared/kit/env.ts';
import { foundCluster } from '../../cluster/ca/bootstrap.ts';
import type { Headers } from '../../cluster/ca/encrypted-headers.ts';
import type { KeyFiles } from '../../cluster/ca/key-files.ts';
import type { RootCa } from '../../cluster/ca/root.ts';
import type { SecurityContext } from '../../cluster/ca/security-context.ts';
import type { HistoryFiles } from '../../status/events/history/history.ts';
import { blobsDirectory } from '../../workloads/images/files.ts';
import { DamagedFileError } from '../../base/kit/damaged-file.ts';
import type { Log } from '../../log.ts';
import { DecryptError } from '../../cluster/raft/log/cipher.ts';
import type { LmdbLog } from '../../cluster/raft/log/lmdb-log.ts';
import { JOIN_AGAIN, REMEDY } from '../../cluster/raft/log/remedy.ts';
import { Reserve } from '../../cluster/raft/log/reserve.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { Lock, type LockOptions } from './lock.ts';
import {
  type DataKeys,
  DataKeyRotation,
  dataKeysOf,
  bootstrappedHeaders,
  hasDataKey,
  isBootstrapped,
  isJoining,
  isWiping,
  newDataKeyHeaders,
  newJoiningHeaders,
  openRaftLog,
  raftIdsHeld,
  wipingHeaders,
  withoutDataKey,
} from './data-key.ts';
import { readPeers } from './peers-file.ts';
import { loadTaskKey } from './task-key.ts';
import { UPGRADE_BACKUPS } from '../../../shared/model/backups/backups.ts';
import { SSH_ADDRESS_FILE } from '../../../shared/model/tokens.ts';

/** A manager's raft log is missing, and with it this manager's copy of the cluster state. */
export class LogLostError extends Error {
  override readonly name = 'LogLostError';

  constructor(
    directory: string,
    remedy = 'restore it from a copy, or start with a new --state-dir to initialize a new cluster',
  ) {
    super(`the raft log of this manager is missing from ${join(directory, 'log.mdb')}; ${remedy}`);
  }
}

/** What a manager starts with. */
export type OpenLog = {
  readonly log: LmdbLog;
  /** Other managers must admit this one first. */
  readonly joins: boolean;
  /** The root CA and its key, if a new cluster is to be bootstrapped in the log. */
  readonly bootstrapped?: RootCa;
};

export class ManagerFiles {
  readonly #directory: string;
  readonly #stateDir: string;
  readonly #keys: KeyFiles;

  constructor(stateDir: string, keys: KeyFiles) {
    this.#stateDir = stateDir;
    this.#directory = join(stateDir, 'raft');
    this.#keys = keys;
  }

  /**
   * Opens the existing log, or an empty one for a joining manager. Undefined if a cluster must be bootstrapped.
   * @throws LogLostError; DamagedFileError; Error if the log's key is missing
   */
  async open(): Promise<OpenLog | undefined> {
    const stored = await this.#keys.load();
    try {
      return await this.#open(stored);
    } catch (error) {
      const isUnusable = error instanceof DamagedFileError || error instanceof LogLostError;
      if (!isUnusable || (await readPeers(this.#stateDir)).length < 2) throw error;
      const remedy = `${JOIN_AGAIN}. If the other managers have no quorum, see "Disaster recovery" in the manual`;
      if (error instanceof LogLostError) throw new LogLostError(this.#directory, remedy);
      throw new DamagedFileError(error.path, error.what, remedy, { cause: error.cause });
    }
  }

  async #open(stored: { readonly headers: Headers } | undefined): Promise<OpenLog | undefined> {
    const dataKeys = this.#dataKeys(stored?.headers ?? {});
    if (dataKeys === undefined) {
      if (stored === undefined) return undefined;
      throw new Error(`the node key file in ${this.#stateDir} contains no raft encryption key`);
    }
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    const log = this.#openLog(dataKeys);
    if (log.member() !== undefined) return { log, joins: false };
    if (isJoining(stored?.headers ?? {})) return { log, joins: true };
    await log[Symbol.asyncDispose]();
    if (isBootstrapped(stored?.headers ?? {})) throw new LogLostError(this.#directory);
    return undefined;
  }

  #dataKeys(headers: Headers): DataKeys | undefined {
    try {
      return dataKeysOf(headers);
    } catch (cause) {
      throw new DamagedFileError(this.#keyPath, 'invalid raft encryption key', REMEDY, { cause });
    }
  }

  /** A wrong key cannot be distinguished from a corrupt log, so the error names both files. */
  #openLog(dataKeys: DataKeys): LmdbLog {
    try {
      return openRaftLog(this.#directory, dataKeys);
    } catch (error) {
      const cause = error instanceof DamagedFileError ? error.cause : undefined;
      if (!(cause instanceof DecryptError)) throw error;
      const files = `${join(this.#directory, 'log.mdb')} or its key in ${this.#keyPath}`;
      throw new DamagedFileError(files, cause.message, REMEDY, { cause });
    }
  }

  get #keyPath(): string {
    return join(this.#stateDir, 'certificates', 'swarm-node.key');
  }

  /**
   * Creates the identity and the empty log of a new cluster. The cluster exists only once the log has its member,
   * so an earlier attempt's files can be deleted; its certificate would not match the new root CA.
   */
  async found(env: Env): Promise<OpenLog & { readonly security: SecurityContext }> {
    for (const leftover of [this.#directory, join(this.#stateDir, 'certificates')]) {
      await rm(leftover, { recursive: true, force: true });
    }
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    // The log's key is written together with the identity.
    const headers = newDataKeyHeaders();
    const { security, root } = await foundCluster(this.#keys, env, headers);
    const dataKeys = dataKeysOf(headers);
    assert(dataKeys !== undefined, 'a new identity must have a raft encryption key');
    const log = openRaftLog(this.#directory, dataKeys);
    return { log, joins: false, bootstrapped: root, security };
  }

  /**
   * From now on an empty log means data loss and must not bootstrap a new cluster. Also records the raft ID, under
   * which this node may have voted.
   */
  async markBootstrapped(raftId: bigint): Promise<void> {
    const stored = await this.#keys.load();
    if (stored === undefined) return;
    if (isBootstrapped(stored.headers) && raftIdsHeld(stored.headers).has(raftId)) return;
    await this.#keys.updateHeaders((headers) => bootstrappedHeaders(headers, raftId));
  }

  async raftIdsHeld(): Promise<ReadonlySet<bigint>> {
    return raftIdsHeld((await this.#keys.load())?.headers ?? {});
  }

  /**
   * The event history is inside the raft directory, so it is removed with the log. Its key is derived from the task
   * key, which autolock protects and which is never rotated.
   */
  async history(): Promise<HistoryFiles> {
    const key = hkdfSync('sha256', await loadTaskKey(this.#keys), '', 'skein-events', 32);
    return { directory: join(this.#directory, 'events'), key: new Uint8Array(key) };
  }

  get imagesDirectory(): string {
    return blobsDirectory(this.#stateDir);
  }

  get sshAddressFile(): string {
    return join(this.#stateDir, SSH_ADDRESS_FILE);
  }

  reserve(log: Log): Reserve {
    return new Reserve(this.#directory, log);
  }

  /** Replaces the key of an open log. */
  rotation(raftLog: LmdbLog, log: Log): DataKeyRotation {
    return new DataKeyRotation({ keys: this.#keys, raftLog, log });
  }

  /** Applies the cluster's autolock setting to the files. */
  lock(store: LockOptions['store'], rotation: DataKeyRotation, log: Log): Lock {
    const rotateDataKey = (): Promise<void> => rotation.rotate();
    const removeBackups = (): Promise<void> =>
      rm(join(this.#stateDir, UPGRADE_BACKUPS), { recursive: true, force: true });
    return new Lock({ store, keys: this.#keys, rotateDataKey, removeBackups, log });
  }

  /** Completes a wipe that a crash interrupted, and removes a manager's leftover files from a worker. */
  async settle(role: Role): Promise<void> {
    const headers = (await this.#keys.load())?.headers ?? {};
    const leftover = hasDataKey(headers) || existsSync(this.#directory);
    if (isWiping(headers) || (role === Role.WORKER && leftover)) await this.wipe(role);
  }

  /** Removes the log of a node without an identity, because no key can decrypt it. */
  async removeLeftover(): Promise<void> {
    await rm(this.#directory, { recursive: true, force: true });
  }

  /**
   * Removes the log, which must be closed, and its key. A node that remains a manager gets a new key and joins as a
   * new member.
   */
  async wipe(role: Role): Promise<void> {
    await this.#keys.updateHeaders(wipingHeaders);
    if (role === Role.WORKER) await rm(this.imagesDirectory, { recursive: true, force: true });
    await rm(this.#directory, { recursive: true, force: true });
    await this.#keys.updateHeaders((kept) => {
      if (role === Role.MANAGER || isJoining(kept)) return joiningHeaders(kept);
      return withoutDataKey(kept);
    });
    // A worker does not receive new unlock keys, and has no raft key to protect.
    if (role === Role.WORKER) await this.#keys.relock(undefined);
  }
}

const joiningHeaders = (kept: Headers): Headers => ({
  ...withoutDataKey(kept),
  ...newJoiningHeaders(),
});

/** The key file's headers for a new certificate. A promoted worker gets its raft encryption key in the same write. */
export function headersOnRenewal(before: Role, next: Role, kept: Headers): Headers {
  if (next !== Role.MANAGER || before === Role.MANAGER) return kept;
  if (!isWiping(kept)) return joiningHeaders(kept);
  // The old log must still be wiped.
  return { ...wipingHeaders(kept), ...newJoiningHeaders() };
}
