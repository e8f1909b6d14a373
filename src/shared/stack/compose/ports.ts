/** A service's ports, as the cluster file has them. */
import { createHash } from 'node:crypto';
import { portRangeSize } from '../service-keys.ts';
import type { Budget } from '../source/limits.ts';
import type { Tree } from '../source/tree.ts';
import { entriesOf, textAt, textOf, withEntries, without, wordOf } from './trees.ts';

/** Above the ports that the leader assigns, and those that Linux takes for outgoing connections. */
const CHOSEN = { first: 61_000, count: 4536 };

/** `127.0.0.1::80` and `[::1]:0:53/udp`. */
const UNNUMBERED = /^(\[[^\]]*\]|[\d.]+):0?:(\d+(?:-\d+)?)(\/\w+)?$/;

/** An address is stored by its published port, so the leader cannot assign that port (MNG72). */
const needsNumber = (address = ''): boolean => !['', '0.0.0.0', '::', '[::]'].includes(address);

export class Ports {
  readonly #stack: string;
  readonly #budget: Budget;
  readonly #chosen = new Set<number>();

  constructor(stack: string, budget: Budget) {
    this.#stack = stack;
    this.#budget = budget;
  }

  /** `app_protocol` is only a hint for readers of the file. */
  of(service: string, item: Tree): readonly Tree[] {
    if (item.kind === 'text') return this.#short(service, item.text, item);
    if (item.kind !== 'entries') return [item];
    const port = without(item, 'app_protocol');
    const published = entriesOf(port).get('published');
    const text = published === undefined ? '' : wordOf(published.value);
    const place = published?.place ?? item.place;
    const at = (number: number): Tree =>
      withEntries(port, [['published', { place, value: textAt(place, String(number)) }]]);
    if (text === undefined) return [port];
    if (['', '0'].includes(text) && needsNumber(textOf(port, 'host_ip')))
      return [at(this.#choose(service, textOf(port, 'target') ?? ''))];
    if (text === '') return [without(port, 'published')];
    const length = /^\d+-\d+$/.test(text) ? portRangeSize(text) : 0;
    if (length === 0) return [port];
    this.#budget.spend(place, { values: length * entriesOf(port).size });
    return Array.from({ length }, (_, offset) => at(Number.parseInt(text, 10) + offset));
  }

  #short(service: string, text: string, item: Tree): readonly Tree[] {
    // `${BIND:-}:80:80` leaves an empty address, which means all.
    if (/^:[^:]*:[^:]+$/.test(text)) return [textAt(item.place, text.slice(1))];
    const [, address, targets = '', protocol = ''] = UNNUMBERED.exec(text) ?? [];
    const length = portRangeSize(targets) || 1;
    if (!needsNumber(address) || length > CHOSEN.count - this.#chosen.size) return [item];
    return Array.from({ length }, (_, offset) => {
      const target = length === 1 ? targets : String(Number.parseInt(targets, 10) + offset);
      return textAt(item.place, `${address}:${this.#choose(service, target)}:${target}${protocol}`);
    });
  }

  /** The same at every deploy. It is 0 when none is left, which the reader refuses. */
  #choose(service: string, target: string): number {
    if (this.#chosen.size === CHOSEN.count) return 0;
    const hash = createHash('sha256').update(`${this.#stack}_${service}:${target}`).digest();
    let offset = hash.readUInt32BE() % CHOSEN.count;
    while (this.#chosen.has(offset)) offset = (offset + 1) % CHOSEN.count;
    this.#chosen.add(offset);
    return CHOSEN.first + offset;
  }
}
