/** What the loss of a host does to the named volumes on it. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { networkDriver } from '../../../../shared/model/networks/networks.ts';
import { durationMs, durationOf, durationText, millisOf } from '../../../../shared/model/time.ts';
import { hostAgeMs } from '../../../../shared/model/host-time.ts';
import { unfenceableText, whyUnfenceable } from '../../../../shared/model/data/unfenceable.ts';
import {
  checkText,
  failedChecksOf,
  isFailoverReady,
} from '../../../../shared/model/data/volume-failover.ts';
import {
  completeCopiesOf,
  failoverCopyOf,
  predatesBackup,
} from '../../../../shared/model/data/volume-moves.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { DEFAULT_FAILOVER } from '../../../../shared/spec/volume-settings.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import {
  StartCheckState,
  VolumeMode,
  type VolumeRecord,
  VolumeRecordState,
  type VolumeStandby,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume } from '../../../../shared/wire/gen/volumes.ts';
import { ageText } from '../../present/age.ts';
import { VolumeBackups } from './backups.ts';
import { ofCaptures } from './captures.ts';
import type { Facts } from './facts.ts';
import type { Finding, Fix, Verdict } from './finding.ts';
import { secondHostFix } from './services.ts';
import { ANONYMOUS } from '../../../../shared/model/data/node-data.ts';
import { referenceOf } from '../../../../shared/model/data/volume-reference.ts';
import { restoreAdvice } from '../../../../shared/model/data/restore-advice.ts';

type Volume = NamedVolume & {
  readonly record: VolumeRecord;
  readonly host: string;
  readonly services: readonly Service[];
};

function copyFix(facts: Facts, { name, record, settings, host, services }: Volume): Fix {
  const lack = secondHostFix(facts, host, services);
  if (lack !== undefined) return lack;
  const follows = isSticky(record.mode);
  if (follows && settings?.copies?.count)
    return {
      advice: record.copyFailure
        ? `Fix the cause: ${record.copyFailure.error}`
        : 'Wait for its next standby copy',
    };
  return {
    commands: [
      skeinCommand(
        'volume',
        'update',
        ...(follows ? [] : ['--mode', 'follow']),
        '--copies',
        '1',
        name,
      ),
    ],
    compose: `x-skein: { ${follows ? '' : 'mode: follow, '}copies: 1 }`,
    ...(follows && { part: 'copies' }),
  };
}

function downText({ usedBy, mode }: Volume): string {
  const [subject, verb] = usedBy.length > 1 ? ['services', 'are'] : ['service', 'is'];
  return `${subject} ${usedBy.join(', ')} ${verb} ${isSticky(mode) ? 'down' : 'without its data'}`;
}

const lossText = ({ name }: Volume, ageMs: number): string =>
  `Volume ${name} loses the writes of the last ${ageText(ageMs)}`;

/** Whether the node would still be up without the host. */
const survives = ({ hosts }: Facts, { host }: Volume, nodeId = ''): boolean =>
  hosts.isUp(nodeId) && !hosts.isOn(nodeId, host);

/** The outage until a user takes the way back, which `skein problems` would then name too. */
function outageText(facts: Facts, volume: Volume, hasBackup: boolean): string {
  const { record, backupAt } = volume;
  const down = downText(volume);
  const copy = failoverCopyOf(record, (id) => survives(facts, volume, id));
  const restore = `${restoreAdvice(record, facts.volumes).text}. ${lossText(volume, facts.nowMs - millisOf(backupAt))}`;
  if (copy === undefined)
    return hasBackup
      ? `${down} until you run ${restore}`
      : `${down}, with no copy of volume ${volume.name} to take over`;
  const failover = skeinCommand('volume', 'failover', referenceOf(volume, facts.volumes));
  const text = `${down} until you run "${failover}". ${lossText(volume, hostAgeMs(copy.at, facts.nowMs))}`;
  return hasBackup && predatesBackup(copy, backupAt)
    ? `${text}. Its backup is newer, so you can instead run ${restore}`
    : text;
}

function automationFix({ hosts, networks }: Facts, { name, services, settings }: Volume): Fix {
  const isHostNetwork = (target: string): boolean =>
    networks.some(({ id, spec }) => id === target && networkDriver(spec) === 'host');
  for (const { spec } of services) {
    const why = whyUnfenceable(spec.task, isHostNetwork);
    if (why !== undefined)
      return {
        advice: `It cannot be automatic: ${unfenceableText(spec.annotations.name, name, why)}`,
      };
  }
  if (hosts.managers.length < 3) return { advice: 'Automatic failover needs three managers' };
  const isRare = 2 * durationMs(settings?.copies?.every) > durationMs(DEFAULT_FAILOVER.maxLoss);
  return {
    advice: 'Make it automatic, if that loss is acceptable without a decision',
    commands: [
      skeinCommand(
        'volume',
        'update',
        ...(isRare ? ['--copy-every', '5m'] : []),
        '--failover',
        'auto',
        name,
      ),
    ],
    compose: `x-skein: { copies: { ${isRare ? 'every: 5m, ' : ''}failover: auto } }`,
    ...(!isRare && { part: 'copies' }),
  };
}

