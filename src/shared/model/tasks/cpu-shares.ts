/** Compose's `cpu_shares`: a container's weight when a host's CPUs are busy. SwarmKit's spec has no field for it. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { LABELS } from '../labels/table.ts';
import { containerLabelsOf } from './host-access.ts';

export const CPU_SHARES_LABEL = LABELS.cpuShares.key;

export const hasCpuShares = ({ task }: ServiceSpec): boolean =>
  CPU_SHARES_LABEL in containerLabelsOf(task);

export const hasAdminCpuShares = ({ task }: ServiceSpec): boolean =>
  Number(containerLabelsOf(task)[CPU_SHARES_LABEL]) > LABELS.cpuShares.deployer.max;

/** The kernel's range. */
const SHARES = { min: 2, max: 262_144 } as const;

export const CPU_SHARES_EXPECTED = `a whole number from ${SHARES.min} to ${SHARES.max}`;

export const isCpuShares = (text: string): boolean =>
  /^[1-9]\d*$/.test(text) && Number(text) >= SHARES.min && Number(text) <= SHARES.max;

export function cpuSharesProblem(labels: Readonly<Record<string, string>>): string | undefined {
  const text = labels[CPU_SHARES_LABEL];
  if (text === undefined || isCpuShares(text)) return undefined;
  return `container label ${CPU_SHARES_LABEL}: ${JSON.stringify(text)} is not valid; use ${CPU_SHARES_EXPECTED}`;
}
