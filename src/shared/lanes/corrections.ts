/** What the mesh thread learns without the daemon, and passes directly to the edge thread of its process (AWAY3, AWAY5). */
import { BroadcastChannel } from 'node:worker_threads';

export type Correction = {
  /** All of this node's tasks that get no requests, although the daemon has listed them. */
  readonly withdrawn: ReadonlySet<string>;
  /** A `skein.v1.EdgeUpdate` from the leader. */
  readonly update?: Uint8Array | undefined;
};

/** Named after the node, because `skein up` runs several in one process. */
const openChannel = (nodeId: string) => new BroadcastChannel(`skein-corrections-${nodeId}`);

export function sendCorrection(nodeId: string, correction: Correction): void {
  const channel = openChannel(nodeId);
  // oxlint-disable-next-line unicorn/require-post-message-target-origin -- this is no window
  channel.postMessage(correction);
  channel.close();
}

/** Returns the function that ends this. */
export function watchCorrections(
  nodeId: string,
  receive: (correction: Correction) => void,
): () => void {
  const channel = openChannel(nodeId);
  channel.addEventListener('message', (event) => receive(Reflect.get(event, 'data')));
  channel.unref();
  return () => channel.close();
}
