/** Stored data that no command prints, and how to find it in a cluster's backup or a node's files. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { BackupFile } from '../../src/main/cluster/backup/backup-file.ts';
import { KeyFiles } from '../../src/main/cluster/ca/key-files.ts';
import { silentLog } from '../../src/main/log.ts';
import { MeshFile } from '../../src/main/network/mesh/mesh-file.ts';
import { loadTaskKey } from '../../src/main/runtime/node/task-key.ts';
import { alertStates } from '../../src/main/status/alert-records/stored.ts';
import { IMAGES } from '../../src/main/workloads/images/stored.ts';
import { PREVIEWS } from '../../src/main/workloads/previews/stored.ts';
import { backupStates } from '../../src/main/workloads/volumes/backup-state.ts';
import { removedRepositories } from '../../src/main/workloads/volumes/backups/repository-stacks.ts';
import { backupStarts } from '../../src/main/workloads/volumes/backups/starts.ts';
import { unknownBackups } from '../../src/main/workloads/volumes/backups/unknown.ts';
import { volumeDeclarations } from '../../src/main/workloads/volumes/declarations.ts';
import { anonymousRecords } from '../../src/main/workloads/volumes/node-data/anonymous-records.ts';
import {
  bindRecords,
  serviceMountsRecords,
} from '../../src/main/workloads/volumes/node-data/stored.ts';
import { removedData } from '../../src/main/workloads/volumes/removed-data.ts';
import {
  copyHistories,
  volumePolicies,
  volumeRecords,
} from '../../src/main/workloads/volumes/stored.ts';
import { VARIABLES_CODEC } from '../../src/main/workloads/variables/stored.ts';
import { unpackArchive } from '../../src/shared/host/file-archive.ts';
import { archivesOf } from '../../src/shared/model/data/sent-archives.ts';
import { hasDetectedAddress } from '../../src/shared/model/networks/public-addresses.ts';
import { RESTART_DEFAULT_LABEL } from '../../src/shared/model/services/default-restart.ts';
import { USES_OWN_NAME } from '../../src/shared/model/variables.ts';
import { containerOf } from '../../src/shared/spec/edit.ts';
import { BackupHold } from '../../src/shared/wire/gen/backups.ts';
import {
  StoredCheck,
  StoredRelease,
  StoredReplacedSpec,
  StoredStackLock,
} from '../../src/shared/wire/gen/releases.ts';
import { NetworkChanges, RouteChanges } from '../../src/shared/wire/gen/routes.ts';
import { StoreSnapshot } from '../../src/shared/wire/gen/snapshot.ts';
import { StoredApiToken } from '../../src/shared/wire/gen/tokens.ts';
import type { DataPosition, VolumeRecord } from '../../src/shared/wire/gen/volume_records.ts';
import type { Codec } from '../../src/shared/wire/runtime.ts';
import { WAIT_MS } from '../../test/support/hosts.ts';
import { HOME, type StoredHost } from '../../test/support/stored-host.ts';
import { until } from '../../test/support/until.ts';

type Test = (stored: StoreSnapshot) => boolean;

function snapshotIn(backup: string): StoreSnapshot {
  using file = new BackupFile(backup);
  return StoreSnapshot.decode(
    Buffer.concat(Array.from(file.pieces(), (piece) => Buffer.from(piece))),
  );
}

const internalSecrets = <T>({ secrets }: StoreSnapshot, kind: string, codec: Codec<T>): T[] =>
  secrets
    .filter(({ spec }) => spec.annotations.name.startsWith(`com.skein.${kind}/`))
    .map(({ spec }) => codec.decode(spec.data));

const openChecks = (stored: StoreSnapshot) =>
  internalSecrets(stored, 'release-check', StoredCheck).map(({ check }) => check);

const serviceLabel =
  (key: string, value: string): Test =>
  ({ services }) =>
    services.some(({ spec }) => spec.annotations.labels[key] === value);

const taskLabel =
  (name: string, value?: string): Test =>
  ({ tasks }) =>
    tasks
      .flatMap(({ annotations }) => annotations.labels[`com.skein.${name}`] ?? [])
      .some((each) => value === undefined || each === value);

const copyPosition =
  (positionsOf: (record: VolumeRecord) => readonly (DataPosition | undefined)[]): Test =>
  ({ resources }) =>
    volumeRecords
      .among(resources)
      .flatMap(positionsOf)
      .some((each) => each?.isCopy && each.earliest !== undefined && each.latest !== undefined);

function archiveAbouts({ services, secrets }: StoreSnapshot) {
  const data = new Map(secrets.map(({ id, spec }) => [id, spec.data]));
  return services
    .flatMap(({ spec }) => Array.from(archivesOf(containerOf(spec)).values()))
    .map((parts) => Buffer.concat(parts.map(({ secretId }) => data.get(secretId) ?? assert.fail())))
    .flatMap((archive) => unpackArchive(archive)[0]?.about ?? []);
}

const EXPECTED = {
  'a refilled volume': ({ resources }) =>
    volumeRecords
      .among(resources)
      .some(({ refilledAt, home }) => refilledAt !== undefined && home?.hostname === 'a'),
  'an anonymous volume that was left': ({ resources }) =>
    anonymousRecords.among(resources).some(({ leftAt }) => leftAt !== undefined),
  'an anonymous volume without a service': ({ resources }) =>
    anonymousRecords
      .among(resources)
      .some(({ serviceId, isDetached }) => serviceId === '' && !isDetached),
  'a wait for after_restore': ({ resources }) =>
    backupStates.among(resources).some(({ hookOperationId }) => hookOperationId !== ''),
  'a started copy': ({ resources }) => copyHistories.among(resources).length > 0,
  'an unknown backup': ({ resources }) => unknownBackups.among(resources).length > 0,
  'a started backup': ({ resources }) => backupStarts.among(resources).length > 0,
  "a removed volume's repository": ({ resources }) =>
    removedRepositories.among(resources).length > 0,
  'an unset variable': ({ services }) =>
    services.some(({ spec }) => containerOf(spec).env.includes('UNSET_IN_FIXTURE')),
  'CPU shares': ({ services }) =>
    services.some(({ spec }) => containerOf(spec).labels['com.skein.cpu-shares'] === '512'),
  'a CPU quota': ({ services }) =>
    services.some(({ spec }) => containerOf(spec).labels['com.skein.cpu-quota'] === '100000'),
  'an empty entrypoint': ({ services }) =>
    services.some(({ spec }) => containerOf(spec).command[0] === ''),
  'log options without a driver': ({ services }) =>
    services.some(({ spec }) => spec.task.logDriver?.name === ''),
  "an image's written volume": ({ resources }) =>
    serviceMountsRecords.among(resources).some((each) => each.writtenImageVolumes.length > 0),
  "a removed service's file": ({ resources, services }) =>
    serviceMountsRecords
      .among(resources)
      .filter(({ serviceId }) => services.every(({ id }) => id !== serviceId))
      .some(({ changedFiles }) => changedFiles.some(({ key }) => key !== '')),
  'a built image': ({ resources }) => IMAGES.among(resources).some(({ isBuilt }) => isBuilt),
  'a preview': ({ resources }) => PREVIEWS.among(resources).length > 0,
  "a pattern's key": (stored) =>
    internalSecrets(stored, 'token', StoredApiToken).some(({ token }) => token.maxStacks === 7),
  "a pattern's variables": (stored) =>
    internalSecrets(stored, 'variables', VARIABLES_CODEC).some(
      ({ stack }) => stack === 'shop-pr-*',
    ),
  'an external volume': ({ resources }) =>
    volumeRecords.among(resources).some(({ isExternal }) => isExternal),
  "a removed service's directory": ({ resources }) =>
    bindRecords.among(resources).some(({ stack }) => stack !== ''),
  'an expendable stack': ({ resources }) =>
    volumePolicies.among(resources).some(({ coverage }) => coverage?.expendable === true),
  'a detected address': ({ nodes }) =>
    nodes.some(({ spec }) => hasDetectedAddress(spec.annotations.labels)),
  'a skipped path': ({ resources }) =>
    volumePolicies.among(resources).some(({ coverage }) => coverage?.skippedPaths.length === 1),
  'a carried archive': (stored) => archiveAbouts(stored).some(({ carried }) => carried.length > 0),
  "an archive's keys": (stored) =>
    archiveAbouts(stored).some(
      ({ withheld, keysMs }) => withheld?.[0] === 'key' && keysMs !== undefined,
    ),
  "a service's keys": serviceLabel('skein.withheld', '/public/key'),
  'a migration with a health check': serviceLabel('skein.awaited-completed', 'true'),
  'a worker that is replaced when unhealthy': ({ services }) =>
    services.some(({ spec }) => containerOf(spec).labels['skein.unhealthy'] === 'replace'),
  'a failure in a deploy': taskLabel('failed-in-deploy'),
  'a service that is tried once': serviceLabel(RESTART_DEFAULT_LABEL, 'once'),
  'a task that has listened': taskLabel('listened'),
  'shared files': serviceLabel('com.skein.shared-files', 'true'),
  "a file's volume": ({ resources }) =>
    volumeRecords.among(resources).some(({ name }) => name.startsWith('users_sent-file-')),
  'a port on all addresses': serviceLabel('com.skein.port.18090/tcp', 'all-addresses'),
  'a peer': serviceLabel('com.skein.peer', 'true'),
  "a service's source": serviceLabel('skein.source', 'image'),
  'an exposed port': serviceLabel('skein.expose', '80'),
  'a service that is awaited as healthy': serviceLabel('skein.awaited-healthy', 'true'),
  "a written file's state": taskLabel('state-files'),
  'an interim task': taskLabel('interim'),
  'an exit while waiting': taskLabel('exited-waiting'),
  "a predecessor's ports": taskLabel('succession.ports'),
  'a port that must reply': taskLabel('succession.http', '80'),
  'a choice of ports': taskLabel('succession.anywhere'),
  'a port whose route must work': taskLabel('succession.required', '80'),
  'a required port': taskLabel('succession.required'),
  'a retired service': (stored) => openChecks(stored).some(({ retired }) => retired.length > 0),
  'a failing service': (stored) => openChecks(stored).some(({ failing }) => failing.length > 0),
  'a finished service': (stored) =>
    openChecks(stored).some(({ finished }) => finished.includes('once_seed')),
  'a build argument': (stored) =>
    internalSecrets(stored, 'release', StoredRelease).some(
      ({ buildArguments }) => buildArguments.length > 0,
    ),
  'a continued check': (stored) => openChecks(stored).some(({ continues }) => continues),
  'an unattended release': (stored) =>
    internalSecrets(stored, 'release', StoredRelease).some(({ unattended }) => unattended),
  'an outage': ({ resources }) =>
    alertStates
      .among(resources)
      .some(({ pending }) =>
        pending?.firing.some(({ addresses, named }) => addresses.length > 0 && named.length > 0),
      ),
  "an outage's text": ({ resources }) =>
    alertStates.among(resources).some(({ pending }) => (pending?.paragraphs.length ?? 0) > 0),
  'an address that needs a service': ({ resources }) =>
    alertStates
      .among(resources)
      .some(({ pending }) => pending?.firing.some((item) => item.dependentAddresses.length > 0)),
  'a standby that stays during a drain': ({ resources }) =>
    volumeRecords
      .among(resources)
      .some(({ standbys }) => standbys.some(({ staysDuringDrain }) => staysDuringDrain)),
  'a kept address': ({ resources }) =>
    serviceMountsRecords.among(resources).some(({ keptAddresses }) => keptAddresses.length > 0),
  'a hold of heartbeats': (stored) =>
    internalSecrets(stored, 'backup-hold', BackupHold).some(
      ({ stopsHeartbeats }) => stopsHeartbeats,
    ),
  'a hold of tokens': (stored) =>
    internalSecrets(stored, 'backup-hold', BackupHold).some(({ tokenIds }) => tokenIds.length > 0),
  'a hold of services': (stored) =>
    internalSecrets(stored, 'backup-hold', BackupHold).some(
      ({ services, nodeIds }) => services.length > 0 && nodeIds.length > 0,
    ),
  'a release that stays': (stored) =>
    internalSecrets(stored, 'release', StoredRelease).some(({ stays }) => stays),
  'a route that its application had closed': (stored) =>
    internalSecrets(stored, 'release', StoredRelease).some(({ release }) =>
      release.answered.some(({ closed }) => closed),
    ),
  'a kept upgrade': (stored) =>
    internalSecrets(stored, 'release', StoredRelease).some(
      ({ release }) => release.upgrades.length > 0,
    ),
  "a stack's variables": (stored) =>
    internalSecrets(stored, 'variables', VARIABLES_CODEC).some(
      ({ variables }) => variables.length === 2,
    ),
  'a removed variable': (stored) =>
    internalSecrets(stored, 'variables', VARIABLES_CODEC).some(({ removed }) =>
      removed.includes('GONE'),
    ),
  "a variable's reference to a literal value with $": (stored) =>
    internalSecrets(stored, 'variables', VARIABLES_CODEC).some(
      ({ variables }) =>
        variables.some(({ template }) => template.includes('${PASSWORD}')) &&
        variables.some(({ value }) => value === 'pa$$w$URL'),
    ),
  'a variable that uses its own name': (stored) =>
    internalSecrets(stored, 'variables', VARIABLES_CODEC).some(({ variables }) =>
      variables.some(({ template }) => template.startsWith(USES_OWN_NAME)),
    ),
  'an undo right': (stored) =>
    internalSecrets(stored, 'stack-lock', StoredStackLock).some(
      ({ undoRight }) => undoRight !== undefined,
    ),
  'a replaced spec': (stored) =>
    internalSecrets(stored, 'replaced-spec', StoredReplacedSpec).some(
      ({ spec }) => spec !== undefined,
    ),
  'an external declaration': ({ resources }) =>
    volumeDeclarations.among(resources).some(({ isExternal }) => isExternal),
  "a sent directory's declaration": ({ resources }) =>
    volumeDeclarations.among(resources).some(({ isSentDirectory }) => isSentDirectory),
  "a removed volume's data": ({ resources }) => removedData.among(resources).length > 0,
  "a hand-made volume's node": ({ resources }) =>
    volumePolicies
      .among(resources)
      .some(({ name, holders }) => name === 'handmade' && holders.length > 0),
  'a chosen mode': ({ resources }) =>
    volumePolicies.among(resources).some(({ isChosen }) => isChosen),
  'the stack that has deployed a setting': ({ resources }) =>
    volumePolicies.among(resources).some(({ deployedBy }) => deployedBy['backup'] === 'shop'),
  "a standby copy's position": copyPosition(({ standbys }) =>
    standbys.map(({ position }) => position),
  ),
  "a previous copy's position": copyPosition(({ standbys }) =>
    standbys.map(({ previous }) => previous?.position),
  ),
  "a set-aside copy's position": copyPosition(({ setAside }) =>
    setAside.map(({ position }) => position),
  ),
  "an automatic failover's position": copyPosition(({ failedOver }) => [failedOver?.position]),
  "an unknown backup's position": ({ resources }) =>
    unknownBackups
      .among(resources)
      .some(({ backups }) => backups.some(({ position }) => position !== undefined)),
} satisfies Record<string, Test>;

/** Resolves with the first state of the cluster that passes the test. */
export const untilStored = (host: StoredHost, what: string, test: Test): Promise<StoreSnapshot> =>
  until(`the cluster has stored ${what}`, WAIT_MS, async () => {
    await host.backUp('now.backup');
    const stored = snapshotIn(join(HOME, 'now.backup'));
    return test(stored) && stored;
  });

export async function expectStored(
  host: StoredHost,
  ...names: readonly (keyof typeof EXPECTED)[]
): Promise<void> {
  for (const name of names) await untilStored(host, name, EXPECTED[name]);
}

/** A later step may have ended what an earlier one had stored. */
export function assertHasExpected(backup: string): void {
  const stored = snapshotIn(backup);
  const missing = Object.entries(EXPECTED).flatMap(([name, test]) => (test(stored) ? [] : name));
  assert.deepEqual(missing, []);
}

export async function assertHasSavedTables(stateDir: string): Promise<void> {
  const key = await loadTaskKey(new KeyFiles(join(stateDir, 'certificates')));
  const directory = join(stateDir, 'worker');
  const { tables } = await MeshFile.open({ directory, key, isNewNode: false, log: silentLog });
  const { virtualIps } = NetworkChanges.decode(tables.machines.complete());
  assert.partialDeepStrictEqual(
    virtualIps?.services.flatMap(({ services }) => services),
    [{ peer: true, singlePeer: true }],
  );
  assert.partialDeepStrictEqual(RouteChanges.decode(tables.routes.complete()).services, [
    { name: 'starting_web', starting: true },
  ]);
}
