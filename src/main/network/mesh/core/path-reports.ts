/** What the nodes have reported about their paths to each other, on the leader. Pure. */
import { hostIdOf } from '../../../../shared/model/nodes/plugins.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { BrokenPath, SilentPath } from '../../../../shared/wire/gen/routes.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';

/** Of one node. A node that has lost more paths is cut off, which shows in other ways. */
const PATHS_MAX = 64;
/** One node's report may be due to its own network. */
const WITNESSES_MIN = 2;

type Entry = { readonly path: SilentPath; readonly sinceMs: number };

export class PathReports {
  readonly #byNode = new Map<string, readonly Entry[]>();

  set(nodeId: string, paths: readonly SilentPath[], nowMs: number): void {
    const before = this.#byNode.get(nodeId) ?? [];
    const entries = paths.slice(0, PATHS_MAX).map((path) => {
      const known = before.find(
        (old) => old.path.peerId === path.peerId && old.path.port === path.port,
      );
      return { path, sinceMs: known?.sinceMs ?? nowMs };
    });
    if (entries.length > 0) this.#byNode.set(nodeId, entries);
    else this.#byNode.delete(nodeId);
  }

  clear(): void {
    this.#byNode.clear();
  }

  /** The reports of ready nodes. A tunnel leads to every node of its host. */
  list(view: View, nowMs: number): readonly BrokenPath[] {
    let byHost: ReadonlyMap<string | undefined, readonly Node[]> | undefined;
    const targets = ({ isTunnel, peerId }: SilentPath): readonly string[] => {
      if (!isTunnel) return [peerId];
      byHost ??= Map.groupBy(view.nodes.all(), hostIdOf);
      return byHost.get(peerId)?.map(({ id }) => id) ?? [];
    };
    return [...this.#byNode].flatMap(([fromNodeId, entries]) => {
      const state = view.nodes.get(fromNodeId)?.status.state;
      if (state === undefined) this.#byNode.delete(fromNodeId);
      if (state !== NodeStatusState.READY) return [];
      return entries.flatMap(({ path, sinceMs }) => {
        const ageMs = Math.floor(nowMs - sinceMs);
        return targets(path).map((toNodeId) => ({ fromNodeId, toNodeId, path, ageMs }));
      });
    });
  }

  /** The nodes whose hosts have stopped answering several others. */
  silentHosts(view: View): ReadonlySet<string> {
    const witnesses = new Map<string, Set<string>>();
    for (const { fromNodeId, toNodeId, path } of this.list(view, 0)) {
      if (path?.isHostSilent === true) witnesses.getOrInsert(toNodeId, new Set()).add(fromNodeId);
    }
    return new Set(
      [...witnesses].filter(([, { size }]) => size >= WITNESSES_MIN).map(([id]) => id),
    );
  }
}
