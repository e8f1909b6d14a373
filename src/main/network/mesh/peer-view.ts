/** The main thread's copy of the mesh thread's view of other nodes, for the leader. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { EdgeNode } from '../../../shared/wire/gen/edge.ts';
import type { SilentPath } from '../../../shared/wire/gen/routes.ts';
import type { Log } from '../../log.ts';
import type { Change } from '../traffic/state.ts';

const nameOf = ({ isTunnel, host, port }: SilentPath): string =>
  `${isTunnel ? 'UDP' : 'TCP'} port ${port} of ${host}`;

export class PeerView {
  readonly #send: (change: Change) => void;
  readonly #log: Log;
  readonly #listeners: (() => void)[] = [];
  #paths: readonly SilentPath[] = [];
  #routed: readonly EdgeNode[] = [];

  constructor(send: (change: Change) => void, log: Log) {
    this.#send = send;
    this.#log = log;
  }

  get silentPaths(): readonly SilentPath[] {
    return this.#paths;
  }

  watch(listener: () => void): void {
    this.#listeners.push(listener);
  }

  setRoutedNodes(nodes: readonly EdgeNode[]): void {
    if (deepEqual(nodes, this.#routed)) return;
    this.#routed = nodes;
    this.#send({ t: 'routedNodes', nodes });
  }

  receive(paths: readonly SilentPath[]): void {
    const [before, after] = [new Set(this.#paths.map(nameOf)), new Set(paths.map(nameOf))];
    for (const path of after.difference(before)) {
      this.#log.info({ path }, 'a node does not respond; preferring the tasks of other nodes');
    }
    for (const path of before.difference(after)) {
      this.#log.info({ path }, 'a node responds again, or has no more tasks to reach');
    }
    this.#paths = paths;
    for (const listener of this.#listeners) listener();
  }
}
