/** What task controllers need of the mesh's DNS server. */
import type { Bridge, NamedTask } from '../../shared/model/networks/named-tasks.ts';

/** The names by which containers find each other. */
export type Names = {
  /** Adds a task's names, and allows it to resolve those of others. */
  readonly announce: (task: NamedTask) => void;
  /** Whether DNS is served on the bridge; if not, containers use the engine's aliases. */
  readonly serve: (bridge: Bridge) => Promise<boolean>;
};

/** For a node without a mesh. */
export const NO_NAMES: Names = { announce: () => undefined, serve: () => Promise.resolve(false) };
