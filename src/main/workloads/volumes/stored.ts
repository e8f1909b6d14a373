/** The stored records of named volumes, and the policies that users set for them. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { timestampOf } from '../../../shared/model/time.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import {
  CopyHistory,
  VolumeDiscard,
  type VolumeFailoverSettings,
  VolumeMode,
  type VolumePlace,
  VolumePolicy,
  VolumeRecord,
  type VolumeSettings,
} from '../../../shared/wire/gen/volume_records.ts';
import { RecordKind, type Stored } from '../../cluster/store/record-kind.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { stackPolicyName, withInherited } from '../../../shared/model/data/stack-policy.ts';
import { stackCopiedVolumes } from '../../../shared/model/data/stack-copies.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import { claimantOfSlot } from '../../../shared/model/data/data.ts';
import { isFileVolume } from '../../../shared/model/data/file-volumes.ts';
import { ANONYMOUS } from '../../../shared/model/data/node-data.ts';
import { volumeNameOf } from '../../../shared/model/data/volume-names.ts';
import { isSticky, localVolumesOf } from '../../../shared/model/data/volumes.ts';
import { anonymousRecordsOf, mountOfEntry } from './node-data/anonymous-records.ts';
import { isPreview } from '../previews/stored.ts';
import { ACTIVE_VOLUME } from '../../../shared/model/data/volume-index.ts';

export const volumeRecords = new RecordKind('volume', VolumeRecord, ({ name }) => name);

/** The records that are moved, copied, leased or restored. */
export const activeVolumes = (view: View): Stored<VolumeRecord>[] =>
  volumeRecords.indexed(view, 'volume', ACTIVE_VOLUME);

/** The user's settings for volumes, with at most one record for each name. */
export const volumePolicies = new RecordKind('volume-policy', VolumePolicy, ({ name }) => name);

export const volumeDiscards = new RecordKind('volume-discard', VolumeDiscard, ({ name }) => name);

/** The history of each volume's copies, with at most one record for each name. */
export const copyHistories = new RecordKind('copy-history', CopyHistory, ({ name }) => name);

/** How many former homes a record lists. A volume's home is the node that has its current data. */
const FORMER_HOMES_MAX = 8;

/** The mode that the user has set for a volume, by its own name or else by its template. */
export function policyModeOf(view: View, name: string, source: string): VolumeMode | undefined {
  return policiesOf(view, name, source).find(({ mode }) => mode !== VolumeMode.UNSET)?.mode;
}

/** A volume's record, or only its names if it has none. It then inherits no settings from a stack. */
type Volume = Pick<VolumeRecord, 'name' | 'source'> &
  Partial<Pick<VolumeRecord, 'stack' | 'users'>>;

/** The stack that has declared the volume. An external volume counts for the first stack that uses it. Empty outside stacks. */
export function stackOfVolume(view: View, { stack, users = [] }: Volume): string {
  if (stack) return stack;
  const services = users.flatMap(({ service }) => view.services.byName(service) ?? []);
  return services.map(stackOf).find(Boolean) ?? '';
}

export const isVolumeOfPreview = (view: View, volume: Volume): boolean =>
  isPreview(view, stackOfVolume(view, volume));

/** The policy of the volume's stack, unless the user has declared the volume a cache with mode `loose`. */
export function stackPolicyOf(view: View, volume: Volume): Stored<VolumePolicy> | undefined {
  const stack = stackOfVolume(view, volume);
  const [policy] = stack === '' ? [] : volumePolicies.find(view, stackPolicyName(stack));
  return policy && policyModeOf(view, volume.name, volume.source) !== VolumeMode.LOOSE
    ? policy
    : undefined;
}

/** The names of the service's volumes that the `copies` block of its stack keeps on one node. */
export function stackCopiedVolumesOf(view: View, service: Service): readonly string[] {
  const [policy] = volumePolicies.find(view, stackPolicyName(stackOf(service) ?? ''));
  return stackCopiedVolumes(service.spec, policy?.value, (name) => policyModeOf(view, name, name));
}

/** The settings under the volume's own name, or else under its template. */
export const ownSettingsOf = (view: View, { name, source }: Volume): VolumeSettings | undefined =>
  policiesOf(view, name, source).find(({ settings }) => settings !== undefined)?.settings;

