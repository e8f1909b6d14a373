/** The CPU and memory that a service reserves for each task. */
import { sizeText } from '../../kit/size-text.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';

export const AMOUNTS = ['nanoCpus', 'memoryBytes'] as const;
export type Amount = (typeof AMOUNTS)[number];

export const reserved = (spec: ServiceSpec | undefined, amount: Amount): number =>
  spec?.task.resources?.reservations?.[amount] ?? 0;

export const amountText = (amount: Amount, value: number): string =>
  amount === 'nanoCpus' ? `${value / 1e9} CPUs` : `${sizeText(value)} of memory`;
