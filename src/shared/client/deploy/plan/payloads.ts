/** Plans a stack's secrets and configs. Their data cannot change, so other content makes a new version. */
import { bytesEqual, deepEqual } from '../../../kit/deep-equal.ts';
import { labelsProblems } from '../../../model/checks/name-checks.ts';
import { configProblems, secretProblems } from '../../../model/checks/payload-checks.ts';
import type { Problem, Problems } from '../../../model/checks/problem.ts';
import type { DesiredPayload } from '../../../stack/cluster-file.ts';
import type { Config, Secret } from '../../../wire/gen/objects.ts';
import { ConfigSpec, SecretSpec } from '../../../wire/gen/specs.ts';
import { Driver } from '../../../wire/gen/types.ts';
import { byLowerName, type Draft, nameOf, type Stored } from '../draft.ts';
import { currentVersions, lastWritten, serverReferences } from '../external-versions.ts';
import { encodeSpec, type PayloadKind, type Step } from '../steps.ts';
import { notComparedWarning } from './hidden-values.ts';
import {
  DIGEST_LABEL,
  fileName,
  holds,
  NAME_LABEL,
  relabelled,
  SENT_LABEL,
  versionName,
} from '../versions.ts';
import { usersInSecret } from '../../../model/routes/htpasswd.ts';
import { routeSecretNames } from '../../../model/routes/route-access.ts';

/** The version that the files mean, by the name that it has in the files. */
export type Versions = ReadonlyMap<string, Stored>;

export function planSecrets(draft: Draft): Versions {
  const { secrets, matchingSecrets, onlyReads, services } = draft.current;
  const matching = new Set(matchingSecrets);
  const payloads = new Payloads(draft, secrets);
  const withDriver: Step[] = [];
  const uncompared: string[] = [];
  const passwordFiles = new Set(draft.desired.services.flatMap(routeSecretNames));
  for (const desired of draft.desired.secrets) {
    const { data, driver } = desired;
    const subject = { kind: 'secret', name: desired.name } as const;
    const users = passwordFiles.has(desired.name) && usersInSecret(desired.name, { data, driver });
    if (typeof users === 'string') draft.refuse('invalid', subject, users);
    const assumed = onlyReads
      ? currentVersions('secret', desired.name, draft.owned(secrets), services).filter(
          ({ spec }) => !Object.hasOwn(spec.annotations.labels, DIGEST_LABEL),
        )
      : [];
    if (assumed.length > 0 && driver === undefined && !(SENT_LABEL in desired.labels))
      uncompared.push(desired.name);
    const same = payloads.find(
      desired,
      ({ id, spec }) =>
        assumed.some((each) => each.id === id) ||
        driver !== undefined ||
        id === desired.storedId ||
        matching.has(id) ||
        holds(spec.annotations.labels, data),
    );
    if (same === undefined) {
      const spec = SecretSpec.create({ ...payloads.newSpec(desired), driver });
      draft.refuseAll('invalid', subject, withSource(secretProblems(spec), desired));
      const step = payloads.create(subject, spec, encodeSpec(SecretSpec, spec));
      (driver === undefined ? draft.steps : withDriver).push(step);
      continue;
    }
    const spec = payloads.rewritten(subject, same, desired);
    // The step that carries a secret's data also stores its digest, so the manager is asked only once.
    const stored = matching.has(same.id) ? { ...(spec ?? same.spec), data } : spec;
    payloads.keep(subject, same, spec);
    if (stored !== undefined) payloads.relabel(subject, same, encodeSpec(SecretSpec, stored));
  }
  if (uncompared.length > 0)
    draft.warnings.push(notComparedWarning('the contents of these secrets', uncompared));
  // Only the leader knows whether it has a plugin. If it refuses one, little or nothing has changed yet.
  for (const step of withDriver.toReversed()) draft.steps.unshift(step);
  return payloads.chosen;
}

export function planConfigs(draft: Draft): Versions {
  const { configs, services } = draft.current;
  const payloads = new Payloads(draft, configs);
  for (const desired of draft.desired.configs) {
    const subject = { kind: 'config', name: desired.name } as const;
    const assumed = draft.current.hidesValues
      ? currentVersions('config', desired.name, draft.owned(configs), services)
      : [];
    const same = payloads.find(
      desired,
      (version) => assumed.includes(version) || bytesEqual(version.spec.data, desired.data),
    );
    if (same === undefined) {
      const spec = ConfigSpec.create(payloads.newSpec(desired));
      draft.refuseAll('invalid', subject, withSource(configProblems(spec), desired));
      draft.steps.push(payloads.create(subject, spec, encodeSpec(ConfigSpec, spec)));
      continue;
    }
    const spec = payloads.rewritten(subject, same, desired);
    payloads.keep(subject, same, spec);
    if (spec !== undefined) payloads.relabel(subject, same, encodeSpec(ConfigSpec, spec));
  }
  return payloads.chosen;
}

/** Compose mounts a file of any size, so its user does not expect SwarmKit's limits (MNG101). */
function withSource(problems: Problems, { source, data }: DesiredPayload): readonly Problem[] {
  const size = data.length === 0 ? 'is empty' : `has ${data.length} bytes`;
  const cause = `${source ?? 'its content'} ${size}. Mount a file with ":ro" instead`;
  return Array.from(problems, (problem) =>
    problem.path[0] === 'data' ? { ...problem, text: `${problem.text}, but ${cause}` } : problem,
  );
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

  /**
   * The spec to store again, if its labels differ or an older version becomes the current one. Unless a service shows
   * that, other stacks take the version that was written last.
   */
  rewritten(
    { kind, name }: Subject,
    version: T,
    { labels }: DesiredPayload,
  ): T['spec'] | undefined {
    const isCurrent =
      lastWritten(this.#versions.get(name) ?? []) === version ||
      serverReferences(this.#draft.desired.services).some(
        (each) => each.kind === kind && each.name === name,
      );
    return relabelled(version.spec, labels) ?? (isCurrent ? undefined : version.spec);
  }

  /** @param spec from `rewritten` */
  keep(subject: Subject, version: T, spec: Stored['spec'] | undefined): void {
    this.chosen.set(subject.name, version);
    const details = spec === version.spec ? [`current version: ${nameOf(version)}`] : undefined;
    this.#draft.record(spec === undefined ? 'unchanged' : 'updated', subject, details);
    if (spec === undefined) return;
    const problems = labelsProblems(['annotations', 'labels'], spec.annotations.labels);
    this.#draft.refuseAll('invalid', subject, problems);
  }

  relabel(subject: Subject, { id, meta }: T, spec: string): void {
    this.#draft.steps.push({ op: 'relabel', ...subject, id, version: meta.version.index, spec });
  }
}
