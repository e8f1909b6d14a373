/** The removal of unused images, from the image store and from nodes, while a user pushes and deploys. */
import assert from 'node:assert/strict';
import { ImagesController } from '../../../../src/main/workloads/images/controller.ts';
import { imageRecords, IMAGES } from '../../../../src/main/workloads/images/stored.ts';
import { referenceOf } from '../../../../src/main/workloads/images/retention.ts';
import { collectImages } from '../../../../src/main/workloads/images/registries/collection.ts';
import { unusedImagesController } from '../../../../src/main/workloads/images/registries/controller.ts';
import type { Job, JobTerm, Write } from '../../../../src/main/cluster/store/controller.ts';
import type { View } from '../../../../src/main/cluster/store/view.ts';
import { IMAGE_STORE } from '../../../../src/shared/model/images/stored-images.ts';
import { timestampOf } from '../../../../src/shared/model/time.ts';
import { Code, RpcError } from '../../../../src/shared/rpc/errors.ts';
import { Encoded, type ServiceClient } from '../../../../src/shared/rpc/service.ts';
import { ImageRecord } from '../../../../src/shared/wire/gen/images.ts';
import { Service } from '../../../../src/shared/wire/gen/objects.ts';
import { PulledImage } from '../../../../src/shared/wire/gen/registries.ts';
import { ServiceSpec } from '../../../../src/shared/wire/gen/specs.ts';
import type { JobScenario, JobSetting, NewJobScenario } from './scenario.ts';

const HOUR_MS = 3_600_000;
const NODES = ['a', 'b'];

/** The images that the services run, or would roll back to. */
const usedIn = (view: View): string[] =>
  [...view.services.all()]
    .flatMap(({ spec, previousSpec }) => [spec.task.runtime, previousSpec?.task.runtime])
    .flatMap((runtime) => (runtime?.case === 'container' ? runtime.value.image : []));

const deploy =
  (id: string, image: string): Write =>
  (tx) => {
    const task = { runtime: { case: 'container', value: { image } } } as const;
    const spec = ServiceSpec.create({ annotations: { name: id }, task });
    const old = tx.services.get(id);
    if (old === undefined) tx.services.create(Service.create({ id, spec }));
    else tx.services.update({ ...old, spec, previousSpec: old.spec });
  };

export const images: NewJobScenario = (setting) => new Images(setting);

class Images implements JobScenario {
  readonly pausesMs = [1000, 600_000, HOUR_MS / 2];
  readonly clockErrorsMs = [0, -60_000, 60_000];
  readonly #setting: JobSetting;
  /** By node, the names of its pulled images, which are also their IDs. */
  readonly #pulled = new Map(NODES.map((id) => [id, new Set<string>()]));
  #brokenNode = '';
  #pushes = 0;

  constructor(setting: JobSetting) {
    const { store, world, count } = (this.#setting = setting);
    store.watch(({ changes }) => {
      for (const change of changes) {
        const record = IMAGES.of(change)?.value;
        if (record === undefined || change.action !== 'remove') continue;
        count('a stored image is removed');
        if (store.view(usedIn).includes(referenceOf(record)))
          world.fail(new Error(`stored image ${record.digest} is removed while in use`));
      }
    });
  }

  readonly prepare: Write = (tx) => {
    for (let i = 0; i < IMAGE_STORE.keepDefault; i += 1) this.#push(tx);
  };

  readonly #push: Write = (tx) => {
    const id = String((this.#pushes += 1));
    const digest = `sha256:${id.padStart(64, '0')}`;
    const pushedAt = timestampOf(this.#setting.world.time.nowMs());
    IMAGES.create(tx, id, ImageRecord.create({ name: 'web', tags: [`v${id}`], digest, pushedAt }));
  };

  jobs(term: JobTerm): Job[] {
    return [
      new ImagesController(term, { isOpen: () => false, companionServes: () => undefined }),
      unusedImagesController(term, {
        list: () => NODES,
        collect: (id) => collectImages(term, id, () => this.#client(id, term.signal)),
      }),
    ];
  }

  act(): void {
    const { world, write } = this.#setting;
    const image = `app:${world.random.below(6)}`;
    world.pick([
      () => void write(this.#push),
      () => void write((tx) => deploy('stored', referenceOf(world.pick(imageRecords(tx))))(tx)),
      () => {
        void write(deploy('pulled', image));
        this.#pulled.get(world.pick(NODES))?.add(image);
        this.#brokenNode = world.pick(['', ...NODES]);
      },
    ])();
  }

  async finish(): Promise<void> {
    const { world, store } = this.#setting;
    this.#brokenNode = '';
    await world.pass(1.5 * HOUR_MS);
    const used = new Set(store.view(usedIn));
    const unused = store.view(imageRecords).filter((record) => !used.has(referenceOf(record)));
    assert.ok(unused.length <= IMAGE_STORE.keepDefault, 'unused stored images are kept');
    for (const [id, names] of this.#pulled)
      assert.ok(names.isSubsetOf(used), `node ${id} keeps unused images`);
  }

  #client(nodeId: string, signal: AbortSignal): ServiceClient<'EngineImages'> {
    const { world, store, count, mayInterrupt, takes } = this.#setting;
    const pulled = this.#pulled.get(nodeId) ?? assert.fail();
    return {
      ListRunningImages: () => assert.fail(),
      ListPulledImages: async () => {
        mayInterrupt(2000);
        await takes(world.upTo(2000), signal);
        if (nodeId === this.#brokenNode) throw new RpcError(Code.UNAVAILABLE, 'no engine');
        return { images: [...pulled].map((id) => PulledImage.create({ id, names: [id] })) };
      },
      CollectImages: async (request) => {
        assert(!(request instanceof Encoded));
        for (const id of request.unneededIds ?? []) {
          count('a pulled image is removed');
          pulled.delete(id);
          if (store.view(usedIn).includes(id))
            world.fail(new Error(`image ${id} is removed from node ${nodeId} while in use`));
        }
        return { removedIds: [...(request.unneededIds ?? [])] };
      },
    };
  }
}