/** The settings that a user has made for the volume or for its stack. None apply in a preview (PRV20). */
export function declaredSettingsOf(view: View, volume: Volume): VolumeSettings | undefined {
  if (isVolumeOfPreview(view, volume)) return undefined;
  const policy = stackPolicyOf(view, volume)?.value;
  const settings = withInherited(policy, volume, ownSettingsOf(view, volume));
  // A standby would have the empty volume, without the file.
  return settings && isFileVolume(volume.name) ? { ...settings, copies: undefined } : settings;
}

/** The records of the named volumes that are mounted together with this anonymous one. */
function namedVolumesBeside(view: View, { name, users = [] }: Volume): readonly VolumeRecord[] {
  const [user] = users;
  const service = user && view.services.byName(user.service);
  if (user === undefined || service === undefined) return [];
  const task = claimantOfSlot(service, user.slot);
  const isMounted = anonymousRecordsOf(view, task).some(
    ({ value }) => value.volume === name && mountOfEntry(value, task.spec) !== undefined,
  );
  return (isMounted ? localVolumesOf(task.spec) : [])
    .flatMap(({ source }) => volumeRecords.find(view, volumeNameOf(source, task).name))
    .map(({ value }) => value)
    .filter((record) => record.users.some((each) => each.service === user.service));
}

/** The settings for copies and backups that apply to the volume. An anonymous one also inherits from its service's other volumes (ANON21). */
export function settingsOf(view: View, volume: Volume): VolumeSettings | undefined {
  const declared = declaredSettingsOf(view, volume);
  if (!ANONYMOUS.test(volume.name) || declared?.copies !== undefined) return declared;
  const mode = policyModeOf(view, volume.name, volume.source);
  if (ownSettingsOf(view, volume) !== undefined || !isSticky(mode ?? VolumeMode.FOLLOW))
    return declared;
  const { copies, maxPause } =
    namedVolumesBeside(view, volume)
      .map((record) => (isSticky(record.mode) ? declaredSettingsOf(view, record) : undefined))
      .find((settings) => settings?.copies?.count) ?? {};
  if (copies === undefined) return declared;
  // A volume that may stay behind has no lease, for which the failover of the others would wait.
  const failover = (declared ?? mode) === undefined ? undefined : copies.failover;
  // It may hold a database, whatever the other volume holds.
  return { backup: declared?.backup, copies: { ...copies, failover, noPause: false }, maxPause };
}

/** The volume of this name. A template gets the stack of the volumes that are named by it. */
export function volumeNamed(view: View, name: string): Volume {
  const record =
    volumeRecords.find(view, name)[0] ??
    volumeRecords.all(view).find(({ value }) => value.source === name);
  return { source: name, ...record?.value, name };
}

/** Undefined unless failover is automatic. */
export const failoverOf = (view: View, volume: Volume): VolumeFailoverSettings | undefined =>
  settingsOf(view, volume)?.copies?.failover;

const policiesOf = (view: View, name: string, source: string): readonly VolumePolicy[] =>
  [...volumePolicies.find(view, name), ...volumePolicies.find(view, source)].map(
    ({ value }) => value,
  );

/** Changes the policy of a name or template, or creates it. */
export function updatePolicy(
  tx: Transaction,
  name: string,
  change: Partial<Omit<VolumePolicy, 'name'>>,
  newId: () => string,
): void {
  const [policy] = volumePolicies.find(tx, name);
  const next = { ...(policy?.value ?? VolumePolicy.create({ name })), ...change };
  if (policy === undefined) volumePolicies.create(tx, newId(), next);
  else if (!deepEqual(next, policy.value)) volumePolicies.update(tx, policy.id, next);
}

export const placeOf = (node: Node): VolumePlace => ({
  nodeId: node.id,
  hostname: node.description?.hostname ?? node.id,
});

/** Returns the record with a new home, or without one, and adds its previous home to the former homes. */
export function rehomed(
  record: VolumeRecord,
  home: VolumePlace | undefined,
  nowMs: number,
): VolumeRecord {
  const formerHomes = [...(record.home === undefined ? [] : [record.home]), ...record.formerHomes]
    .filter(({ nodeId }) => nodeId !== home?.nodeId)
    .slice(0, FORMER_HOMES_MAX);
  const since = timestampOf(nowMs);
  return {
    ...record,
    home,
    formerHomes,
    since,
    leftBehind: false,
    // The home's older data was replaced when it became the home, so it cannot be adopted after this move.
    superseded: record.superseded?.nodeId === record.home?.nodeId ? undefined : record.superseded,
    hasOnlySentFiles: false,
    trial: undefined,
    lease: undefined,
  };
}
