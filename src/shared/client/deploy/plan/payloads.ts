/** Plans a stack's secrets and configs. Their data cannot change, so other content makes a new version. */
import { bytesEqual, deepEqual } from '../../../kit/deep-equal.ts';
import { labelsProblems } from '../../../model/checks/name-checks.ts';
import { configProblems, secretProblems } from '../../../model/checks/payload-checks.ts';
import type { DesiredPayload } from '../../../stack/cluster-file.ts';
import type { Config, Secret } from '../../../wire/gen/objects.ts';
import { ConfigSpec, SecretSpec } from '../../../wire/gen/specs.ts';
import { Driver } from '../../../wire/gen/types.ts';
import { byLowerName, type Draft, type Stored } from '../draft.ts';
import { encodeSpec, type PayloadKind, type Step } from '../steps.ts';
import { fileName, holds, NAME_LABEL, relabelled, versionName } from '../versions.ts';
import { usersInSecret } from '../../../model/routes/htpasswd.ts';
import { routeSecretNames } from '../../../model/routes/route-access.ts';

/** The version that the files mean, by the name that it has in the files. */
export type Versions = ReadonlyMap<string, Stored>;

export function planSecrets(draft: Draft): Versions {
  const { secrets, matchingSecrets } = draft.current;
  const matching = new Set(matchingSecrets);
  const payloads = new Payloads(draft, secrets);
  const withDriver: Step[] = [];
  const passwordFiles = new Set(draft.desired.services.flatMap(routeSecretNames));
  for (const desired of draft.desired.secrets) {
    const { data, driver } = desired;
    const subject = { kind: 'secret', name: desired.name } as const;
    const users = passwordFiles.has(desired.name) && usersInSecret(desired.name, { data, driver });
    if (typeof users === 'string') draft.refuse('invalid', subject, users);
    const same = payloads.find(
      desired,
      ({ id, spec }) =>
        driver !== undefined ||
        id === desired.storedId ||
        matching.has(id) ||
        holds(spec.annotations.labels, data),
    );
    if (same === undefined) {
      const spec = SecretSpec.create({ ...payloads.newSpec(desired), driver });
      draft.refuseAll('invalid', subject, secretProblems(spec));
      const step = payloads.create(subject, spec, encodeSpec(SecretSpec, spec));
      (driver === undefined ? draft.steps : withDriver).push(step);
      continue;
    }
    const spec = relabelled(same.spec, desired.labels);
    // The step that carries a secret's data also stores its digest, so the manager is asked only once.
    const stored = matching.has(same.id) ? { ...(spec ?? same.spec), data } : spec;
    payloads.keep(subject, same, spec);
    if (stored !== undefined) payloads.relabel(subject, same, encodeSpec(SecretSpec, stored));
  }
  // Only the leader knows whether it has a plugin. If it refuses one, little or nothing has changed yet.
  for (const step of withDriver.toReversed()) draft.steps.unshift(step);
  return payloads.chosen;
}

export function planConfigs(draft: Draft): Versions {
  const payloads = new Payloads(draft, draft.current.configs);
  for (const desired of draft.desired.configs) {
    const subject = { kind: 'config', name: desired.name } as const;
    const same = payloads.find(desired, ({ spec }) => bytesEqual(spec.data, desired.data));
    if (same === undefined) {
      const spec = ConfigSpec.create(payloads.newSpec(desired));
      draft.refuseAll('invalid', subject, configProblems(spec));
      draft.steps.push(payloads.create(subject, spec, encodeSpec(ConfigSpec, spec)));
      continue;
    }
    const spec = relabelled(same.spec, desired.labels);
    payloads.keep(subject, same, spec);
    if (spec !== undefined) payloads.relabel(subject, same, encodeSpec(ConfigSpec, spec));
  }
  return payloads.chosen;
}

type Subject = { readonly kind: PayloadKind; readonly name: string };

/** The secrets of a cluster, or its configs. */
class Payloads<T extends Secret | Config> {
  readonly chosen = new Map<string, Stored>();
  readonly #draft: Draft;
  readonly #versions: ReadonlyMap<string, readonly T[]>;
  readonly #taken: Map<string, Stored>;

  constructor(draft: Draft, stored: readonly T[]) {
    this.#draft = draft;
    this.#versions = Map.groupBy(draft.owned(stored), fileName);
    this.#taken = byLowerName<Stored>(stored);
  }

  /** The stored version with the desired data, template driver and secret driver, none of which can change. */
  find(desired: DesiredPayload, hasData: (version: T) => boolean): T | undefined {
    return this.#versions.get(desired.name)?.find((version) => {
      const { spec } = version;
      return (
        (spec.templating?.name ?? '') === (desired.templateDriver ?? '') &&
        deepEqual('driver' in spec ? spec.driver : undefined, desired.driver) &&
        hasData(version)
      );
    });
  }

  /** A new version exists beside the old ones, under its own name, until no service needs those. */
  newSpec({ name: inFile, labels, data, templateDriver }: DesiredPayload) {
    const name = versionName(inFile, this.#versions.get(inFile) ?? [], this.#taken);
    const annotations = { name, labels: { ...labels, [NAME_LABEL]: inFile } };
    const templating =
      templateDriver === undefined ? undefined : Driver.create({ name: templateDriver });
    return { ...this.#draft.labelled({ annotations }), data, templating };
  }

  create(subject: Subject, spec: Stored['spec'], encoded: string): Step {
    const created = { id: this.#draft.newId(), spec };
    this.chosen.set(subject.name, created);
    this.#taken.set(spec.annotations.name.toLowerCase(), created);
    const { name } = spec.annotations;
    this.#draft.record(
      'created',
      subject,
      name === subject.name ? undefined : [`new version: ${name}`],
    );
    return { op: 'create', ...subject, id: created.id, spec: encoded };
  }

  /** @param spec with the new labels, if they differ */
  keep(subject: Subject, version: T, spec: Stored['spec'] | undefined): void {
    this.chosen.set(subject.name, version);
    this.#draft.record(spec === undefined ? 'unchanged' : 'updated', subject);
    if (spec === undefined) return;
    const problems = labelsProblems(['annotations', 'labels'], spec.annotations.labels);
    this.#draft.refuseAll('invalid', subject, problems);
  }

  relabel(subject: Subject, { id, meta }: T, spec: string): void {
    this.#draft.steps.push({ op: 'relabel', ...subject, id, version: meta.version.index, spec });
  }
}
