/** A service's ports in long form, as keys of the cluster file. */
import { portRangeSize } from '../service-keys.ts';
import type { Budget } from '../source/limits.ts';
import type { Tree } from '../source/tree.ts';
import { entriesOf, textAt, withEntries, without, wordOf } from './trees.ts';

/** `published: 8000-8002` becomes three ports. `app_protocol` is only a hint for readers of the file. */
export function portsOf(item: Tree, budget: Budget): readonly Tree[] {
  if (item.kind !== 'entries') return [item];
  const port = without(item, 'app_protocol');
  const published = entriesOf(port).get('published');
  const text = wordOf(published?.value);
  if (published === undefined || text === undefined) return [port];
  if (text === '') return [without(port, 'published')];
  const length = /^\d+-\d+$/.test(text) ? portRangeSize(text) : 0;
  if (length === 0) return [port];
  const { place } = published;
  budget.spend(place, { values: length * entriesOf(port).size });
  return Array.from({ length }, (_, at) => {
    const value = textAt(place, String(Number.parseInt(text, 10) + at));
    return withEntries(port, [['published', { place, value }]]);
  });
}
