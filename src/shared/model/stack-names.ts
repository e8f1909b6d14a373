/** The names that the services and networks of a Compose file have in the cluster (MNG21, MNG22). */
import type { Annotations } from '../wire/gen/types.ts';
import { isLabelName, LABEL_LENGTH_MAX } from './checks/name-checks.ts';
import { LABELS } from './labels/table.ts';

/** As Docker labels what belongs to a stack. */
export const STACK_LABEL = LABELS.stack.key;

/** What Compose accepts as the name of a service or network. */
const COMPOSE_NAME = /^[\w.-]+$/;
const HASH_LENGTH = 8;

/** FNV-1a. Stored names contain it, so it cannot change. */
function hashOf(text: string): string {
  let hash = 0x811c9dc5;
  for (const byte of new TextEncoder().encode(text)) hash = Math.imul(hash ^ byte, 0x01000193);
  return (hash >>> 0).toString(16).padStart(HASH_LENGTH, '0');
}

/** The start of `text`, and a hash that keeps different originals apart. */
export function withHash(text: string, original: string, lengthMax: number): string {
  const start = text.slice(0, lengthMax - HASH_LENGTH - 1).replaceAll(/^[-_]+|-+$/g, '');
  return start === '' ? hashOf(original) : `${start}-${hashOf(original)}`;
}

export const endsWithHash = (name: string): boolean => /^[\da-f]+$/.test(name.slice(-HASH_LENGTH));

/** The name itself, unless only Compose accepts it. */
export const storedName = (name: string): string =>
  isLabelName(name) || !COMPOSE_NAME.test(name)
    ? name
    : withHash(name.replaceAll('.', '-'), name, LABEL_LENGTH_MAX);

/** Of a service or network. It always begins with `STACK_`, so an unusable name of a stack is still refused. */
export function scopedName(stack: string, key: string): string {
  const stored = storedName(`${stack}_${key}`);
  return stored.startsWith(`${stack}_`) ? stored : `${stack}_${key}`;
}

/**
 * A service's name in its Compose file. A derived name is traced back through the service's aliases.
 *
 * @param networks of its task spec
 */
export function serviceKey(
  { name, labels }: Pick<Annotations, 'name' | 'labels'>,
  networks: readonly { readonly aliases: readonly string[] }[],
): string {
  const stack = labels[STACK_LABEL] ?? '';
  const rest = name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name;
  const aliases = networks[0]?.aliases ?? [];
  if (aliases.includes(rest)) return rest;
  return aliases.find((alias) => scopedName(stack, alias) === name) ?? rest;
}

export const stackNameProblem = (name: string): string | undefined =>
  /^[a-z0-9][\w.-]*$/i.test(name)
    ? undefined
    : `"${name}" is not a valid stack name; use letters, digits, - and _`;
