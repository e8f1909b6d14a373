/** Resolves `extends`. Each service is resolved once, so a chain of any length costs only its size. */
import { type Budget, sizeOf } from '../../source/limits.ts';
import type { Entry, Problem, Tree } from '../../source/tree.ts';
import { mergedService, withoutResets } from './merge.ts';
import {
  type Entries,
  entriesOf,
  problemAt,
  textOf,
  textsAt,
  withEntries,
  without,
  wordOf,
} from '../trees.ts';

/** The services of one file. */
export class ServiceFile {
  readonly services: Entries;
  /** Opens the file that `extends.file` names. Undefined if that failed, which it has reported. */
  readonly open: (file: Tree) => ServiceFile | undefined;
  readonly resolved = new Map<string, Tree>();

  constructor(tree: Tree, open: ServiceFile['open']) {
    this.services = entriesOf(entriesOf(tree).get('services')?.value);
    this.open = open;
  }
}

type Link = {
  readonly file: ServiceFile;
  readonly name: string;
  readonly service: Tree;
  readonly key: Entry;
};

type Context = { readonly problems: Problem[]; readonly budget: Budget };

/** The service merged over all that it extends. */
export function extended(file: ServiceFile, name: string, context: Context): Tree | undefined {
  const { links, root } = chainFrom(file, name, context.problems);
  let base = root;
  for (const { file: owner, name: own, service, key } of links.toReversed()) {
    // A base that cannot be read may have had the image. Reporting that as missing would mislead.
    const inherited = base ?? textsAt(service.place, { image: 'unknown' });
    context.budget.spend(key.place, sizeOf(inherited));
    const start = withEntries(textsAt(service.place, {}), entriesOf(withoutResets(inherited)));
    base = mergedService(start, without(service, 'extends'));
    owner.resolved.set(own, base);
  }
  return base;
}

/** Follows `extends` up to a service that needs no resolving. `root` is undefined after an error. */
function chainFrom(
  start: ServiceFile,
  first: string,
  problems: Problem[],
): { readonly links: readonly Link[]; readonly root?: Tree } {
  const links: Link[] = [];
  const seen = new Map<ServiceFile, Set<string>>();
  const fail = (text: string): { links: readonly Link[] } => {
    const last = links.at(-1);
    if (last !== undefined) problems.push(problemAt(last.key.place, text));
    return { links };
  };
  for (let [file, name] = [start, first]; ;) {
    const service = file.resolved.get(name) ?? file.services.get(name)?.value;
    if (service === undefined) return fail(`cannot extend service "${name}": it is not defined`);
    const key = entriesOf(service).get('extends');
    if (key === undefined) return { links, root: service };
    const names = seen.get(file) ?? new Set();
    if (names.has(name))
      return fail(`"${name}" extends itself, directly or through other services`);
    seen.set(file, names.add(name));
    links.push({ file, name, service, key });
    const path = entriesOf(key.value).get('file')?.value;
    const target = entriesOf(key.value).get('service')?.value ?? key.value;
    const wrong = [target, path].find((part) => part?.kind === 'wrong');
    if (wrong?.kind === 'wrong') return fail(wrong.problem ?? 'cannot read "extends"');
    const next = path === undefined ? file : file.open(path);
    if (next === undefined) return { links };
    [file, name] = [next, wordOf(key.value) ?? textOf(key.value, 'service') ?? ''];
  }
}
