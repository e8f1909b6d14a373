/** One client's search of the nodes' log stores. Nothing is buffered here: a slow client slows the nodes' answers. */
import { mergeSorted } from '../../../shared/kit/async-streams.ts';
import {
  compareLines,
  lineBytes,
  type LogLine,
  packLines,
} from '../../../shared/model/monitoring/stored-lines.ts';
import type { ServiceClient } from '../../../shared/rpc/service.ts';
import {
  type LogNote,
  type SearchLogsRequest,
  SearchLogsResponse,
} from '../../../shared/wire/gen/log_store.ts';
import { WakeFlag } from '../../base/kit/wake-flag.ts';
import type { Sink } from '../../cluster/rpc/service.ts';
import { NodeSearch } from './node-search.ts';

const MESSAGE_BYTES = 256 << 10;
/** How often a search that follows asks new nodes, and those that failed. */
const RETRY_MS = 1000;

export type StoreNodes = {
  /** The selected nodes that can be asked now. */
  readonly ids: () => readonly string[];
  readonly name: (nodeId: string) => string;
  readonly client: (nodeId: string) => ServiceClient<'NodeLogs'>;
  /** About nodes that cannot be asked. */
  readonly notes?: readonly LogNote[];
  readonly nowMs: () => number;
};

export class ClusterSearch {
  readonly #request: SearchLogsRequest;
  readonly #nodes: StoreNodes;
  readonly #sink: Sink<SearchLogsResponse>;
  readonly #searches = new Map<string, NodeSearch>();
  readonly #ended = new AbortController();
  readonly #flag = new WakeFlag();
  /** A node that answers late, as all do after a manager's restart, is read from this time. */
  readonly #startUs: number;

  constructor(request: SearchLogsRequest, nodes: StoreNodes, sink: Sink<SearchLogsResponse>) {
    this.#request = request;
    this.#nodes = nodes;
    this.#sink = sink;
    this.#startUs = request.hasTail ? nodes.nowMs() * 1000 : request.sinceUs;
  }

  async run(): Promise<void> {
    try {
      const { ids, notes = [] } = this.#nodes;
      await this.#send({ storeNodeIds: this.#addNodes(ids()), notes });
      const sources = [...this.#searches.values()].map((search) => search.past());
      for await (const lines of mergeSorted(sources, compareLines)) await this.#sendLines(lines);
      await this.#send({ endOfPast: true });
      if (this.#request.follow) await this.#follow();
    } finally {
      this.#ended.abort();
    }
  }

  /** Returns the nodes that are new. */
  #addNodes(nodeIds: readonly string[]): string[] {
    const added = nodeIds.filter((nodeId) => !this.#searches.has(nodeId));
    for (const nodeId of added) {
      const search = new NodeSearch({
        nodeId,
        name: this.#nodes.name(nodeId),
        request: this.#request,
        startUs: this.#startUs,
        client: () => this.#nodes.client(nodeId),
        onNotes: (notes) => this.#send({ notes }),
        signal: AbortSignal.any([this.#ended.signal, this.#sink.signal]),
      });
      this.#searches.set(nodeId, search);
    }
    return added;
  }

  async #follow(): Promise<never> {
    const reading = new Set<string>();
    using _ = setInterval(() => this.#flag.set(), RETRY_MS);
    for (;;) {
      const nodeIds = new Set(this.#nodes.ids());
      const storeNodeIds = this.#addNodes([...nodeIds]);
      if (storeNodeIds.length > 0) await this.#send({ storeNodeIds });
      for (const [nodeId, search] of this.#searches) {
        if (reading.has(nodeId) || !nodeIds.has(nodeId)) continue;
        reading.add(nodeId);
        this.#pass(search).then(
          () => reading.delete(nodeId),
          (error: unknown) => this.#flag.fail(error instanceof Error ? error : new Error('failed')),
        );
      }
      await this.#flag.next(this.#sink.signal);
    }
  }

  async #pass(search: NodeSearch): Promise<void> {
    for await (const lines of search.live()) await this.#sendLines(lines);
  }

  async #sendLines(lines: readonly LogLine[]): Promise<void> {
    let [from, bytes] = [0, 0];
    for (const [index, line] of lines.entries()) {
      bytes += lineBytes(line);
      if (bytes < MESSAGE_BYTES && index < lines.length - 1) continue;
      await this.#send(packLines(lines.slice(from, index + 1)));
      [from, bytes] = [index + 1, 0];
    }
  }

  #send(response: Partial<SearchLogsResponse>): Promise<void> {
    return this.#sink.write(SearchLogsResponse.create(response));
  }
}
