/** Copies a stack's stored services into a release, and compares releases with them. */
import { zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { BUILD_LABEL } from '../../../shared/model/images/built.ts';
import { withNetworkTargets } from '../../../shared/client/references.ts';
import { valueDigest } from '../../../shared/client/spec-digest.ts';
import { isJob } from '../../../shared/model/checks/service-checks.ts';
import { withNeeds } from '../../../shared/model/depends-on.ts';
import { ABANDONED_LABEL, withServiceLabel } from '../../../shared/model/services/job-runs.ts';
import { jobTest, RELEASES, SKIPPED_JOBS_LABEL } from '../../../shared/model/services/releases.ts';
import { isRun } from '../../../shared/model/services/runs.ts';
import { specReferences } from '../../../shared/model/services/spec-references.ts';
import { startedSpec } from '../../../shared/model/stopped.ts';
import { isServing } from '../../../shared/model/tasks/task-condition.ts';
import { containerOf, withContainer, withTask } from '../../../shared/spec/edit.ts';
import { ofStack } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import {
  type ReleasedPayload,
  ReleaseSpecs,
  StoredRelease,
} from '../../../shared/wire/gen/releases.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { TaskState, UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import type { View } from '../../cluster/store/view.ts';

const { COMPLETED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;

/** Sorted by name. */
export const servicesOf = (view: View, stack: string): Service[] =>
  ofStack(stack, view.services.find('stack', stack))
    .filter(({ spec }) => !isRun(spec.annotations))
    .toSorted((a, b) => (a.spec.annotations.name < b.spec.annotations.name ? -1 : 1));

/** A network that is pruned and created again has another ID. */
const withNetworkNames = (view: View, spec: ServiceSpec): ServiceSpec =>
  withNetworkTargets(spec, (id) => view.networks.get(id)?.spec.annotations.name ?? id);

/** By stored spec: the digests with and without its replicas. */
const knownDigests = new WeakMap<ServiceSpec, readonly [string, string]>();

/** Leaves out what a rollback may not restore: forced restarts, registry logins and dependencies. */
function comparedDigest(spec: ServiceSpec): string {
  const plain = withTask(withContainer(spec, { pullOptions: undefined }), { forceUpdate: 0 });
  const { [SKIPPED_JOBS_LABEL]: _, ...labels } = withNeeds(spec.annotations.labels, []);
  const annotations = { ...spec.annotations, labels };
  return valueDigest(ServiceSpec.decode(ServiceSpec.encode({ ...plain, annotations })));
}

export const serviceDigests = (
  view: View,
  spec: ServiceSpec,
): readonly [scaled: string, unscaled: string] =>
  knownDigests.getOrInsertComputed(spec, () => {
    const named = withNetworkNames(view, spec);
    return [comparedDigest(named), comparedDigest({ ...startedSpec(named), mode: undefined })];
  });

export function digestsOf(
  view: View,
  stack: string,
): Pick<StoredRelease, 'digest' | 'unscaledDigest'> {
  const specs = servicesOf(view, stack).map(({ spec }) => startedSpec(spec));
  const runsWhenStored = jobTest(specs);
  const pairs = specs
    // The digests of stored releases include an abandoned migration that nothing awaits.
    .filter((spec) => !runsWhenStored(withServiceLabel(spec, ABANDONED_LABEL, undefined)))
    .map((spec) => serviceDigests(view, spec));
  return {
    digest: valueDigest(pairs.map(([scaled]) => scaled)),
    unscaledDigest: valueDigest(pairs.map(([, unscaled]) => unscaled)),
  };
}

/** Whether no update is open and the services, apart from jobs, have all their tasks. */
export const isRunning = (view: View, stack: string): boolean =>
  servicesOf(view, stack).every(({ id, spec, updateStatus }) => {
    if (isJob(spec)) return true;
    const { state: update = COMPLETED } = updateStatus ?? {};
    if (update !== COMPLETED && update !== ROLLBACK_COMPLETED) return false;
    const tasks = view.tasks.byService(id);
    const wanted = tasks.filter(({ desiredState }) => desiredState <= TaskState.RUNNING);
    const completed = tasks.filter(({ state }) => state === TaskState.COMPLETE);
    const replicas = spec.mode?.case === 'replicated' ? spec.mode.value.replicas : 0n;
    return (
      wanted.every((task) => isServing(task, view.nodes.get(task.nodeId))) &&
      wanted.length + completed.length >= replicas
    );
  });

export function payloadsOf(view: View, specs: readonly ServiceSpec[]): ReleasedPayload[] {
  const payloads = specs
    .flatMap(specReferences)
    .filter(({ kind }) => kind !== 'network')
    // A route refers to its secret by name.
    .map(({ kind, id, name }) => ({ kind, id: id || (view.secrets.byName(name)?.id ?? ''), name }));
  return [...new Map(payloads.map((payload) => [payload.id, payload])).values()];
}

export function currentSpecs(view: View, stack: string): ReleaseSpecs {
  const specs = servicesOf(view, stack).map(({ spec }) => spec);
  const used = new Set(specs.flatMap(specReferences).map(({ id }) => id));
  const networks = ofStack(stack, [...view.networks.all()]).filter(({ id }) => used.has(id));
  return {
    services: specs.map((spec) => withNetworkNames(view, spec)),
    networks: networks.map(({ spec }) => spec),
  };
}

/** A stop by a command is no part of a release (RLS21). */
const withoutStops = (specs: ReleaseSpecs): ReleaseSpecs => ({
  ...specs,
  services: specs.services.map(startedSpec),
});

/** The release with the specs that its stack has now. If they are too large, it gets only their digests. */
export function withSnapshot(view: View, stored: StoredRelease): StoredRelease {
  const { release } = stored;
  const specs = servicesOf(view, release.stack).map(({ spec }) => spec);
  const bytes = ReleaseSpecs.encode(withoutStops(currentSpecs(view, release.stack)));
  const brief = { ...stored, ...digestsOf(view, release.stack) };
  if (bytes.length > RELEASES.specBytesMax) return brief;
  const services = specs.map((spec) => ({
    name: spec.annotations.name,
    image: containerOf(spec).image,
    platforms: spec.task.placement?.platforms ?? [],
    build: spec.annotations.labels[BUILD_LABEL] ?? '',
  }));
  const jobs = specs
    .filter(jobTest(specs))
    .map(({ annotations }) => annotations.name)
    .filter((name) => release.changed.includes(name) || release.jobs.includes(name));
  const whole = {
    ...brief,
    release: { ...release, services, jobs, payloads: payloadsOf(view, specs), restorable: true },
    specs: zstdCompressSync(bytes),
  };
  return StoredRelease.encode(whole).length > RELEASES.storedBytesMax ? brief : whole;
}

export const decodeSpecs = (bytes: Uint8Array): ReleaseSpecs =>
  ReleaseSpecs.decode(zstdDecompressSync(bytes));

/** Version 0.4 stored stops in its releases. */
export const specsOf = ({ specs }: StoredRelease): ReleaseSpecs => withoutStops(decodeSpecs(specs));
