/**
 * The names of previews. A pattern such as `shop-pr-*` ends with a hyphen and `*`, which matches letters and digits. So
 * a name matches one pattern at most, and patterns never overlap. A name is also a label of a host name and a component
 * of an image's name, which is why it has no other separators than single hyphens.
 */
import { LABEL_LENGTH_MAX } from './checks/name-checks.ts';
import { stackNameProblem } from './stack-names.ts';

/** The number of previews that a pattern may have, unless its token sets another. */
export const PREVIEWS_DEFAULT_MAX = 5;

/** For a preview whose files give a volume, network, secret or config a fixed name, or declare it as external. */
export const OWN_OBJECTS_ADVICE =
  'A preview needs its own volumes, networks, secrets and configs. In the previews\' Compose file, write "name: !reset null" and ' +
  '"external: !reset null" in the top-level entry, and give a secret or config a "file" or "environment"';

const NAME = /^(?<prefix>(?:[a-z0-9]+-)+)[a-z0-9]+$/;

/** Whether the text is meant as a pattern. It may still be an invalid one. */
export const isPattern = (text: string): boolean => text.includes('*');

/** The only pattern that the name can match. Undefined if no preview can have this name. */
export function patternOf(name: string): string | undefined {
  const prefix = name.length > LABEL_LENGTH_MAX ? undefined : NAME.exec(name)?.groups?.['prefix'];
  return prefix === undefined ? undefined : `${prefix}*`;
}

export const matchesPattern = (pattern: string, name: string): boolean =>
  patternOf(name) === pattern;

export const patternProblem = (text: string): string | undefined =>
  matchesPattern(text, text.replace(/\*$/, '1'))
    ? undefined
    : `"${text}" is not a valid pattern; use lowercase letters, digits and single hyphens, and end it with "-*", as in shop-pr-*`;

export const stackOrPatternProblem = (text: string): string | undefined =>
  isPattern(text) ? patternProblem(text) : stackNameProblem(text);

/** Whether a preview may have a route for this host. No two previews can have the same one. */
export function isHostOfPreview(host: string, preview: string): boolean {
  const [label = ''] = host.split('.');
  return !host.includes('*') && (label === preview || label.endsWith(`--${preview}`));
}
