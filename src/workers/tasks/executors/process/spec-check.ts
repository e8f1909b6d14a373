/** Rejects the settings that the process runtime does not support, instead of silently ignoring them. */
import { networkKind } from './network-kind.ts';
import { usesHostAccess } from '../../../../shared/model/tasks/host-access.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../../shared/wire/gen/specs.ts';
import { FatalError } from '../../../../shared/host/tasks/errors.ts';
import { entrypointOf } from '../entrypoint.ts';

/** Log drivers that the task's journal can replace. */
const LOG_DRIVERS = new Set(['', 'json-file', 'local', 'none']);

/** @throws FatalError naming everything that the process runtime cannot do */
export function checkSpec(task: Task, spec: ContainerSpec): void {
  if (entrypointOf(spec).length + spec.args.length === 0) {
    throw new FatalError('the process runtime needs a command, because it does not use images');
  }
  const refused = REFUSALS.filter(([, asksFor]) => asksFor(spec)).map(([what]) => what);
  for (const attachment of task.networks) {
    if (networkKind(attachment) === 'own') {
      refused.push(`network ${attachment.network?.spec.annotations.name}`);
    }
  }
  const logDriver = task.logDriver?.name ?? '';
  if (!LOG_DRIVERS.has(logDriver)) refused.push(`log driver ${logDriver}`);
  if (refused.length > 0) {
    throw new FatalError(`the process runtime cannot provide: ${refused.join(', ')}`);
  }
}

const REFUSALS: readonly (readonly [what: string, asksFor: (spec: ContainerSpec) => boolean])[] = [
  ['mounts', (spec) => spec.mounts.length > 0],
  ['a terminal', (spec) => spec.tty],
  ['a read-only root', (spec) => spec.readOnly],
  ['supplementary groups', (spec) => spec.groups.length > 0],
  ['capabilities', (spec) => spec.capabilityAdd.length + spec.capabilityDrop.length > 0],
  ['sysctls', (spec) => Object.keys(spec.sysctls).length > 0],
  ['ulimits', (spec) => spec.ulimits.length > 0],
  ['privileges', (spec) => !isBlank(spec.privileges)],
  ['devices and other host access settings', (spec) => usesHostAccess(spec.labels)],
  ['hosts entries', (spec) => spec.hosts.length > 0],
  ['a DNS configuration', (spec) => !isBlank(spec.dnsConfig)],
];

/** Docker's clients always send some messages, even empty ones, which count as unset. */
function isBlank(value: unknown): boolean {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) {
    return value === undefined || value === null || value === '' || Number(value) === 0;
  }
  return Object.values(value).every(isBlank);
}