function obstacleOf(
  { hosts }: Facts,
  { host, record, settings }: Volume,
  ageMs: number,
): string | undefined {
  if (!hosts.keepsQuorumWithout(host)) return 'the managers would lose their quorum';
  if (!isFailoverReady(record))
    return record.failoverObstacle?.error ?? 'its fence is not in place yet';
  return ageMs > durationMs(settings?.copies?.failover?.maxLoss)
    ? 'its copy is older than max_loss'
    : undefined;
}

function ofFailover(facts: Facts, volume: Volume, copy: VolumeStandby, text: string): Verdict {
  const ageMs = hostAgeMs(copy.capturedAt, facts.nowMs);
  const loss = lossText(volume, ageMs);
  const after = volume.settings?.copies?.failover?.after;
  const [failed] = failedChecksOf(volume.record, facts.nowMs);
  if (failed && volume.record.startChecks.every(({ state }) => state !== StartCheckState.PASSED))
    return {
      code: 'standby-unusable',
      severity: 'outage',
      text: `${downText(volume)}, and could not start on the standby of volume ${volume.name}`,
      advice: `Fix the cause, or add a host that can run it: ${checkText(failed)}`,
    };
  if (after === undefined)
    return { code: 'manual-failover', severity: 'outage', text, ...automationFix(facts, volume) };
  const code = 'automatic-failover';
  const obstacle = obstacleOf(facts, volume, ageMs);
  if (obstacle !== undefined)
    return {
      code,
      severity: 'outage',
      text,
      advice: `Automatic failover would not happen: ${obstacle}`,
    };
  const worstMs = durationMs(volume.settings?.copies?.failover?.maxLoss) + durationMs(after);
  return {
    code,
    severity: 'note',
    text:
      `${downText(volume)} until the automatic failover, after ${durationText(after)}. ${loss}. ` +
      `If its server is only cut off, the writes of up to ${durationText(after)} more are lost; ` +
      `the worst case is ${durationText(durationOf(worstMs))} (max_loss plus after)`,
  };
}

function* ofVolume(facts: Facts, volume: Volume): Iterable<Verdict> {
  const { name, record, usedBy, settings } = volume;
  if (ANONYMOUS.test(name) && settings === undefined) {
    // Its service has the finding about the loss of the data.
    if (usedBy.length > 0) yield withoutCopy(facts, volume, outageText(facts, volume, false));
    return;
  }
  const backups = new VolumeBackups(facts, volume);
  const lack = backups.lack();
  const copy = completeCopiesOf(record).find(({ place }) => survives(facts, volume, place?.nodeId));
  const dump = lack && backups.dump();
  // The dump's volume has a finding of its own if its backups would not survive.
  if (dump !== undefined)
    yield {
      code: 'no-backup',
      severity: 'note',
      text: `volume ${name} is left out of the backups: only what the dump in volume ${dump.name} contains can be restored`,
    };
  else if (lack !== undefined && copy === undefined) {
    const lost = {
      code: 'unprotected-volume',
      text: `volume ${name} is lost: no running host has a standby copy, and ${lack.text}`,
    };
    const isChosen =
      volume.writtenMode === VolumeMode.LOOSE && !settings?.backup && !settings?.copies;
    yield isChosen ? { ...lost, severity: 'note' } : { ...lack, ...lost, severity: 'data-loss' };
    if (isChosen) return;
  } else if (lack === undefined) yield* backups.risks();
  else
    yield {
      ...lack,
      code: 'no-backup',
      severity: 'risk',
      text: `volume ${name} depends on its standby copy alone: ${lack.text}`,
    };
  if (usedBy.length === 0) return;
  const text = outageText(facts, volume, lack === undefined);
  yield copy ? ofFailover(facts, volume, copy, text) : withoutCopy(facts, volume, text);
}

function withoutCopy(facts: Facts, volume: Volume, text: string): Verdict {
  return { code: 'no-copy', severity: 'outage', text, ...copyFix(facts, volume) };
}

/** Whether it is an anonymous volume that only shares the copies of another, whose findings cover both. */
const goesWithNamedVolume = (facts: Facts, { name, settings, usedBy }: NamedVolume): boolean =>
  ANONYMOUS.test(name) &&
  settings?.backup === undefined &&
  facts.volumes.some(
    (other) =>
      !ANONYMOUS.test(other.name) &&
      other.settings?.copies !== undefined &&
      other.usedBy.some((service) => usedBy.includes(service)),
  );

export function* ofVolumes(facts: Facts): Iterable<Finding> {
  for (const volume of facts.volumes) {
    const { name, record, nodeIds, usedBy } = volume;
    if (record === undefined || record.state === VolumeRecordState.NEW) continue;
    if (goesWithNamedVolume(facts, volume)) continue;
    const [host = volume.hostname] = facts.hosts.of(nodeIds);
    const services = facts.services.filter(({ spec }) => usedBy.includes(spec.annotations.name));
    const stacks = new Set(
      services.length === 0 ? [record.stack] : services.map((each) => stackOf(each) ?? ''),
    );
    for (const verdict of ofVolume(facts, { ...volume, record, host, services }))
      for (const stack of stacks) yield { ...verdict, kind: 'volume', name, stack, hosts: [host] };
    const cost = ofCaptures(facts, volume);
    if (cost !== undefined)
      for (const stack of stacks) yield { ...cost, kind: 'volume', name, stack, hosts: [] };
  }
}
