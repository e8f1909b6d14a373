/** Valid host names of nodes. A node chooses its own, and it ends up in commands, templates and scripts. */
const LENGTH_MAX = 253;
const HOSTNAME = /^[\p{L}\p{N}_][\p{L}\p{M}\p{N}_.:@+-]*$/u;

/** Why the name is refused, with the fix; undefined for a valid or an empty one. */
export function hostnameProblem(name: string): string | undefined {
  if (name === '' || (name.length <= LENGTH_MAX && HOSTNAME.test(name))) return undefined;
  return (
    `invalid host name ${JSON.stringify(name.slice(0, LENGTH_MAX))}: use up to ${LENGTH_MAX} letters, digits ` +
    'and _ . : @ + -, beginning with a letter, a digit or _; set one with --hostname'
  );
}
