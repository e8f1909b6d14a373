/** What applies to all data of a stack: the one block that protects it, or the declaration that it may be lost. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { networkDriver } from '../../../../shared/model/networks/networks.ts';
import { policyOfStack } from '../../../../shared/model/data/stack-policy.ts';
import { whyUnfenceable } from '../../../../shared/model/data/unfenceable.ts';
import { writesLocalVolume } from '../../../../shared/model/data/volumes.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { CREATE_TARGET, DAILY, VolumeBackups } from './backups.ts';
import type { Facts } from './facts.ts';
import type { Finding, Fix } from './finding.ts';

/** The findings that only say that data has no backup or copy. */
const OF_UNPROTECTED_DATA = new Set([
  'unprotected-volume',
  'per-node-volume',
  'bind-mount',
  'anonymous-volume',
  'no-backup',
  'stale-backup',
  'no-copy',
]);

function canFailOver({ hosts, services, networks }: Facts, stack: string): boolean {
  const isHostNetwork = (target: string): boolean =>
    networks.some(({ id, spec }) => id === target && networkDriver(spec) === 'host');
  const writers = services.filter(
    (each) => stackOf(each) === stack && writesLocalVolume(each.spec.task),
  );
  return (
    hosts.managers.length >= 3 &&
    writers.every(({ spec }) => whyUnfenceable(spec.task, isHostNetwork) === undefined)
  );
}

/** It has only what this cluster accepts, and repeats the target and schedule that the stack already uses. */
function stackFixOf(facts: Facts, stack: string): Fix {
  const { hosts, targets, stackPolicies } = facts;
  const volumes = facts.volumes.filter(({ record }) => record?.stack === stack);
  const policy = policyOfStack(stackPolicies, stack);
  const backup = [policy, ...volumes].map((each) => each?.settings?.backup).find(Boolean);
  const usable = targets.find(
    (each) => !each.isReadOnly && each.localTo === '' && each.diskError === '',
  );
  const current = targets.find(({ target }) => target.name === backup?.to);
  const isFlawed =
    current !== undefined &&
    volumes.some((volume) => new VolumeBackups(facts, volume).flawOf(current) !== undefined);
  const to = (isFlawed ? undefined : backup?.to) ?? usable?.target.name;
  const isAutomatic = canFailOver(facts, stack);
  const hasStandby = hosts.of(hosts.nodes.map(({ id }) => id)).length > 1;
  const copies = `count: ${policy?.settings?.copies?.count ?? 1}${isAutomatic ? ', failover: auto' : ''}`;
  return {
    advice: isAutomatic
      ? 'An automatic failover loses the writes since the last copy; leave "failover" out to decide yourself'
      : '',
    compose: [
      'x-skein:',
      `  backup: { to: ${to ?? 'TARGET'}, schedule: ${JSON.stringify(backup?.schedule || DAILY)} }`,
      ...(hasStandby ? [`  copies: { ${copies} }`] : []),
    ].join('\n'),
    commands: [
      ...(to === undefined ? [CREATE_TARGET] : []),
      skeinCommand('stack', 'deploy', stack),
      skeinCommand('backup', 'create', stack),
    ],
  };
}

export function withStackPolicy(facts: Facts, finding: Finding): Finding {
  const { code, kind, name, stack, hosts, text, part } = finding;
  if (stack === '') return finding;
  const { coverage, settings } = policyOfStack(facts.stackPolicies, stack) ?? {};
  const volume = kind === 'volume' ? facts.volumes.find((each) => each.name === name) : undefined;
  const isProtected = (volume?.settings?.backup ?? volume?.settings?.copies) !== undefined;
  // Another stack's volume follows that stack.
  if ((volume?.record?.stack || stack) !== stack) return finding;
  if (coverage?.expendable && !isProtected && OF_UNPROTECTED_DATA.has(code))
    return {
      code,
      kind,
      name,
      stack,
      hosts,
      severity: 'note',
      text: `${text}. The stack's data is expendable`,
    };
  if (part === undefined || coverage?.expendable) return finding;
  const own = part === 'backup' ? coverage?.ownBackup : coverage?.ownCopies;
  const isExempt = settings?.[part] !== undefined && own?.includes(volume?.record?.source ?? name);
  if (isExempt || (code === 'manual-failover' && !canFailOver(facts, stack))) return finding;
  return { ...finding, stackFix: stackFixOf(facts, stack) };
}
