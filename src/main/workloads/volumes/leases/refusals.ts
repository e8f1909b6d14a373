/** What automatic failover cannot be combined with (LEASE8). */
import { networkDriver } from '../../../../shared/model/networks/networks.ts';
import { durationText } from '../../../../shared/model/time.ts';
import { unfenceableText, whyUnfenceable } from '../../../../shared/model/data/unfenceable.ts';
import { volumeNameOf } from '../../../../shared/model/data/volume-names.ts';
import { isSticky, localVolumesOf, modeName } from '../../../../shared/model/data/volumes.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';
import { mountsOf } from '../mounts.ts';
import { whyTiedDown } from '../moves/bind-ties.ts';
import type { Volume } from '../moves/groups.ts';
import { failoverOf, volumeNamed } from '../stored.ts';
import { isStackPolicyName } from '../../../../shared/model/data/stack-policy.ts';

const MANAGERS_MIN = 3;

function whyEscapes(view: View, { task, networks }: ServiceSpec): string | undefined {
  if (localVolumesOf(task).length === 0) return undefined;
  return whyUnfenceable({ ...task, networks: [...task.networks, ...networks] }, (target) => {
    const network = view.networks.get(target);
    return network !== undefined && networkDriver(network.spec) === 'host';
  });
}

/** @param names of volumes, or templates */
function whyWritersEscape(view: View, names: readonly string[]): string | undefined {
  for (const service of view.services.all()) {
    const why = whyEscapes(view, service.spec);
    if (why === undefined) continue;
    const written = mountsOf(view, service).find(
      ({ name, mount }) =>
        !mount.readonly && (names.includes(name) || names.includes(mount.source)),
    );
    if (written !== undefined)
      return unfenceableText(service.spec.annotations.name, written.name, why);
  }
  return undefined;
}

/** Why the tasks of these volumes could not continue on another node, whatever the state of the nodes. */
export function whyNotAutomatic(view: View, group: readonly Volume[]): string | undefined {
  const after = group.map(({ value }) => failoverOf(view, value)?.after).find(Boolean);
  const flags = `--failover auto${after ? ` --failover-after ${durationText(after)}` : ''}`;
  for (const { value } of group) {
    const { name, mode } = value;
    if (!isSticky(mode))
      return `it has mode ${modeName(mode)}; run "skein volume update --mode follow ${name}"`;
    if (failoverOf(view, value) === undefined)
      return `volume ${name}, which the same tasks use, would stay behind; run "skein volume update ${flags} ${name}"`;
  }
  return (
    whyWritersEscape(
      view,
      group.map(({ value }) => value.name),
    ) ?? whyTiedDown(view, group)
  );
}

export function whyTooFewManagers(view: View): string | undefined {
  const count = [...view.nodes.all()].filter(({ role }) => role === NodeRole.MANAGER).length;
  return count >= MANAGERS_MIN
    ? undefined
    : `it takes ${MANAGERS_MIN} managers to outlast the loss of any host, and the cluster has ${count}. Add managers with "skein node promote"`;
}

/** @throws RpcError if automatic failover cannot be turned on for this name or template */
export function refuseAutomaticFailover(view: View, name: string): void {
  const cause = whyWritersEscape(view, [name]) ?? whyTooFewManagers(view);
  const subject = isStackPolicyName(name) ? 'the stack' : `volume ${name}`;
  if (cause !== undefined)
    throw failedPrecondition(`cannot turn on automatic failover for ${subject}: ${cause}`);
}

/** @throws RpcError if the service would write to a volume with automatic failover, and cannot be fenced */
export function refuseUnfenceable(view: View, spec: ServiceSpec): void {
  const why = whyEscapes(view, spec);
  if (why === undefined) return;
  const owner = { serviceId: '', serviceAnnotations: spec.annotations, slot: 1 };
  for (const { source, readonly } of localVolumesOf(spec.task)) {
    const { name } = volumeNameOf(source, owner);
    if (!readonly && failoverOf(view, { ...volumeNamed(view, name), source }) !== undefined)
      throw failedPrecondition(
        `cannot use a volume with automatic failover: ${unfenceableText(spec.annotations.name, name, why)}`,
      );
  }
}
