/** Many small stacks, each with a network of its own, and without a published port. */
import { NetworkSpec } from '../../src/shared/wire/gen/specs.ts';
import { STACK_LABEL } from '../../src/shared/model/stack-names.ts';
import type { ServiceShape } from '../support/specs.ts';
import type { Subject } from '../support/subject.ts';

const SERVICES_PER_STACK = 5;
/** The replicas of each service, unless a run sets another number. */
export const STACK_REPLICAS = 5;
/**
 * The first subnet's address (10.144.0.0), which is above the networks that every benchmark cluster
 * has.
 */
const FIRST_SUBNET = 0x0a_90_00_00;

/** The subnet of the stack with this number, whose services have this many replicas. */
function subnetOf(number: number, replicas: number): string {
  // Each service, task and node takes an address.
  const addresses = SERVICES_PER_STACK * (1 + 2 * replicas);
  const bits = Math.max(8, Math.ceil(Math.log2(addresses)) + 1);
  const first = FIRST_SUBNET + number * 2 ** bits;
  return `${[24, 16, 8, 0].map((shift) => (first >>> shift) & 0xff).join('.')}/${32 - bits}`;
}

/**
 * Divides services of equal size into stacks, and creates each stack's network. A stack is named
 * after its first service.
 */
export async function inStacks(
  manager: Subject,
  all: readonly ServiceShape[],
): Promise<{ services: ServiceShape[]; networkIds: string[] }> {
  const services: ServiceShape[] = [];
  const networkIds: string[] = [];
  let stack: ServiceShape['stack'];
  for (const [i, service] of all.entries()) {
    if (i % SERVICES_PER_STACK === 0) {
      const { name, replicas } = service;
      const spec = NetworkSpec.create({
        annotations: { name: `${name}_default`, labels: { [STACK_LABEL]: name } },
        driverConfig: { name: 'overlay' },
        ipam: { configs: [{ subnet: subnetOf(networkIds.length, replicas) }] },
      });
      stack = { name, networkId: await manager.createNetwork(spec) };
      networkIds.push(stack.networkId);
    }
    services.push({ ...service, stack });
  }
  return { services, networkIds };
}

/** Gives every service a health check, each stack's first a volume, and its second a route. */
export const asApps = (services: readonly ServiceShape[]): ServiceShape[] =>
  services.map((service, i) => ({
    ...service,
    hasHealthCheck: true,
    hasVolume: i % SERVICES_PER_STACK === 0,
    hasRoute: i % SERVICES_PER_STACK === 1,
  }));
