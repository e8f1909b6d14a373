/** Plans a stack's networks. A network never changes. */
import { deepEqual } from '../../../kit/deep-equal.ts';
import { networkConflictProblems } from '../../../model/checks/conflict-checks.ts';
import { networkProblems } from '../../../model/checks/network-checks.ts';
import { HOST_BINDING } from '../../../model/networks/default-address.ts';
import { withoutOwner } from '../../../stack/labels.ts';
import { Network } from '../../../wire/gen/objects.ts';
import { NetworkSpec } from '../../../wire/gen/specs.ts';
import { byLowerName, type Draft } from '../draft.ts';
import { withoutReservations, withReservations } from '../compose/fixed-addresses.ts';
import { encodeSpec, type Step } from '../steps.ts';
import {
  isEncryptedByDefault,
  withDefaultEncryption,
} from '../../../model/networks/network-encryption.ts';

/** Returns all networks of the cluster, including the new ones. */
export function planNetworks(draft: Draft): readonly Network[] {
  const networks = [...draft.current.networks];
  const byName = byLowerName(networks);
  const withoutSubnet: Step[] = [];
  for (const desired of draft.desired.networks) {
    const spec = NetworkSpec.decode(
      NetworkSpec.encode(withReservations(draft.labelled(desired), draft)),
    );
    const subject = { kind: 'network', name: spec.annotations.name } as const;
    const stored = byName.get(subject.name.toLowerCase());
    if (stored === undefined) {
      draft.refuseAll('invalid', subject, networkProblems(spec));
      draft.refuseAll('conflict', subject, networkConflictProblems(spec, networks));
      const id = draft.newId();
      const network = { ...Network.create({ id }), spec };
      networks.push(network);
      byName.set(subject.name.toLowerCase(), network);
      // These come last, or the allocator could give them a subnet that another new network names.
      const steps = (spec.ipam?.configs.length ?? 0) === 0 ? withoutSubnet : draft.steps;
      steps.push({ op: 'create', ...subject, id, spec: encodeSpec(NetworkSpec, spec) });
      draft.record('created', subject);
    } else if (!draft.claim(subject, stored)) continue;
    else if (isSameNetwork(withoutReservations(stored.spec), withoutReservations(spec)))
      draft.record('unchanged', subject);
    else {
      draft.refuseThat(
        'immutable',
        subject,
        'differs from the file, and a network cannot be changed; rename it in the file, or ' +
          'remove its services and then the network',
      );
    }
  }
  for (const step of withoutSubnet) draft.steps.push(step);
  return networks;
}

function withoutBinding(spec: NetworkSpec): NetworkSpec {
  if (spec.driverConfig === undefined) return spec;
  const { [HOST_BINDING]: _, ...options } = spec.driverConfig.options;
  return { ...spec, driverConfig: { ...spec.driverConfig, options } };
}

/** The owner's label may come from another kind of file, and Docker writes the gateway it chose into the spec. */
function isSameNetwork(stored: NetworkSpec, desired: NetworkSpec): boolean {
  const configs = desired.ipam?.configs.map((config, at) => ({
    ...config,
    gateway: config.gateway || (stored.ipam?.configs[at]?.gateway ?? ''),
  }));
  const ipam = desired.ipam && { ...desired.ipam, configs: configs ?? [] };
  const created = isEncryptedByDefault(stored) ? withDefaultEncryption(desired) : desired;
  // Version 0.4 did not store a bridge's default address. The ports get it from the file (MNG34).
  const lacksBinding = stored.driverConfig?.options[HOST_BINDING] === undefined;
  return deepEqual(
    withoutOwner(stored),
    withoutOwner({ ...(lacksBinding ? withoutBinding(created) : created), ipam }),
  );
}
