/** Why something does not run or cannot be reached, as data. docs/reference/problem-codes.md explains each code. */
import { shellQuote } from '../../kit/shell-quote.ts';
import type { Node, Service, Task } from '../../wire/gen/objects.ts';
import { slotName } from '../task-order.ts';

export const DIAGNOSIS_CODES = [
  'constraint-unmet',
  'node-drained',
  'node-paused',
  'node-down',
  'network-driver-missing',
  'plugin-missing',
  'insufficient-resources',
  'host-port-in-use',
  'no-suitable-node',
  'allocation-failed',
  'dependency-pending',
  'dependency-failed',
  'task-waiting',
  'image-unavailable',
  'task-rejected',
  'task-failed',
  'task-stopped',
  'command-missing',
  'update-paused',
  'update-stalled',
  'update-rolled-back',
  'update-superseded',
  'port-not-served',
  'port-blocked',
  'port-at-limit',
  'port-closed',
  'not-serving',
  'route-unreachable',
  'route-unconfirmed',
  'route-errors',
  'requests-failing',
  'network-split',
  'no-virtual-ips',
] as const;

export type DiagnosisCode = (typeof DIAGNOSIS_CODES)[number];

export type DiagnosedObject = {
  readonly kind: 'service' | 'task';
  /** Empty for a service that has not been created. */
  readonly id: string;
  readonly name: string;
};

export type Diagnosis = {
  /** Stable across versions, unlike the message. */
  readonly code: DiagnosisCode;
  readonly object: DiagnosedObject;
  /** One sentence. It can contain text from users and nodes, so escape it before display. */
  readonly message: string;
  /** A shell command that fixes the problem or shows more about it. Words in capitals are placeholders. */
  readonly command: string;
};

export const serviceObject = ({ id, spec }: Pick<Service, 'id' | 'spec'>): DiagnosedObject => ({
  kind: 'service',
  id,
  name: spec.annotations.name,
});

export const taskObject = (task: Task): DiagnosedObject => ({
  kind: 'task',
  id: task.id,
  name: slotName(task),
});

/** `skein` with these arguments, each quoted for a shell. */
export const skeinCommand = (...words: readonly string[]): string =>
  ['skein', ...words.map(shellQuote)].join(' ');

const NAMES_MAX = 3;

export const nodeName = ({ id, description }: Node): string => description?.hostname || id;

/** `a, b, c and 7 more`. */
export function nodeNames(nodes: readonly Node[]): string {
  const names = [...new Set(nodes.map(nodeName))].toSorted();
  const shown = names.slice(0, NAMES_MAX).join(', ');
  return names.length > NAMES_MAX ? `${shown} and ${names.length - NAMES_MAX} more` : shown;
}
