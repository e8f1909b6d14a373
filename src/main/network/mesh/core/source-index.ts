/** The sources that the cluster's setting and its nodes allow together (MSH32). Pure. */
import {
  ANY_SOURCE,
  clusterSources,
  nodeSources,
} from '../../../../shared/model/networks/mesh-sources.ts';
import type { Cluster } from '../../../../shared/wire/gen/objects.ts';
import type { View } from '../../../cluster/store/view.ts';

type OnChange = (source: string, isAllowed: boolean) => void;

export class SourceIndex {
  readonly #onChange: OnChange;
  /** By the ID of the node or the cluster. */
  readonly #byOwner = new Map<string, readonly string[]>();
  /** Nodes can share an address. */
  readonly #counts = new Map<string, number>();
  #isRestricted = false;

  constructor(onChange: OnChange) {
    this.#onChange = onChange;
  }

  updateCluster({ id, spec }: Cluster, view: View): void {
    this.#set(id, clusterSources(spec));
    const isRestricted = !this.#counts.has(ANY_SOURCE);
    if (isRestricted === this.#isRestricted) return;
    this.#isRestricted = isRestricted;
    for (const node of view.nodes.all()) this.updateNode(node.id, view);
  }

  updateNode(id: string, view: View): void {
    const node = this.#isRestricted ? view.nodes.get(id) : undefined;
    this.#set(id, node === undefined ? [] : nodeSources(node));
  }

  #set(owner: string, sources: readonly string[]): void {
    for (const source of sources) this.#count(source, 1);
    for (const source of this.#byOwner.get(owner) ?? []) this.#count(source, -1);
    if (sources.length > 0) this.#byOwner.set(owner, sources);
    else this.#byOwner.delete(owner);
  }

  #count(source: string, change: 1 | -1): void {
    const before = this.#counts.get(source) ?? 0;
    const now = before + change;
    if (now > 0) this.#counts.set(source, now);
    else this.#counts.delete(source);
    if (before === 0 || now === 0) this.#onChange(source, now > 0);
  }
}
