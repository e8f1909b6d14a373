/** The keys that apply only to a service with Compose's defaults, which the plan decides (MNG20, MNG23, MNG73). */
import { scopedName } from '../../model/stack-names.ts';
import { canonicalImage } from '../../spec/image-names.ts';
import type { ComposeOnly, PortRanges } from '../cluster-file.ts';
import { type Tree, treeAt } from '../source/tree.ts';
import { composeWords } from './command-words.ts';
import { entriesOf, itemsOf, textOf, wordOf } from './trees.ts';

/** `ADDRESS:PUBLISHED` of a port in either syntax. */
const hostSideOf = (item: Tree): string =>
  wordOf(item)?.replace(/:[^:]*$/, '') ?? `${textOf(item, 'host_ip')}:${textOf(item, 'published')}`;

const portsOn = (service: Tree, wildcard: string): PortRanges =>
  itemsOf(treeAt(service, ['ports'])).flatMap((item) => {
    const [, address, first, last = first] =
      /^\[?(.*?)\]?:(\d+)(?:-(\d+))?$/.exec(hostSideOf(item)) ?? [];
    return address === wildcard && first !== '0' ? [[Number(first), Number(last)] as const] : [];
  });

/** Unlike null, which leaves the image's. */
const isEmptyCommand = (tree: Tree | undefined): boolean =>
  tree?.kind === 'list'
    ? tree.items.length === 0
    : tree?.kind === 'text' && tree.text.trim() === '';

function wordsOf(service: Tree): ComposeOnly['words'] {
  const [args, command] = ['command', 'entrypoint'].map((key) => {
    const tree = treeAt(service, [key]);
    return tree?.kind === 'text' ? composeWords(tree.text) : undefined;
  });
  return (args ?? command) && { ...(args && { args }), ...(command && { command }) };
}

const unsetVariablesOf = (service: Tree): readonly string[] =>
  [...entriesOf(treeAt(service, ['environment']))]
    .flatMap(([name, { value }]) => (value.kind === 'nothing' && /^[^=]+$/.test(name) ? name : []))
    .toSorted();

/** @param services by their names in the cluster */
export function composeOnlyIn(
  services: ReadonlyMap<string, Tree>,
  stack: string,
  builtImages: readonly string[],
): Readonly<Record<string, ComposeOnly>> {
  const built = new Set(builtImages.map(canonicalImage));
  const found = new Map<string, ComposeOnly>();
  for (const [name, service] of services) {
    const links = itemsOf(treeAt(service, ['links'])).map((item) =>
      scopedName(stack, wordOf(item)?.split(':', 1)[0] ?? ''),
    );
    const domainName = textOf(service, 'domainname') || undefined;
    const addresses = [...entriesOf(treeAt(service, ['networks'])).values()].flatMap(
      ({ value }) => textOf(value, 'ipv4_address') || [],
    );
    const exposed = itemsOf(treeAt(service, ['expose'])).flatMap((item) => wordOf(item) ?? []);
    const ipv4Ports = portsOn(service, '0.0.0.0');
    const ipv6Ports = portsOn(service, '::');
    const image = textOf(service, 'image');
    const isBuilt =
      image === undefined ? entriesOf(service).has('build') : built.has(canonicalImage(image));
    const platform = (image !== undefined && textOf(service, 'platform')) || undefined;
    const update = treeAt(service, ['deploy', 'update_config']);
    const omitsFailureAction = update !== undefined && !textOf(update, 'failure_action');
    const omitsOrder = update !== undefined && !textOf(update, 'order');
    const clearsEntrypoint = isEmptyCommand(treeAt(service, ['entrypoint']));
    const unsetVariables = unsetVariablesOf(service);
    const words = wordsOf(service);
    if (
      isBuilt ||
      clearsEntrypoint ||
      unsetVariables.length > 0 ||
      omitsFailureAction ||
      omitsOrder ||
      [links, addresses, exposed, ipv4Ports, ipv6Ports].some(({ length }) => length > 0) ||
      (domainName ?? platform ?? words) !== undefined
    )
      found.set(name, {
        links,
        domainName,
        addresses,
        exposed,
        ipv4Ports,
        ipv6Ports,
        platform,
        omitsFailureAction,
        omitsOrder,
        ...(isBuilt && { isBuilt }),
        ...(clearsEntrypoint && { clearsEntrypoint }),
        ...(words && { words }),
        ...(unsetVariables.length > 0 && { unsetVariables }),
      });
  }
  return Object.fromEntries(found);
}
