/** Which names, objects, volumes and images belong to a token's stack. */
import { mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import { parseImageReference } from '../../../../shared/model/images/image-reference.ts';
import { registryOfImage } from '../../../../shared/model/images/registries.ts';
import type { ReferenceKind } from '../../../../shared/model/services/spec-references.ts';
import { IMAGE_STORE } from '../../../../shared/model/images/stored-images.ts';
import { isLocalVolume } from '../../../../shared/model/data/volumes.ts';
import { imageComponent } from '../../../../shared/spec/image-names.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { loginFor } from '../../../workloads/images/registries/stored.ts';
import { IMAGES } from '../../../workloads/images/stored.ts';
import type { View } from '../../../cluster/store/view.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { isOfPreview } from '../../../workloads/previews/stored.ts';
import type { ScopedToken } from '../stack-scope.ts';
import { allTokens } from '../stored.ts';

const SLOT = /\{\{ *\.Task\.Slot *\}\}/g;

/** Equal for all names that a template with a slot could yield. */
const anySlot = (name: string): string => name.replaceAll(SLOT, '0').replaceAll(/\d+/g, '0');

export function repositoryOf(image: string): string {
  const reference = parseImageReference(image);
  return reference === undefined ? image : `${registryOfImage(image)}/${reference.path}`;
}

export class Ownership {
  readonly view: View;
  readonly token: ScopedToken;
  readonly services: readonly Service[];
  /** The services of other stacks, and of none. */
  readonly others: readonly Service[];
  /** The prefixes of stacks such as `shop_staging`, whose names also begin with `shop_`. */
  #longer: readonly string[] | undefined;

  constructor(view: View, token: ScopedToken) {
    this.view = view;
    this.token = token;
    const groups = Map.groupBy(view.services.all(), (service) => this.has(service));
    this.services = groups.get(true) ?? [];
    this.others = groups.get(false) ?? [];
  }

  get isPreview(): boolean {
    return this.token.pattern !== undefined;
  }

  /** An admin's preview has a deployer's limits, but no token lists its host names and images. */
  get isAdmins(): boolean {
    return this.isPreview && this.token.role === 'admin';
  }

  /** Who is refused, for messages. */
  get subject(): string {
    return this.isPreview ? `preview ${this.token.stack}` : `token ${this.token.name}`;
  }

  has(object: Parameters<typeof stackOf>[0] | undefined): boolean {
    return object !== undefined && stackOf(object) === this.token.stack;
  }

  hasService(name: string): boolean {
    return this.has(this.view.services.byName(name));
  }

  object(kind: ReferenceKind, id: string) {
    return this.view[`${kind}s`].get(id);
  }

  /** Whether a new object may have this name. It must not take one that another stack will need. */
  hasName(name: string): boolean {
    const [prefix, lower] = [`${this.token.stack}_`.toLowerCase(), name.toLowerCase()];
    if (!lower.startsWith(prefix)) return false;
    this.#longer ??= [
      ...this.others.map((service) => stackOf(service) ?? ''),
      ...allTokens(this.view).map(({ stack }) => stack),
    ]
      .map((stack) => `${stack}_`.toLowerCase())
      .filter((other) => other.length > prefix.length);
    return !this.#longer.some((other) => lower.startsWith(other));
  }

  /** For a reference by name: the object is the stack's, or only the stack could create it. */
  mayName(kind: 'service' | 'secret', name: string): boolean {
    const object = this.view[`${kind}s`].byName(name);
    return object === undefined ? this.hasName(name) : this.has(object);
  }

  /** @param source a name, or a template with the slot. Other templates could expand to any name. */
  hasVolume(source: string): boolean {
    const name = source.replaceAll(SLOT, '1');
    if (!/^[\w.-]+$/.test(name) || name.includes('.skein-')) return false;
    const isSame = (other: string): boolean =>
      other === source ||
      (`${source}${other}`.includes('{{') && anySlot(other) === anySlot(source));
    const mountsIn = (services: readonly Service[]) =>
      services
        .flatMap(({ spec, previousSpec = spec }) => [
          ...mountsOf(spec.task),
          ...mountsOf(previousSpec.task),
        ])
        .filter((mount) => isSame(mount.source));
    const foreign = mountsIn(this.others);
    // An engine keeps a volume's driver options, and applies them to any mount of that name.
    if (![...mountsIn(this.services), ...foreign].every(isLocalVolume)) return false;
    const records = (
      name === source ? volumeRecords.find(this.view, name) : volumeRecords.all(this.view)
    )
      .map(({ value }) => value)
      .filter((record) => isSame(record.name));
    const { stack } = this.token;
    if (name === source && records.length > 0 && records.every((record) => record.stack === stack))
      return true;
    const isUnclaimed = records.every((record) =>
      record.stack === ''
        ? record.users.every(({ service }) => this.hasName(service))
        : record.stack === stack,
    );
    return (
      isUnclaimed && foreign.length === 0 && source.startsWith(`${stack}_`) && this.hasName(name)
    );
  }

  get #imageStacks(): readonly string[] {
    return [this.token.stack, ...this.token.imagesFrom];
  }

  /** @param name in the image store, such as `shop/web` */
  mayRunStored(name: string): boolean {
    return this.#imageStacks.some((stack) => name.startsWith(`${imageComponent(stack)}/`));
  }

  mayRun(image: string): boolean {
    if (this.isAdmins) return true;
    const reference = parseImageReference(image);
    // An engine also finds an image by the beginning of its ID.
    if (reference === undefined || /^(?:sha256:)?[\da-f]+$/.test(image)) return false;
    const { domain, path, digest } = reference;
    // Nodes fetch a stored image by its digest, whatever its name.
    const stored = IMAGES.find(this.view, digest);
    if (stored.length > 0) return stored.some(({ value }) => this.mayRunStored(value.name));
    if (Number(domain.split(':').at(-1)) === IMAGE_STORE.listen.port) {
      return domain === IMAGE_STORE.domain && digest === '' && this.mayRunStored(path);
    }
    return !this.#isPrivateToOthers(image);
  }

  /** Whether only other stacks use its repository, and with a login. A preview makes no repository private. */
  #isPrivateToOthers(image: string): boolean {
    const repository = repositoryOf(image);
    if (repository.startsWith('docker.io/library/')) return false;
    const others = this.others.filter((service) => !isOfPreview(this.view, service));
    const uses = [...this.services, ...others].flatMap((service) => {
      const { runtime } = service.spec.task;
      if (runtime?.case !== 'container' || repositoryOf(runtime.value.image) !== repository)
        return [];
      return { stack: stackOf(service) ?? '', auth: runtime.value.pullOptions?.registryAuth ?? '' };
    });
    if (uses.some(({ stack }) => this.#imageStacks.includes(stack))) return false;
    const hasLogin = loginFor(this.view, registryOfImage(image) ?? '') !== undefined;
    return uses.some(({ auth }) => hasLogin || auth !== '');
  }
}
