/**
 * Builds nodes and profiles with default values, so that a test sets only the fields that matter to
 * it.
 */
import type { NodeFacts, Profile } from '../../../../shared/model/placement/profile.ts';
import type { ConstraintSubject } from '../../../../shared/model/placement/constraints.ts';

type SubjectInit = Partial<Omit<ConstraintSubject, 'labels' | 'engineLabels'>> & {
  readonly labels?: Record<string, string>;
  readonly engineLabels?: Record<string, string>;
};

/** A ready Linux node with 4 CPUs and 8 GiB of memory. */
export function nodeFacts(
  init: Partial<Omit<NodeFacts, 'subject'>> = {},
  { labels, engineLabels, ...subject }: SubjectInit = {},
): NodeFacts {
  return {
    subject: {
      id: 'id',
      hostname: 'host',
      address: '10.0.0.1',
      role: 'worker',
      os: 'linux',
      architecture: 'x86_64',
      labels: new Map(Object.entries(labels ?? {})),
      engineLabels: new Map(Object.entries(engineLabels ?? {})),
      ...subject,
    },
    available: true,
    hasPlatform: true,
    nanoCpus: 4e9,
    memoryBytes: 8 * 2 ** 30,
    generic: [],
    plugins: [],
    ...init,
  };
}

/** Placement requirements with no reservations, constraints or preferences. */
export function profile(init: Partial<Profile> = {}): Profile {
  return {
    constraints: [],
    platforms: [],
    nanoCpus: 0,
    memoryBytes: 0,
    generic: [],
    preferences: [],
    replicasMax: 0,
    hostPorts: [],
    plugins: [],
    runtime: '',
    ...init,
  };
}
