/**
 * Placement constraints: `key==value` and `key!=value` over the facts of a node.
 *
 * The control API, the scheduler and the leader share this parser and matcher. Values are case-
 * insensitive, and a value that a node lacks is the empty string. An unknown key matches no node.
 */
import { contains, parseAddress, parseSubnet, type Address } from '../addresses.ts';
import { isFormerManager } from '../nodes/engine-managers.ts';
import { localManagerOf } from '../nodes/local-manager.ts';
import type { Node } from '../../wire/gen/objects.ts';
import { NodeRole } from '../../wire/gen/types.ts';

/** One parsed constraint. `key` and `value` are trimmed and otherwise as written. */
export type Constraint = {
  readonly key: string;
  readonly operator: '==' | '!=';
  readonly value: string;
};

/** The parsed constraints, or the error message for the first invalid one. */
export type ParsedConstraints =
  | { readonly ok: true; readonly constraints: readonly Constraint[] }
  | { readonly ok: false; readonly error: string };

/** The properties of a node that constraints can test. */
export type ConstraintSubject = {
  readonly id: string;
  readonly hostname: string;
  /** The address from which the node connects; empty if it never has. */
  readonly address: string;
  /**
   * An engine that was a manager until a takeover still counts as one. Any other engine on the host of a Skein
   * manager is `both`, so that it keeps the tasks that it got as a worker.
   */
  readonly role: 'manager' | 'worker' | 'both';
  readonly os: string;
  readonly architecture: string;
  readonly labels: ReadonlyMap<string, string>;
  readonly engineLabels: ReadonlyMap<string, string>;
};

const OPERATORS = ['==', '!='] as const;
const ROLES = ['manager', 'worker'] as const;
const KEY = /^[a-z_][a-z0-9\-_.]+$/i;
const VALUE = /^[a-z0-9:\-_ \t\n\f\r.*()?+[\]\\^$|/]+$/i;

export const NODE_LABEL_PREFIX = 'node.labels.';
export const ENGINE_LABEL_PREFIX = 'engine.labels.';

/**
 * Reads the constraints of a service.
 *
 * @example parseConstraints(['node.role==manager'])
 */
export function parseConstraints(expressions: readonly string[]): ParsedConstraints {
  const constraints: Constraint[] = [];
  for (const expression of expressions) {
    const parsed = parseConstraint(expression);
    if (typeof parsed === 'string') return { ok: false, error: parsed };
    constraints.push(parsed);
  }
  return { ok: true, constraints };
}

/** Parses one constraint, or returns its error message. `==` takes precedence over `!=`. */
function parseConstraint(expression: string): Constraint | string {
  const operator = OPERATORS.find((candidate) => expression.includes(candidate));
  if (operator === undefined) return 'constraint expected one operator from ==, !=';
  const at = expression.indexOf(operator);
  const key = expression.slice(0, at).trim();
  const value = expression.slice(at + operator.length).trim();
  if (!KEY.test(key)) return `key '${key}' is invalid`;
  if (!VALUE.test(value)) return `value '${value}' is invalid`;
  return { key, operator, value };
}

/** Whether the node satisfies every constraint. */
export function matchesConstraints(
  constraints: readonly Constraint[],
  subject: ConstraintSubject,
): boolean {
  return constraints.every((constraint) => matchesConstraint(constraint, subject));
}

function matchesConstraint(constraint: Constraint, subject: ConstraintSubject): boolean {
  const wanted = constraint.operator === '==';
  if (constraint.key.toLowerCase() === 'node.ip') {
    return addressEquals(constraint.value, subject.address) === wanted;
  }
  if (subject.role === 'both' && constraint.key.toLowerCase() === 'node.role') {
    return ROLES.some((role) => (role === constraint.value.toLowerCase()) === wanted);
  }
  const actual = subjectValue(constraint.key, subject);
  if (actual === undefined) return false;
  return (actual.toLowerCase() === constraint.value.toLowerCase()) === wanted;
}

/** The node's value for a key: '' if it has none, and undefined if the key is unknown. */
function subjectValue(key: string, subject: ConstraintSubject): string | undefined {
  switch (key.toLowerCase()) {
    case 'node.id':
      return subject.id;
    case 'node.hostname':
      return subject.hostname;
    case 'node.role':
      return subject.role;
    case 'node.platform.os':
      return subject.os;
    case 'node.platform.arch':
      return subject.architecture;
    default:
      return subjectLabel(key, subject);
  }
}

/**
 * The value of `node.labels.K` or `engine.labels.K`: the prefix in any case, K exactly. '' when the
 * node has no such label, undefined when the text names no label. Spread preferences use it too.
 */
export function subjectLabel(descriptor: string, subject: ConstraintSubject): string | undefined {
  const node = afterPrefix(descriptor, NODE_LABEL_PREFIX);
  if (node !== undefined) return subject.labels.get(node) ?? '';
  const engine = afterPrefix(descriptor, ENGINE_LABEL_PREFIX);
  return engine === undefined ? undefined : (subject.engineLabels.get(engine) ?? '');
}

function afterPrefix(text: string, prefix: string): string | undefined {
  if (text.length <= prefix.length) return undefined;
  return text.slice(0, prefix.length).toLowerCase() === prefix
    ? text.slice(prefix.length)
    : undefined;
}

/**
 * Whether the node's address is the given one or lies in the given block; undefined, which no
 * operator matches, when the constraint's value is neither.
 */
function addressEquals(value: string, nodeAddress: string): boolean | undefined {
  const actual = unmapped(parseAddress(nodeAddress));
  const single = unmapped(parseAddress(value));
  if (single !== undefined)
    return actual?.family === single.family && actual.value === single.value;
  const subnet = parseSubnet(value);
  if (subnet === undefined) return undefined;
  return actual !== undefined && contains(subnet, actual);
}

const MAPPED_HIGH_BITS = 0xffffn;

/** An IPv4 address written as `::ffff:a.b.c.d` is that IPv4 address. */
function unmapped(address: Address | undefined): Address | undefined {
  if (address?.family !== 6 || address.value >> 32n !== MAPPED_HIGH_BITS) return address;
  return { family: 4, value: address.value & 0xffff_ffffn };
}

/** Returns a test of whether a node meets the constraints. No node meets an invalid constraint. */
export function constraintTest(constraints: readonly string[]): (node: Node) => boolean {
  const parsed = parseConstraints(constraints);
  if (!parsed.ok) return () => false;
  return (node) => matchesConstraints(parsed.constraints, constraintSubject(node));
}

function constraintRole({ role, spec }: Node): ConstraintSubject['role'] {
  if (role === NodeRole.MANAGER || isFormerManager(spec)) return 'manager';
  return localManagerOf(spec) === undefined ? 'worker' : 'both';
}

/** Extracts the properties that constraints can test from a stored node. */
export function constraintSubject(node: Node): ConstraintSubject {
  const description = node.description;
  return {
    id: node.id,
    hostname: description?.hostname ?? '',
    address: node.status.addr,
    role: constraintRole(node),
    os: description?.platform?.os ?? '',
    architecture: description?.platform?.architecture ?? '',
    labels: new Map(Object.entries(node.spec.annotations.labels)),
    engineLabels: new Map(Object.entries(description?.engine?.labels ?? {})),
  };
}
