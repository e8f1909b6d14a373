/**
 * Compose ignores every key that begins with `x-`, so a misspelled or misplaced `x-skein` would lose its settings
 * without a word. Each file is checked as it is parsed, because `include`, `extends` and profiles drop parts of it.
 */
import { isExtension, isReserved } from '../../source/shapes.ts';
import type { Problem, Tree } from '../../source/tree.ts';
import { problemAt } from '../trees.ts';

/** The places that have `x-skein`. In a path, `*` is a name that the file chooses. */
const PLACES = new Set(['', '/services/*', '/volumes/*']);
/** The maps from such names to objects. */
const NAMED =
  /^\/(?:services|networks|volumes|secrets|configs|models|x-skein\/stacks|services\/\*\/(?:networks|depends_on|models))$/;
/** The maps whose keys are the file's own data. */
const DATA =
  /\/(?:environment|labels|annotations|args|additional_contexts|ssh|extra_hosts|sysctls|driver_opts|storage_opt|options|aux_addresses|headers|generic)$/;

export function* ownKeyProblems(tree: Tree, path = ''): Iterable<Problem> {
  if (tree.kind === 'list') for (const item of tree.items) yield* ownKeyProblems(item, `${path}/-`);
  if (tree.kind !== 'entries' || DATA.test(path)) return;
  for (const [key, { place, value }] of tree.entries) {
    if (NAMED.test(path)) yield* ownKeyProblems(value, `${path}/*`);
    else if (isReserved(key) && (key !== 'x-skein' || !PLACES.has(path)))
      yield problemAt(place, `unknown key "${key}"; ${adviceFor(key, path)}`);
    else if (key === 'x-skein' && (value.kind === 'text' || value.kind === 'list'))
      yield problemAt(place, '"x-skein": expected keys, as in "x-skein: { KEY: ... }"');
    else if (!isExtension(key)) yield* ownKeyProblems(value, `${path}/${key}`);
  }
}

function adviceFor(key: string, path: string): string {
  const [first = '', ...below] = key.split('.');
  const keys = below.length > 0 ? below : ['KEY'];
  const nested = keys.reduceRight((inner, each) => `{ ${each}: ${inner} }`, '...');
  const where = PLACES.has(path) ? '' : ' at the top level, or directly in a service or a volume';
  const advice = `write "x-skein: ${nested}"${where}`;
  return first.toLowerCase() === 'x-skein'
    ? advice
    : `keys that begin with "x-skein" are reserved. Rename a key of your own, such as one that holds an anchor; for a setting, ${advice}`;
}
