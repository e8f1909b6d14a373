/** Who has which address of a network, and which port of the ingress: nobody shares one. */
import assert from 'node:assert/strict';
import { hasEnded } from './model.ts';
import type { Change } from '../../../src/main/cluster/store/transaction.ts';
import type { View } from '../../../src/main/cluster/store/view.ts';
import type { NetworkAttachment } from '../../../src/shared/wire/gen/objects.ts';
import { PortConfigPublishMode } from '../../../src/shared/wire/gen/types.ts';

type Holding = { readonly what: string; readonly holder: string };

/** Whether a change may give somebody an address or a port. */
export function concernsAddresses(change: Change): boolean {
  if (change.action !== 'update')
    return change.action === 'create' && (change.kind !== 'task' || change.object.attached);
  if (change.kind === 'task') return change.object.attached && !change.old.attached;
  if (change.kind === 'node') return change.object.attachments !== change.old.attachments;
  if (change.kind === 'service') return change.object.endpoint !== change.old.endpoint;
  return change.kind === 'network';
}

export function checkAddresses(view: View): void {
  const holders = new Map<string, string>();
  for (const { what, holder } of holdings(view)) {
    const other = holders.get(what);
    assert.equal(other, undefined, `${holder} and ${other} both have ${what}`);
    holders.set(what, holder);
  }
}

function* holdings(view: View): Iterable<Holding> {
  for (const { id, ipam } of view.networks.all()) {
    for (const { gateway } of ipam?.configs ?? []) {
      if (gateway !== '') yield { what: `${gateway} of ${id}`, holder: 'the gateway' };
    }
  }
  for (const { id, attachments } of view.nodes.all()) yield* attached(attachments, id);
  for (const { id, endpoint } of view.services.all()) {
    for (const { addr, networkId } of endpoint?.virtualIps ?? []) {
      yield { what: `${plain(addr)} of ${networkId}`, holder: id };
    }
    for (const { protocol, publishedPort, publishMode } of endpoint?.ports ?? []) {
      if (publishMode === PortConfigPublishMode.HOST) continue;
      yield { what: `port ${protocol}/${publishedPort}`, holder: id };
    }
  }
  for (const row of view.tasks.all()) {
    if (row.attached && !hasEnded(row)) yield* attached(row.toTask().networks, row.id);
  }
}

function* attached(list: readonly NetworkAttachment[], holder: string): Iterable<Holding> {
  for (const { network, addresses } of list) {
    for (const address of addresses) yield { what: `${plain(address)} of ${network?.id}`, holder };
  }
}

/** Without the size of the subnet. */
const plain = (address: string): string => address.replace(/\/.*/, '');
