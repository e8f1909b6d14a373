/** Gives services the volumes and namespaces that they take from other services, or refuses that (MNG60, MNG61). */
import { createHash } from 'node:crypto';
import { VOLUMES_OF_LABEL, volumeSourcesOf } from '../../../model/data/data-groups.ts';
import { concurrencyOf } from '../../../model/data/data-sharing.ts';
import { dataKindOf, hostPathOf, isVolume, isWithin } from '../../../model/data/data.ts';
import { needsOf, withNeeds } from '../../../model/depends-on.ts';
import { cleanPath } from '../../../model/tasks/docker-socket.ts';
import {
  hostSetting,
  type Join,
  JOIN_CONSTRAINT,
  joinsOf,
} from '../../../model/tasks/host-access.ts';
import { labelledRoutes } from '../../../model/routes/http-routes.ts';
import { containerOf, withContainer, withPlacement } from '../../../spec/edit.ts';
import { HOST_VALUES } from '../../../spec/host-access.ts';
import { DOCKER_LABEL, secretPrefixOf } from '../../../stack/labels.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { type Mount, MountVolumeOptions } from '../../../wire/gen/types.ts';
import { getsComposeDefaults } from './compose-defaults.ts';
import { nameOf } from '../draft.ts';
import type { ClusterState } from '../state.ts';
import type { DesiredStack, Refusal } from '../steps.ts';
import { ARCHIVES_CONSTRAINT, isPart, sentPathOf } from '../../../model/data/sent-archives.ts';
import { LABELS } from '../../../model/labels/table.ts';

const ADOPT = `add "${LABELS.defaults.key}: compose" to the deploy.labels of both services`;

const withServiceLabels = (spec: ServiceSpec, labels: Record<string, string>): ServiceSpec => ({
  ...spec,
  annotations: { ...spec.annotations, labels },
});

/** As in Compose, the other service starts first. A condition in the file wins. */
function startingAfter(spec: ServiceSpec, name: string): ServiceSpec {
  const { labels } = spec.annotations;
  return withServiceLabels(
    spec,
    withNeeds(labels, [{ name, condition: 'started' }, ...needsOf(labels)]),
  );
}

const constrained = (spec: ServiceSpec, constraint: string): ServiceSpec =>
  withPlacement(spec, {
    constraints: [...new Set([...(spec.task.placement?.constraints ?? []), constraint])],
  });

const withVolumeOptions = (mount: Mount, change: Partial<MountVolumeOptions>): Mount => ({
  ...mount,
  volumeOptions: { ...(mount.volumeOptions ?? MountVolumeOptions.create()), ...change },
});

const isAnonymous = (mount: Mount): boolean => dataKindOf(mount) === 'anonymous';

/** A small read-only directory is sent as secrets inside an empty, read-only tmpfs. */
const isSentDirectory = ({ readonly, tmpfsOptions }: Mount): boolean =>
  readonly && tmpfsOptions !== undefined;

export class SharedParts {
  readonly refusals: Refusal[] = [];
  readonly warnings: string[] = [];
  readonly desired: DesiredStack;
  readonly #stack: string;
  readonly #written: ReadonlyMap<string, ServiceSpec>;
  /** The names of the services with Compose's defaults. */
  readonly #meant: ReadonlySet<string>;
  /** The names of the services whose volumes another one takes. */
  readonly #lenders: ReadonlySet<string>;
  readonly #mounted = new Map<string, ServiceSpec>();

  constructor(desired: DesiredStack, { services, managers }: ClusterState) {
    const all = [...desired.services, ...(desired.selection?.others ?? [])];
    const stored = new Map(services.map((service) => [nameOf(service), service.spec]));
    const meant = all.filter((spec) =>
      getsComposeDefaults(spec, stored.get(spec.annotations.name), managers),
    );
    this.#stack = desired.owner.value;
    this.#written = new Map(all.map((spec) => [spec.annotations.name, spec]));
    this.#meant = new Set(meant.map(({ annotations }) => annotations.name));
    this.#lenders = new Set(meant.flatMap(volumeSourcesOf).map(({ service }) => service));
    this.desired =
      desired.owner.label === DOCKER_LABEL
        ? {
            ...desired,
            services: desired.services.map((spec) => this.#joined(this.#withMounts(spec))),
          }
        : desired;
  }

  #refuse({ annotations: { name } }: ServiceSpec, reason: string): void {
    this.refusals.push({
      code: 'invalid',
      kind: 'service',
      name,
      text: `service ${name}: ${reason}`,
    });
  }

