/** What the services of a simulated cluster may use beside nodes: networks, secrets and configs. */
import { Config, Network, Secret } from '../../../src/shared/wire/gen/objects.ts';
import type { NetworkSpec } from '../../../src/shared/wire/gen/specs.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import type { Transaction } from '../../../src/main/cluster/store/transaction.ts';

/** `narrow` has fewer addresses than a few services ask for. */
const NETWORKS: Readonly<Record<string, Init<NetworkSpec>>> = {
  ingress: { ingress: true },
  wide: { ipam: { configs: [{ subnet: '10.8.0.0/24' }] } },
  narrow: { ipam: { configs: [{ subnet: '10.9.0.0/28' }] } },
};

/** Secrets and configs have these names, and ids of their kind. */
export const PAYLOADS = ['a', 'b'] as const;

export function createSharedObjects(tx: Transaction): void {
  for (const [id, spec] of Object.entries(NETWORKS)) {
    tx.networks.create(Network.create({ id, spec: { ...spec, annotations: { name: id } } }));
  }
  for (const name of PAYLOADS) {
    const spec = { annotations: { name }, data: Buffer.from(name) };
    tx.secrets.create(Secret.create({ id: `secret-${name}`, spec }));
    tx.configs.create(Config.create({ id: `config-${name}`, spec }));
  }
}
