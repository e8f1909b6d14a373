/**
 * Creates a manager's state directory from a backup: a cluster with the original's ID, root CA and objects, and one
 * new manager.
 *
 * The directory is built under a temporary name and then renamed, so it is never incomplete.
 */
import { chmod, mkdir, mkdtemp, readdir, rename, rm } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { syncDirectory } from '../../../shared/host/files.ts';
import type { Env } from '../../../shared/kit/env.ts';
import { isLive } from '../../../shared/model/states.ts';
import { durationMs } from '../../../shared/model/time.ts';
import { Cluster } from '../../../shared/wire/gen/objects.ts';
import type { BackupHeader } from '../../../shared/wire/gen/operations.ts';
import { RaftMember } from '../../../shared/wire/gen/raft.ts';
import { Entry } from '../../../shared/wire/gen/raftpb.ts';
import type { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import type { ApiToken } from '../../../shared/wire/gen/tokens.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { WireError } from '../../../shared/wire/runtime.ts';
import { CertificateError, certificateRequest, newKey } from '../../base/x509/certificates.ts';
import { KeyFiles } from '../../cluster/ca/key-files.ts';
import { RootCa } from '../../cluster/ca/root.ts';
import { type NodeIdentity, readIdentity } from '../../cluster/ca/security-context.ts';
import { newNode } from '../manager/bootstrap.ts';
import {
  dataKeysOf,
  bootstrappedHeaders,
  newDataKeyHeaders,
  openRaftLog,
} from '../node/data-key.ts';
import { toConfState } from '../../cluster/raft/core/configuration.ts';
import { newRaftId } from '../../cluster/raft/raft-id.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { readStore } from '../../cluster/store/entry-codec.ts';
import { entriesAfter, loneEntry } from '../../cluster/store/lone-entry.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { Kind, View } from '../../cluster/store/view.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';
import { markUnconfirmed } from '../../workloads/volumes/unconfirmed.ts';
import type { BackupFile } from '../../cluster/backup/backup-file.ts';
import { heldServicesOf, releaseAll } from '../../workloads/volumes/backups/held-services.ts';
import { holdBackups, resumeBackups } from '../../workloads/volumes/backups/hold.ts';
import { BackupError } from '../../cluster/backup/records.ts';
import { dnsProviders, holdProviders } from '../../network/dns/stored.ts';
import { allTokens } from '../tokens/stored.ts';

export class StateDirectoryTakenError extends Error {
  override readonly name = 'StateDirectoryTakenError';

  constructor(directory: string) {
    super(`${directory} is not empty; use a new directory, or move this one away`);
  }
}

export type RestoreOptions = {
  readonly file: BackupFile;
  readonly stateDir: string;
  /** The availability of the new manager's node. */
  readonly availability: NodeSpecAvailability;
  /** The root CA key, if the cluster uses an external CA. It signs the manager's certificate, and is not stored. */
  readonly rootKeyPem?: string | undefined;
  /** The cluster may write to its backup targets at once, its tokens work, and its services start. */
  readonly resumesBackups?: boolean;
  readonly env: Env;
};

export type Restored = {
  readonly nodeId: string;
  readonly counts: ReadonlyMap<Kind, number>;
  /** Includes expired tokens. */
  readonly tokens: readonly ApiToken[];
};

/**
 * Resolves when the restored directory is durable.
 * @throws StateDirectoryTakenError; BackupError, before anything is written; system errors
 */
export async function restore(options: RestoreOptions): Promise<Restored> {
  const stateDir = resolve(options.stateDir);
  await assertEmpty(stateDir);
  const { cluster, counts } = examine(options.file);
  const root = rootOf(cluster, options.rootKeyPem);
  await mkdir(dirname(stateDir), { recursive: true });
  /** Builds the state in a temporary directory, which `install` moves into place. */
  const build = async (prefix: string, install: (from: string) => Promise<void>) => {
    const building = await mkdtemp(prefix);
    try {
      const raftId = unusedId(options.file.header);
      const identity = await makeIdentity(building, { cluster, root, raftId, env: options.env });
      const tokens = await makeLog(building, { identity, raftId }, options);
      await install(building).catch((error: unknown) => {
        throw isCode(error, 'ENOTEMPTY', 'EEXIST') ? new StateDirectoryTakenError(stateDir) : error;
      });
      return { nodeId: identity.nodeId, counts, tokens };
    } finally {
      await rm(building, { recursive: true, force: true });
    }
  };
  try {
    return await build(`${stateDir}.restoring-`, async (from) => {
      await rename(from, stateDir);
      await syncDirectory(dirname(stateDir));
    });
  } catch (error) {
    if (!isCode(error, 'EBUSY', 'ENOTDIR')) throw error;
  }
  // A mount point or a symbolic link cannot be replaced, so it is filled. The log goes first: a manager
  // refuses to start with a log and no key.
  return build(join(stateDir, '.restoring-'), async (from) => {
    await chmod(stateDir, 0o700);
    for (const name of ['raft', 'certificates']) {
      await rename(join(from, name), join(stateDir, name));
      await syncDirectory(stateDir);
    }
  });
}

const isCode = (error: unknown, ...codes: readonly string[]): boolean =>
  error instanceof Error && 'code' in error && codes.includes(String(error.code));

export async function assertEmpty(directory: string): Promise<void> {
  const files = await readdir(directory).catch((error: unknown) => {
    if (isCode(error, 'ENOENT')) return [];
    throw isCode(error, 'ENOTDIR') ? new StateDirectoryTakenError(directory) : error;
  });
  if (files.length > 0) throw new StateDirectoryTakenError(directory);
}

function* objectsIn(file: BackupFile): ReturnType<typeof readStore> {
  for (const piece of file.pieces()) yield* readStore(piece);
}

/** Reads and validates the whole backup. */
function examine(file: BackupFile): { cluster: Cluster; counts: Map<Kind, number> } {
  const counts = new Map<Kind, number>();
  const clusters: Cluster[] = [];
  try {
    for (const { kind, bytes } of objectsIn(file)) {
      counts.set(kind, 1 + (counts.get(kind) ?? 0));
      if (kind === 'cluster') clusters.push(Cluster.decode(bytes));
    }
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    throw new BackupError(`contains invalid cluster state: ${error.message}`);
  }
  const cluster = clusters.find(({ id }) => id === file.header.clusterId);
  if (cluster === undefined) throw new BackupError('contains no cluster');
  return { cluster, counts };
}

/** The root CA with its key. @throws BackupError if the key is missing or does not match */
function rootOf({ rootCa: { caCert, caKey } }: Cluster, given: string | undefined): RootCa {
  const keyPem = given ?? Buffer.from(caKey).toString();
  if (keyPem === '') {
    throw new BackupError(
      'does not contain the root CA key, which is needed to sign the ' +
        "new manager's certificate; provide it with --ca-key",
    );
  }
  try {
    return RootCa.parse(Buffer.from(caCert).toString(), keyPem);
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    throw new BackupError(`belongs to a cluster with a different root CA: ${error.message}`);
  }
}

async function makeIdentity(
  directory: string,
  {
    cluster,
    root,
    raftId,
    env,
  }: {
    readonly cluster: Cluster;
    readonly root: RootCa;
    readonly raftId: bigint;
    readonly env: Env;
  },
): Promise<NodeIdentity> {
  const keyPem = await newKey();
  const name = { nodeId: env.newId(), organization: cluster.id, role: Role.MANAGER };
  const expiryMs = durationMs(cluster.spec.caConfig.nodeCertExpiry);
  const nowMs = env.nowMs();
  const certificatePem = root.issue(certificateRequest(keyPem), name, { nowMs, expiryMs });
  const keys = new KeyFiles(join(directory, 'certificates'));
  await keys.saveRoot(root.certificatePem);
  await keys.save(certificatePem, keyPem, bootstrappedHeaders(newDataKeyHeaders(), raftId));
  return readIdentity({ certificatePem, keyPem, rootPem: root.certificatePem }, nowMs);
}

/**
 * A log that begins with the backup as its snapshot, and whose entries hold the volumes and add this manager's node.
 * @returns the API tokens in it
 */
async function makeLog(
  directory: string,
  { identity, raftId }: { readonly identity: NodeIdentity; readonly raftId: bigint },
  { file, availability, env, resumesBackups }: RestoreOptions,
): Promise<readonly ApiToken[]> {
  const { index, term: lastTerm } = file.header;
  const removed = [...idsBefore(file.header)];
  // Its address is recorded when the next manager joins.
  const self = RaftMember.create({ raftId, nodeId: identity.nodeId });
  const term = lastTerm + 1;
  const confState = toConfState([raftId]);
  const metadata = { index, term: lastTerm, confState };
  const tokens: ApiToken[] = [];
  let services: ReturnType<typeof heldServicesOf> | undefined;
  const held = await entriesAfter(file.pieces(), index + 1, env, (view) => {
    services = heldServicesOf(view);
    tokens.push(...allTokens(view));
    return [
      releaseAll,
      // A browser may have signed out since the backup.
      ...[...allTokens(view, 'session'), ...allTokens(view, 'code')].map(
        ({ id }) =>
          (tx: Transaction) =>
            tx.secrets.remove(id),
      ),
      ...volumeRecords.all(view).map(
        ({ id }) =>
          (tx: Transaction) =>
            markUnconfirmed(tx, env, id),
      ),
      ...(dnsProviders.all(view).some(({ provider }) => !provider.held)
        ? [(tx: Transaction) => void holdProviders(tx, env.newId, true)]
        : []),
      ...(resumesBackups === true
        ? [(tx: Transaction) => resumeBackups(tx, env)]
        : unplacedTasks(view).map(
            (id) => (tx: Transaction) => tx.tasks.patch(id, { desiredState: TaskState.READY }),
          )),
    ];
  });
  const lastIndex = index + held.length + 1;
  const data = await loneEntry(lastIndex, env, (tx) => {
    tx.nodes.create(newNode({ identity, availability }));
    if (resumesBackups !== true)
      holdBackups(tx, env.newId(), { ...services, tokenIds: tokens.map(({ id }) => id) });
  });
  const raftDirectory = join(directory, 'raft');
  await mkdir(raftDirectory, { mode: 0o700 });
  const keys = dataKeysOf(
    (await new KeyFiles(join(directory, 'certificates')).load())?.headers ?? {},
  );
  if (keys === undefined) throw new Error('the new key file contains no raft encryption key');
  await using log = openRaftLog(raftDirectory, keys);
  await log.save(
    {
      hardState: { term, vote: 0n, commit: lastIndex },
      snapshot: { data: undefined, metadata },
      entries: [...held, data].map((bytes, at) =>
        Entry.create({ index: index + 1 + at, term, data: bytes }),
      ),
      mustSync: true,
    },
    {
      meta: { ...metadata, members: [self], removed },
      chunks: { [Symbol.iterator]: () => file.pieces() },
    },
  );
  await log.saveMember(self);
  return tokens.map((token) => ({ ...token, isHeld: resumesBackups !== true }));
}

/** The IDs of the tasks that would start as soon as they have a node, without passing the hold (BAK140). */
const unplacedTasks = (view: View): string[] =>
  [...view.services.all()]
    .flatMap(({ id }) => view.tasks.byService(id))
    .filter((row) => row.nodeId === '' && isLive(row) && row.desiredState > TaskState.READY)
    .map(({ id }) => id);

/** The raft IDs of all former members, which must not be reused. */
const idsBefore = ({ members, removedMembers }: BackupHeader): ReadonlySet<bigint> =>
  new Set([...removedMembers, ...members.map(({ raftId }) => raftId)]);

function unusedId(header: BackupHeader): bigint {
  const used = idsBefore(header);
  for (;;) {
    const id = newRaftId();
    if (!used.has(id)) return id;
  }
}
