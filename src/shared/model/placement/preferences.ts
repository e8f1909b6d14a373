/**
 * What a service prefers among the nodes that can take its tasks: `spread=node.labels.zone`,
 * `affinity=node.labels.disk==ssd`, `pack`.
 *
 * SwarmKit's protocol has only a descriptor to spread over, and accepts any text there. The other
 * preferences are stored in that field as written. A SwarmKit manager ignores a descriptor that
 * names no label.
 */
import { type Constraint, parseConstraints } from './constraints.ts';

export type Preference =
  /** Evenly over the values of a label. */
  | { readonly by: 'label'; readonly label: string }
  /** On nodes that meet the constraint, as long as one of them can take a task. */
  | { readonly by: 'affinity'; readonly constraint: Constraint }
  /** On as few nodes as possible. */
  | { readonly by: 'pack' };

const LABEL = /^(?:node|engine)\.labels\../i;
const AFFINITY = 'affinity=';
const PACK = 'pack';
const SPREAD = 'spread=';

/** Parses a preference as a spec stores it; undefined if it has no effect. */
export function preferenceOf(descriptor: string): Preference | undefined {
  if (descriptor === PACK) return { by: 'pack' };
  if (LABEL.test(descriptor)) return { by: 'label', label: descriptor };
  if (!descriptor.startsWith(AFFINITY)) return undefined;
  const parsed = parseConstraints([descriptor.slice(AFFINITY.length)]);
  const [constraint] = parsed.ok ? parsed.constraints : [];
  return constraint && { by: 'affinity', constraint };
}

/** Converts a stored preference to the form that users write. */
export const preferenceText = (descriptor: string): string =>
  descriptor === PACK || descriptor.startsWith(AFFINITY) ? descriptor : `${SPREAD}${descriptor}`;

/** Converts a preference from the form that users write to the stored one; undefined if invalid. */
export function descriptorOf(text: string): string | undefined {
  // Any text may be spread over: a label may be missing, and a later version may know more.
  if (text.startsWith(SPREAD) && text !== SPREAD) return text.slice(SPREAD.length);
  return preferenceOf(text) !== undefined && !LABEL.test(text) ? text : undefined;
}
