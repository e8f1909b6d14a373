/** A real leader with one simulated node and a registry, to which the real client library deploys. */
import { createHash } from 'node:crypto';
import { implement } from '../../../../src/main/cluster/rpc/service.ts';
import { deployStack } from '../../../../src/shared/client/deploy/library.ts';
import { planDeploy } from '../../../../src/shared/client/deploy/plan/plan.ts';
import type { DesiredStack, Refusal } from '../../../../src/shared/client/deploy/steps.ts';
import { withDigests } from '../../../../src/shared/client/image-digests.ts';
import { LABELS } from '../../../../src/shared/model/labels/table.ts';
import { hostOfferPlugins } from '../../../../src/shared/model/placement/host-offer.ts';
import { HOST_ACCESS_LABEL, JOIN_LABEL } from '../../../../src/shared/model/tasks/host-access.ts';
import { Code, RpcError } from '../../../../src/shared/rpc/errors.ts';
import { withTag } from '../../../../src/shared/spec/image-names.ts';
import { Network } from '../../../../src/shared/wire/gen/objects.ts';
import { Resources } from '../../../../src/shared/wire/gen/types.ts';
import { alone } from '../../leader/alone.ts';
import { VolumeCluster } from '../../volumes/cluster.ts';
import { BackupTarget, createTarget } from '../../volumes/life/backups.ts';
import { Manager } from '../../volumes/life/manager.ts';
import { Writes } from '../../volumes/life/writes.ts';
import { EPOCH_MS, World } from '../../world.ts';
import { imageOf } from '../shop.ts';
import { type Edit, type Side, stackOf } from './edits.ts';

const PLUGINS = [
  { type: 'Network', name: 'overlay' },
  { type: 'Network', name: 'host' },
  { type: 'Volume', name: 'nfs' },
  ...hostOfferPlugins({
    devices: ['dri'],
    drivers: new Map([['nvidia', ['0', '1']]]),
    cpus: '0-3',
    isRemapped: false,
  }),
];

const PREDEFINED = { 'com.docker.swarm.predefined': 'true' };

const RESOURCES = Resources.create({
  nanoCpus: 64e9,
  memoryBytes: 64e9,
  generic: [{ resource: { case: 'discreteResourceSpec', value: { kind: 'seat', value: 64 } } }],
});

export class Site implements Disposable {
  readonly cluster: VolumeCluster;
  /** The digest of the image with which each task has started. */
  readonly digests = new Map<string, string>();
  readonly #manager: Manager;
  #edits: readonly Edit[] = [];
  #side: Side = 'a';

  constructor(seed: number) {
    const world = new World(BigInt(seed), undefined, EPOCH_MS);
    const cluster = (this.cluster = new VolumeCluster(world, alone(world), 1));
    const registries = implement('Registries', {
      ListRegistryLogins: () => ({ logins: [] }),
      ResolveImage: ({ image }) => {
        if (this.#side === 'a' && this.#editOf(image)?.isUnresolved)
          throw new RpcError(Code.FAILED_PRECONDITION, 'the registry does not answer');
        return { digest: this.#digestOf(image), platforms: [] };
      },
    });
    this.#manager = new Manager(cluster, new BackupTarget(cluster, new Writes()), [registries]);
    for (const engine of cluster.engines) {
      engine.isSkein = true;
      engine.plugins = PLUGINS;
      engine.labels = {
        [HOST_ACCESS_LABEL]: 'true',
        [JOIN_LABEL]: 'true',
        [LABELS.obeysNeverPull.key]: 'true',
      };
      engine.resources = RESOURCES;
      engine.stopMs = 100;
    }
    cluster.onStart = (engine, container) => {
      const { task } = container;
      const [tag = '', digest = this.#digestOf(tag)] = imageOf(task).split('@');
      this.digests.set(task.id, digest);
      if (task.jobIteration !== undefined || tag.includes('-job'))
        world.after(300, () => engine.complete(container));
    };
  }

  async open(): Promise<void> {
    const { cluster } = this;
    await cluster.open();
    await this.#manager.load();
    await cluster.write(createTarget);
    for (const spec of [
      { annotations: { name: 'ingress' }, ingress: true },
      { annotations: { name: 'host', labels: PREDEFINED }, driverConfig: { name: 'host' } },
    ])
      await cluster.write(
        (tx) => void tx.networks.create(Network.create({ id: spec.annotations.name, spec })),
      );
  }

  async refusals(edits: readonly Edit[], side: Side): Promise<readonly Refusal[]> {
    const plan = planDeploy(this.#manager.client, stackOf(edits, side), { prune: true });
    return (await this.cluster.during(plan)).refusals;
  }

  /** As `skein deploy --prune --yes`. */
  deploy(edits: readonly Edit[], side: Side): Promise<void> {
    this.#edits = edits;
    this.#side = side;
    return this.cluster.during(this.#deploy(stackOf(edits, side)));
  }

  async #deploy(stack: DesiredStack): Promise<void> {
    const { client } = this.#manager;
    const { control, registries } = client;
    const options = { which: undefined, registries, warn: () => undefined, environment: {} };
    const pinned = { ...stack, services: await withDigests(control, stack.services, options) };
    const settings = { author: 'user', prune: true, acceptsDangers: true, timeoutMs: 60_000 };
    await deployStack(client, pinned, settings);
  }

  #editOf(image: string): Edit | undefined {
    return this.#edits.find(({ name }) => image.includes(`/${name}:`));
  }

  #digestOf(image: string): string {
    const version = this.#editOf(image)?.moves ? this.#side : '';
    return `sha256:${createHash('sha256').update(withTag(image)).update(version).digest('hex')}`;
  }

  [Symbol.dispose](): void {
    this.#manager.close();
  }
}
