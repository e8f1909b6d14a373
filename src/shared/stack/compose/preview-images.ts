/** Renames the images that a preview builds, so that it neither runs nor replaces those of another stack (PRV26). */
import { canonicalImage } from '../../spec/image-names.ts';
import { defaultImage } from '../build.ts';
import { type Tree, treeAt } from '../source/tree.ts';
import { entriesOf, textAt, textOf, withEach, withEntries } from './trees.ts';

/** `replaced` has the `image` that the file gave each built service, by the service's key. */
export function withPreviewImages(
  file: Tree,
  stack: string,
): { readonly tree: Tree; readonly replaced: ReadonlyMap<string, string> } {
  const replaced = new Map<string, string>();
  const builders = new Map<string, string>();
  for (const [key, { value }] of entriesOf(treeAt(file, ['services']))) {
    const image = textOf(value, 'image');
    const isBuilt = (treeAt(value, ['build'])?.kind ?? 'nothing') !== 'nothing';
    if (image === undefined || !isBuilt) continue;
    replaced.set(key, image);
    builders.getOrInsert(canonicalImage(image), key);
  }
  const tree = withEach(file, 'services', (service, key) => {
    const image = textOf(service, 'image');
    if (image === undefined) return service;
    const builder = replaced.has(key) ? key : builders.get(canonicalImage(image));
    if (builder === undefined) return service;
    const { place } = service;
    const value = textAt(place, defaultImage(stack, builder));
    return withEntries(service, [['image', { place, value }]]);
  });
  return { tree, replaced };
}
