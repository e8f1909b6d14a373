/** Says where new volumes under a stack's `copies` block start (DATA7). */
import { nodesForAll, stackCopiedVolumes } from '../../../model/data/stack-copies.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { VolumeMode } from '../../../wire/gen/volume_records.ts';
import type { Draft } from '../draft.ts';

const APART = 'so a failover may return them to different times';

export class StackPlacement {
  readonly #draft: Draft;
  /** By the name of the service. */
  readonly #volumes: ReadonlyMap<string, readonly string[]>;
  readonly #writers: readonly ServiceSpec[];
  #isDescribed = false;

  constructor(
    draft: Draft,
    services: readonly ServiceSpec[],
    modes: ReadonlyMap<string, VolumeMode>,
  ) {
    const volumesOf = (spec: ServiceSpec): readonly string[] =>
      stackCopiedVolumes(spec, draft.desired.stackPolicy, (name) => modes.get(name));
    this.#draft = draft;
    this.#writers = services.filter((spec) => volumesOf(spec).length > 0);
    this.#volumes = new Map(this.#writers.map((spec) => [spec.annotations.name, volumesOf(spec)]));
  }

  /** The services with volumes under the block. */
  get writers(): readonly ServiceSpec[] {
    return this.#writers;
  }

  #homeOf(volume: string): string | undefined {
    return this.#draft.current.volumes?.find(({ name }) => name === volume)?.record?.home?.nodeId;
  }

  /** A service that has data already creates its new volumes there. */
  #isNew({ annotations }: ServiceSpec): boolean {
    const volumes = this.#volumes.get(annotations.name);
    return (
      this.#writers.length > 1 &&
      volumes?.every((name) => this.#homeOf(name) === undefined) === true
    );
  }

  /** The services that its node should suit, in case it is placed before they exist. It is one of them. */
  companionsOf(spec: ServiceSpec): readonly ServiceSpec[] {
    const fits =
      this.#isNew(spec) && nodesForAll(this.#writers, this.#draft.current.nodes).length > 0;
    return fits ? this.#writers : [];
  }

  /** One line for the whole stack, under the first service with new volumes. */
  details(spec: ServiceSpec): readonly string[] {
    const names = [...new Set([...this.#volumes.values()].flat())].toSorted();
    if (this.#isDescribed || !this.#isNew(spec) || names.length < 2) return [];
    this.#isDescribed = true;
    return [`volumes ${names.join(', ')} ${this.#placeOf(names)}`];
  }

  #placeOf(names: readonly string[]): string {
    const { nodes } = this.#draft.current;
    const homes = new Set(names.flatMap((name) => this.#homeOf(name) ?? []));
    const suitable = nodesForAll(this.#writers, nodes);
    if (suitable.length < Math.min(2, nodes.length))
      return `cannot all be copied together, ${APART}: no two nodes suit the constraints and reservations of all their services`;
    const home = suitable.find(({ id }) => homes.has(id));
    if (homes.size > (home === undefined ? 0 : 1))
      return `will be on several nodes, ${APART}; "skein doctor --production" prints the fix`;
    const node = home === undefined ? 'one node' : `node ${home.description?.hostname ?? home.id}`;
    return `fail over together, so their services run on ${node} if it can take them all`;
  }
}
