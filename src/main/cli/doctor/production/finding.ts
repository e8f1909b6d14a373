/** What `skein doctor --production` reports. docs/reference/doctor-rules.md explains each code. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';

/** The worst first. A `note` needs no fix. */
export const SEVERITIES = ['data-loss', 'outage', 'risk', 'note'] as const;

export type Fix = {
  /** What a person has to do or decide first. */
  readonly advice?: string;
  /** In order. Words in capitals are placeholders. */
  readonly commands?: readonly string[];
  /** The same for a Compose file, below the service or volume. */
  readonly compose?: string;
  /** The part of a volume's settings that the fix sets, if the volume's stack could set it instead. */
  readonly part?: 'backup' | 'copies';
};

export type Verdict = Fix & {
  readonly code: string;
  readonly severity: (typeof SEVERITIES)[number];
  readonly text: string;
};

export type Finding = Verdict & {
  readonly kind: 'cluster' | 'service' | 'volume' | 'route';
  readonly name: string;
  /** Empty outside stacks. */
  readonly stack: string;
  /** The loss of any one of them has this effect. Empty if it does not depend on the host. */
  readonly hosts: readonly string[];
  /** One fix for all volumes of the stack, whose `compose` belongs at the top level of the file. */
  readonly stackFix?: Fix;
};

export const ADD_NODE = skeinCommand('node', 'add', 'ssh://USER@HOST');
