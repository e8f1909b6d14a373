/**
 * The addresses that hosts have on cluster networks. Connections through a virtual IP come from such an
 * address, so other hosts must route to it as they do to a task. Pure.
 */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { addressesIn } from '../../../../shared/model/networks/named-places.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';

type Attachment = { readonly networkId: string; readonly host: string; readonly address: string };

const keyOf = (networkId: string, host: string): string => `${networkId}/${host}`;

function without(all: readonly Attachment[], others: readonly Attachment[]): Attachment[] {
  const byNetwork = Map.groupBy(others, ({ networkId }) => networkId);
  return all.filter((one) => !byNetwork.get(one.networkId)?.some((other) => deepEqual(one, other)));
}

export class HostAttachments {
  readonly #byNode = new Map<string, readonly Attachment[]>();
  /** By network and host. Several nodes can share a host; the oldest address is first. */
  readonly #addresses = new Map<string, Set<string>>();

  /** Replaces a node's attachments, and returns those that were added or removed. */
  set(nodeId: string, host: string | undefined, node: Node | undefined): readonly Attachment[] {
    const before = this.#byNode.get(nodeId) ?? [];
    const now = (node?.attachments ?? []).flatMap((attachment) => {
      const address = addressesIn(attachment).find((one) => one.includes('.'));
      const networkId = attachment.network?.id;
      if (host === undefined || address === undefined || networkId === undefined) return [];
      return [{ networkId, host, address }];
    });
    if (deepEqual(before, now)) return [];
    if (now.length > 0) this.#byNode.set(nodeId, now);
    else this.#byNode.delete(nodeId);
    const [removed, added] = [without(before, now), without(now, before)];
    for (const old of removed) {
      const key = keyOf(old.networkId, old.host);
      const addresses = this.#addresses.get(key);
      addresses?.delete(old.address);
      if (addresses?.size === 0) this.#addresses.delete(key);
    }
    for (const one of added) {
      this.#addresses.getOrInsert(keyOf(one.networkId, one.host), new Set()).add(one.address);
    }
    return [...removed, ...added];
  }

  addresses(networkId: string, host: string): readonly string[] {
    return [...(this.#addresses.get(keyOf(networkId, host)) ?? [])];
  }
}
