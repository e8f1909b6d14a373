/** What earlier deploys have made of a stack's relative bind mounts. */
import { posix } from 'node:path';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { getsComposeDefaults } from '../../../shared/client/deploy/compose/compose-defaults.ts';
import { managerFeatures } from '../../../shared/client/features.ts';
import { namedVolumes } from '../../../shared/client/deploy/volume-owners.ts';
import type { Outline } from '../../../shared/host/file-archive.ts';
import { constraintTest } from '../../../shared/model/placement/constraints.ts';
import {
  ARCHIVES_CONSTRAINT,
  archivesOf,
  isPart,
  type Origin,
  originOf,
  WHOLE_DIRECTORY_LABEL,
} from '../../../shared/model/data/sent-archives.ts';
import { withheldPathsOf } from '../../../shared/model/data/sent-directories.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { ofStack, secretPrefixOf } from '../../../shared/stack/labels.ts';
import { SentPreview } from '../../../shared/wire/gen/consequences.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { ManagerFeatures } from '../../../shared/wire/gen/operations.ts';
import type { ContainerSpec, ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import type { Mount } from '../../../shared/wire/gen/types.ts';
import type { ListNamedVolumesResponse } from '../../../shared/wire/gen/volumes.ts';
import type { Predecessor } from '../move-in/mover.ts';
import {
  type BindSource,
  type BindUse,
  isWithin,
  isWriter,
  normalTarget,
  volumeKeyOf,
} from './bind-sources.ts';
import { StoredArchives } from './stored-archives.ts';
import { isCovered } from './sent-files.ts';
import { type StoredFile, storedFiles } from './stored-files.ts';
import { featureRefusal } from '../../../shared/model/features.ts';

type Named = Pick<BindSource, 'name'>;

export type Original = Predecessor & { readonly directory: string; readonly volume: string };

type Found = {
  readonly specs: readonly ServiceSpec[];
  readonly known: ListNamedVolumesResponse;
  readonly nodes: readonly Node[];
  readonly managers: readonly ManagerFeatures[];
  readonly files: readonly StoredFile[];
  readonly archives: StoredArchives;
  readonly old: Predecessor;
};

const volumeNameOf = (stack: string, { name }: Named): string => `${stack}_${volumeKeyOf(name)}`;

export class StoredBinds {
  readonly stack: string;
  readonly files: readonly StoredFile[];
  /** False under a Docker Engine as leader, which would ignore the labels of single files. */
  readonly acceptsFileLabels: boolean;
  /** The stack's services in the cluster, by name. */
  readonly #containers: ReadonlyMap<string, ContainerSpec>;
  readonly #specs: ReadonlyMap<string, ServiceSpec>;
  readonly #known: ListNamedVolumesResponse;
  readonly #old: Predecessor;
  readonly #nodes: readonly Node[];
  readonly archives: StoredArchives;
  readonly hasComposeDefaults: (use: BindUse) => boolean;

  private constructor(
    stack: string,
    { specs, known, nodes, managers, files, archives, old }: Found,
  ) {
    const byName = new Map(specs.map((spec) => [spec.annotations.name, spec]));
    this.hasComposeDefaults = ({ spec, service }) =>
      getsComposeDefaults(spec, byName.get(service), managers);
    this.stack = stack;
    this.files = files;
    this.acceptsFileLabels =
      featureRefusal([{ feature: 'written-files', of: 'managers' }], managers) === undefined;
    this.#containers = new Map(specs.map((spec) => [spec.annotations.name, containerOf(spec)]));
    this.#specs = byName;
    this.#known = known;
    this.#old = old;
    this.archives = archives;
    this.#nodes = nodes.filter(({ description }) => description?.engine !== undefined);
  }

  static async read(
    cluster: Cluster,
    stack: string,
    sources: readonly BindSource[],
    old: Predecessor = { containers: [] },
  ): Promise<StoredBinds> {
    const names = sources.map((source) => volumeNameOf(stack, source));
    const [{ services }, known, { nodes }, managers, archives] = await Promise.all([
      cluster.control.ListServices({}),
      namedVolumes(cluster, names),
      cluster.control.ListNodes({}),
      managerFeatures(cluster),
      StoredArchives.read(cluster, stack),
    ]);
    const specs = ofStack(stack, services).map(({ spec }) => spec);
    const files = await storedFiles(cluster, specs);
    return new StoredBinds(stack, { specs, known, nodes, managers, files, archives, old });
  }

  volumeOf(source: Named): string {
    return volumeNameOf(this.stack, source);
  }

  hasVolume(source: Named): boolean {
    // Only the nodes know the volumes of a removed service that had several replicas.
    return (
      this.#mountsOf(source).length + this.#recordsOf(source).length > 0 ||
      Object.hasOwn(this.#known.owners, this.volumeOf(source))
    );
  }

  /** The directory that Docker Compose has on a node, if the source's volume begins as its copy. */
  originalOf(source: BindSource): Original | undefined {
    if (this.#mountsOf(source).length + this.#recordsOf(source).length > 0) return undefined;
    const [found] = source.uses.flatMap(({ service, target }) =>
      this.#old.containers
        .flatMap((each) => (each.service === service ? each.mounts : []))
        .filter((mount) => mount.kind === 'directory' && mount.target === target),
    );
    return found && { ...this.#old, directory: found.key, volume: this.volumeOf(source) };
  }

  /** The project, with only the containers of new services, if no copy or volume has the source's files. */
  readersOf(source: BindSource): Predecessor {
    const isKept = this.hasVolume(source) || this.originalOf(source) !== undefined;
    const containers = this.#old.containers.filter(({ service }) => !this.#specs.has(service));
    return { ...this.#old, containers: isKept ? [] : containers };
  }

  /** Whether its volume is from a version that sent no files to volumes. */
  isOlderVolume(source: Named): boolean {
    const mounts = this.#mountsOf(source);
    if (mounts.length > 0) return this.originOf(source) === undefined;
    return this.#recordsOf(source).some(({ receivesFiles }) => !receivesFiles);
  }

  originOf(source: Named): Origin | undefined {
    return this.#mountsOf(source)
      .map(originOf)
      .find((origin) => origin !== undefined);
  }

  /** Whether the empty directories of a source without files are sent. For an older mount, that would be a restart. */
  isWhole(source: Named): boolean {
    const mounts = this.#mountsOf(source);
    if (mounts.length === 0) return this.archives.areKnown;
    return mounts.some(
      ({ volumeOptions }) => volumeOptions?.labels[WHOLE_DIRECTORY_LABEL] === 'true',
    );
  }

  /** Also counts the services that this deploy leaves as they are. */
  hasWriter(source: BindSource): boolean {
    const replaced = new Set(source.uses.map((use) => this.mountAt(use)));
    return (
      source.uses.some(isWriter) ||
      this.#mountsOf(source).some((mount) => !mount.readonly && !replaced.has(mount))
    );
  }

  /** What an archive would change in the source's volume. */
  async preview(
    source: Named,
    outline: Outline,
    ignoredPaths: readonly string[],
  ): Promise<SentPreview> {
    if (!this.hasVolume(source)) return SentPreview.create();
    return this.archives.preview(this.volumeOf(source), outline, ignoredPaths);
  }

  /** Whether this mount has other files than the archive. If the leader is a Docker Engine, the plan of the secrets shows that. */
  lacks(
    { service, target }: BindUse,
    {
      deployedIds,
      payloads,
    }: { readonly deployedIds?: readonly string[]; readonly payloads: readonly unknown[] },
  ): boolean {
    const parts = archivesOf(this.#containers.get(service) ?? { secrets: [] }).get(target) ?? [];
    if (!this.archives.areKnown) return parts.length !== payloads.length;
    return (
      payloads.length > 0 || parts.map(({ secretId }) => secretId).join() !== deployedIds?.join()
    );
  }

  /** Whether a service gets files in the source's volume. */
  hasArchive(source: Named): boolean {
    const volume = this.volumeOf(source);
    return this.#containers.values().some((container) => {
      const archives = archivesOf(container);
      return container.mounts.some(
        (mount) => mount.source === volume && archives.has(normalTarget(mount.target)),
      );
    });
  }

  /** Whether a service has this file below the source, in an archive or by itself. */
  hasSent(source: BindSource, below: string): boolean {
    const isSent = ({ name, service, target }: StoredFile): boolean =>
      name === `${source.name}/${below}` &&
      source.uses.some(
        (use) =>
          use.service === service &&
          isWithin(target, use.target) &&
          !isCovered(use, target.slice(use.target.length)),
      );
    return (
      this.files.some(isSent) ||
      this.archives
        .of(source)
        .some(({ outline }) => outline.some(({ path, kind }) => path === below && kind === 'file'))
    );
  }

  /** The paths below a read-only source that the last deploy has left out. */
  withheldOf({ uses }: BindSource): readonly string[] {
    return uses.flatMap(({ service, target }) =>
      withheldPathsOf(this.#specs.get(service)).flatMap((path) =>
        isWithin(path, target) ? posix.relative(target, path) : [],
      ),
    );
  }

  mountsOfService(service: string): readonly Mount[] {
    return this.#containers.get(service)?.mounts ?? [];
  }

  mountAt({ service, target }: BindUse): Mount | undefined {
    return this.mountsOfService(service).find((each) => normalTarget(each.target) === target);
  }

  /** Whether the deployed service sees this path of the source's volume through this mount. */
  shows(source: Named, use: BindUse, path: string): boolean {
    const spec = this.#specs.get(use.service);
    if (spec === undefined || this.mountAt(use)?.source !== this.volumeOf(source)) return false;
    return !isCovered({ spec, target: use.target }, path);
  }

  /** The number of secrets that an earlier deploy sent for this mount. */
  sentCount(use: BindUse): number {
    const { secrets = [] } = this.#containers.get(use.service) ?? {};
    const files = secrets
      .filter((reference) => !isPart(reference))
      .filter(({ secretName }) => secretName.startsWith(secretPrefixOf(this.stack)))
      .map(({ target }) => target?.value.name ?? '')
      .filter(
        (path) => isWithin(path, use.target) && !isCovered(use, path.slice(use.target.length)),
      );
    return files.length + (archivesOf({ secrets }).get(use.target)?.length ?? 0);
  }

  /** False if the service could run on some nodes, and none of those unpacks archives. */
  canUnpack({ task }: Pick<ServiceSpec, 'task'>): boolean {
    const nodes = this.#nodes.filter(constraintTest(task.placement?.constraints ?? []));
    return nodes.length === 0 || nodes.some(constraintTest([ARCHIVES_CONSTRAINT]));
  }

  /** The host names of the nodes that a global service would run on if it needed no archive. */
  skippedNodes({ task, mode }: ServiceSpec): readonly string[] {
    if (mode?.case !== 'global' && mode?.case !== 'globalJob') return [];
    const unpacks = constraintTest([ARCHIVES_CONSTRAINT]);
    return this.#nodes
      .filter(constraintTest(task.placement?.constraints ?? []))
      .flatMap((node) => (unpacks(node) ? [] : (node.description?.hostname ?? node.id)));
  }

  #mountsOf(source: Named): readonly Mount[] {
    const volume = this.volumeOf(source);
    return [...this.#containers.values()].flatMap(({ mounts }) =>
      mounts.filter((mount) => mount.source === volume),
    );
  }

  #recordsOf(source: Named) {
    const volume = this.volumeOf(source);
    return this.#known.volumes.flatMap(({ name, record }) =>
      name === volume ? (record ?? []) : [],
    );
  }
}
