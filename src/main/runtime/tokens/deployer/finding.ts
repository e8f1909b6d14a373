/** The result of checking one setting of a deployer's spec. */
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import type { Ownership } from './ownership.ts';

/** A setting that only an admin may add. A deployer may keep it while `text` and `value` stay the same. */
export type Finding = {
  readonly text: string;
  readonly value?: unknown;
  /** What ends it in a preview's Compose file, such as `ports: !reset []`. */
  readonly fix?: string;
  /** It is about the name of a volume, network, secret or config, which only its top-level entry can change. */
  readonly isShared?: boolean;
};

export type Checking = {
  readonly own: Ownership;
  readonly spec: ServiceSpec;
  /** The spec is part of a plan, which may still create what it refers to. */
  readonly isPlanned: boolean;
};

export const unlessAllowed = (
  isAllowed: boolean,
  text: string,
  value?: unknown,
): readonly Finding[] => (isAllowed ? [] : [{ text, value }]);

export const unlessOwn = (isOwn: boolean, text: string, value?: unknown): readonly Finding[] =>
  isOwn ? [] : [{ text, value, isShared: true }];

/** Access to a host was given for the nodes that the service's constraints select. */
export const hostAccess = (
  text: string,
  value: unknown,
  { task }: ServiceSpec,
): readonly Finding[] => [{ text, value: [value, task.placement?.constraints ?? []] }];

/** Gives the findings this fix, unless they have a more exact one. */
export const withFix = (fix: string, findings: readonly Finding[]): readonly Finding[] =>
  findings.map((finding) => ({ fix, ...finding }));