  #ignore({ annotations: { name } }: ServiceSpec, key: string): void {
    this.warnings.push(
      `service ${name} has Swarm's defaults, so "${key}" is ignored; to use it, ${ADOPT}`,
    );
  }

  #joined(spec: ServiceSpec): ServiceSpec {
    let result = spec;
    for (const join of joinsOf(containerOf(spec).labels)) {
      // Ignoring the network would send traffic past a VPN.
      if (join.namespace !== 'network' && !this.#meant.has(spec.annotations.name)) {
        this.#ignore(spec, join.namespace);
        result = HOST_VALUES[join.namespace].set(result, '');
        continue;
      }
      const problem = this.#joinProblem(spec, join);
      const key = join.namespace === 'network' ? 'network_mode' : join.namespace;
      if (problem !== undefined)
        this.#refuse(spec, `cannot join service ${join.service} (${key}): ${problem}`);
      result = constrained(startingAfter(result, join.service), JOIN_CONSTRAINT);
    }
    return result;
  }

  #joinProblem(spec: ServiceSpec, { namespace, service }: Join): string | undefined {
    const other = this.#written.get(service);
    if (other === undefined) return 'it is not deployed; deploy both services';
    if (!this.#meant.has(service) || !this.#meant.has(spec.annotations.name))
      return `that needs Compose's defaults; ${ADOPT}`;
    if (other.mode?.case !== 'replicated' || concurrencyOf(other) > 1)
      return 'it must be a replicated service with one replica';
    if (concurrencyOf(spec) === Infinity) return 'a global service cannot run on one node';
    if (namespace === 'network' && labelledRoutes(spec.annotations.labels).length > 0)
      return 'routes need an address of their own; move them to that service';
    if (namespace !== 'ipc') return undefined;
    const { labels, mounts } = containerOf(other);
    if (['', 'private', 'none'].includes(hostSetting(labels, 'ipc')))
      return 'give it "ipc: shareable"';
    return mounts.some(({ target }) => target === '/dev/shm')
      ? 'its shm_size would hide the shared /dev/shm; remove that'
      : undefined;
  }

  /** An anonymous volume belongs to one container, so one that others mount too gets a name. */
  #lent(spec: ServiceSpec): ServiceSpec {
    const { name } = spec.annotations;
    if (!this.#lenders.has(name) || !this.#meant.has(name)) return spec;
    const mounts = containerOf(spec).mounts.map((mount) => {
      if (!isAnonymous(mount)) return mount;
      const digest = createHash('sha256').update(cleanPath(mount.target)).digest('hex');
      const named = { ...mount, source: `${name}-${digest.slice(0, 8)}` };
      return withVolumeOptions(named, { labels: { [DOCKER_LABEL]: this.#stack } });
    });
    return withContainer(spec, { mounts });
  }

  #withMounts(spec: ServiceSpec): ServiceSpec {
    const { name, labels } = spec.annotations;
    const known = this.#mounted.get(name);
    if (known !== undefined) return known;
    let result = this.#lent(spec);
    // This ends a circle, which the check of dependencies refuses.
    this.#mounted.set(name, result);
    if (VOLUMES_OF_LABEL in labels && !this.#meant.has(name)) {
      this.#ignore(spec, 'volumes_from');
      const { [VOLUMES_OF_LABEL]: _, ...others } = labels;
      result = withServiceLabels(result, others);
    }
    // The service's own mounts win, and then those of the last source.
    for (const { service, readonly } of volumeSourcesOf(result).toReversed())
      result = startingAfter(this.#borrowing(result, service, readonly), service);
    this.#mounted.set(name, result);
    return result;
  }

  #borrowing(spec: ServiceSpec, name: string, readonly: boolean): ServiceSpec {
    const written = this.#written.get(name);
    const lender = written && containerOf(this.#withMounts(written));
    const mounts =
      lender?.mounts.filter(
        (mount) => isVolume(mount) || hostPathOf(mount) !== undefined || isSentDirectory(mount),
      ) ?? [];
    const secrets = lender?.secrets ?? [];
    // These were bind mounts in the file. The parts of an archive that is already deployed are named by their IDs.
    const parts = new Set(secrets.filter(isPart).map(({ secretName }) => secretName));
    const sent = secrets.filter(
      ({ secretName }) =>
        parts.has(secretName) || secretName.startsWith(secretPrefixOf(this.#stack)),
    );
    const refused = `cannot use the volumes of service ${name} (volumes_from)`;
    if (mounts.length + sent.length === 0)
      this.#refuse(
        spec,
        `${refused}: the file gives it none; list its image's volumes under its "volumes"`,
      );
    if (mounts.some(isAnonymous))
      this.#refuse(
        spec,
        `${refused}: sharing an anonymous volume needs Compose's defaults; ${ADOPT}`,
      );
    const own = containerOf(spec);
    const taken = new Set([
      ...own.mounts.map(({ target }) => cleanPath(target)),
      ...own.secrets.map(sentPathOf),
    ]);
    const borrowed = mounts
      .filter(({ target }) => !taken.has(cleanPath(target)))
      .map((mount) => ({ ...mount, readonly: readonly || mount.readonly }))
      // Only the lender's image fills a new volume.
      .map((mount) => (isVolume(mount) ? withVolumeOptions(mount, { nocopy: true }) : mount));
    const files = sent.filter(
      (secret) => ![...taken].some((path) => isWithin(sentPathOf(secret), path)),
    );
    const mounted = withContainer(spec, {
      mounts: [...own.mounts, ...borrowed],
      secrets: [...own.secrets, ...files],
    });
    return files.some(isPart) ? constrained(mounted, ARCHIVES_CONSTRAINT) : mounted;
  }
}
