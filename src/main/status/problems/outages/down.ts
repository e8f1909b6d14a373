/** The services that are down, and the words that an outage has for them. */
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { Problem, SentencePart } from '../../../../shared/wire/gen/problems.ts';

export type Down = {
  readonly service: Service;
  readonly sinceMs: number;
  readonly cause: Problem | undefined;
  readonly operation: string;
  /** Where it served last. Empty if that is not known. */
  readonly nodeId: string;
};

export const nameOf = ({ service }: Pick<Down, 'service'>): string => service.spec.annotations.name;

/** Sentences begin in lower case with a word of Skein's own, and have no period. */
export type Outlook = {
  readonly cause: SentencePart[];
  /** Whether it ends without a person. */
  readonly recovers: boolean;
  /** Whether and when it recovers, then the advice that loses no data, and then the ways out that lose some (PRB113). */
  readonly next: readonly SentencePart[][];
  readonly failoverVolumes?: readonly string[];
};
