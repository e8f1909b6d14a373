/** The services and networks that benchmarks create, the same for every manager. */
import { LABELS } from '../../src/shared/model/labels/table.ts';
import { COMPOSE_DEFAULTS, DEFAULTS_LABEL } from '../../src/shared/model/compose-defaults.ts';
import { STACK_LABEL } from '../../src/shared/model/stack-names.ts';
import { IMAGE_LABEL } from '../../src/shared/stack/labels.ts';
import { NetworkSpec, ServiceSpec } from '../../src/shared/wire/gen/specs.ts';
import { RestartPolicyRestartCondition } from '../../src/shared/wire/gen/types.ts';

export type ServiceShape = {
  readonly name: string;
  readonly replicas: number;
  /** Changing this number changes the task spec, and so causes a rolling update. */
  readonly version?: number;
  /** Tasks that an update replaces at a time. Default: a tenth. */
  readonly parallelism?: number | undefined;
  /** Whether a simulated task takes 0.3 to 3 s to start. Default: it starts at once. */
  readonly isSlow?: boolean;
  /**
   * Makes the service part of a Compose stack, on this network and with this published port, if
   * any.
   */
  readonly stack?: { readonly networkId: string; readonly port?: number } | undefined;
};

const STACK = 'shop';
const IN_STACK = { [STACK_LABEL]: STACK };
const IMAGE = 'busybox:latest';
const SLOW_START = { 'skein.sim.prepare-ms': '100-1000', 'skein.sim.start-ms': '200-2000' };
const NO_DELAY = { seconds: 0, nanos: 0 };
/** A rolling update replaces a service's tasks in this many batches. */
const UPDATE_BATCHES = 10;

/** Large subnets: Docker's default ones hold 253 tasks each, and these 262,000. */
export const INGRESS = NetworkSpec.create({
  annotations: { name: 'ingress' },
  driverConfig: { name: 'overlay' },
  ipam: { configs: [{ subnet: '10.64.0.0/14' }] },
  ingress: true,
});
export const STACK_NETWORK = NetworkSpec.create({
  annotations: { name: `${STACK}_default`, labels: IN_STACK },
  // The workers' addresses count as public, so they could not join beside a plain network that has not opted out.
  driverConfig: { name: 'overlay', options: { [LABELS.unencrypted.key]: 'true' } },
  ipam: { configs: [{ subnet: '10.128.0.0/14' }] },
});

export function specOf(shape: ServiceShape): ServiceSpec {
  const { name, replicas, version = 1, stack, isSlow } = shape;
  const { parallelism = Math.ceil(replicas / UPDATE_BATCHES) } = shape;
  const labels = { ...IN_STACK, [IMAGE_LABEL]: IMAGE, [DEFAULTS_LABEL]: COMPOSE_DEFAULTS };
  const container = { image: IMAGE, command: ['sleep', '1000'], env: [`VERSION=${version}`] };
  const containerLabels = { ...(stack && IN_STACK), ...(isSlow && SLOW_START) };
  return ServiceSpec.create({
    annotations: stack ? { name: `${STACK}_${name}`, labels } : { name },
    mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
    task: {
      runtime: { case: 'container', value: { ...container, labels: containerLabels } },
      restart: { condition: RestartPolicyRestartCondition.ANY, delay: NO_DELAY },
      networks: stack ? [{ target: stack.networkId, aliases: [name] }] : [],
    },
    update: { parallelism, delay: NO_DELAY },
    ...(stack?.port !== undefined && {
      endpoint: { ports: [{ targetPort: 80, publishedPort: stack.port }] },
    }),
  });
}
