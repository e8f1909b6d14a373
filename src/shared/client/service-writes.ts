/** Where clients write services. Each write first reports its consequences (CHG1), and needs consent to a danger (CHG21). */
import { declaredSpecData } from '../model/data/data.ts';
import { deepEqual } from '../kit/deep-equal.ts';
import { routesIn } from '../model/routes/route-matching.ts';
import { isStopped } from '../model/stopped.ts';
import { retryingConflicts } from '../rpc/errors.ts';
import { failedPrecondition, found } from '../rpc/refusals.ts';
import { undoHeaders } from '../rpc/undo-header.ts';
import type { Consequence, PlannedChange } from '../wire/gen/consequences.ts';
import { UpdateServiceRequestRollback } from '../wire/gen/control.ts';
import type { Service } from '../wire/gen/objects.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import type { Init } from '../wire/runtime.ts';
import type { Cluster } from './cluster.ts';
import { checkChange, textsOf, type Warning, warningsAmong } from './consequences/check.ts';
import { type ConsentOptions, requireConsent } from './consequences/consent.ts';
import { taskCount } from './consequences/facts.ts';

/** Called before the write. If it throws, nothing is written. */
export type Warn = (warnings: readonly Warning[]) => void;

export type CheckOptions = ConsentOptions & { readonly onWarnings?: Warn };

/** Reports the consequences of a write, and gets consent to its dangers. If it throws, nothing is written. */
export type Review = (found: readonly Consequence[]) => void | Promise<void>;

/** For a program, which cannot be asked. */
export const reviewBy =
  (options: CheckOptions): Review =>
  (results) => {
    options.onWarnings?.(warningsAmong(results));
    requireConsent(
      results.filter(({ dangerous }) => dangerous),
      options,
    );
  };

export type ServiceUpdate = {
  readonly spec: ServiceSpec;
  /** Restores the previous spec. The manager still validates `spec`. */
  readonly rollback?: boolean;
  /** A rollback that would be refused only warns, because Docker's clients expect it to work. */
  readonly isLenient?: boolean;
  /** Set if the update is the automatic rollback of a failed one. */
  readonly undoCause?: string | undefined;
  /** By default that of the stored service. */
  readonly version?: Service['meta']['version'];
};

export async function warnOf(
  cluster: Cluster,
  change: Init<PlannedChange>,
  warn: Warn | undefined,
): Promise<void> {
  if (warn !== undefined) warn(warningsAmong(await checkChange(cluster, change)));
}

/** @throws RpcError for a stack's migration (CHG13) */
export async function checkRollback(
  cluster: Cluster,
  service: string,
  review: Review,
  isLenient = false,
): Promise<void> {
  const results = await checkChange(cluster, { actions: [{ service, verb: 'rollback' }] });
  const job = results.find(({ code }) => code === 'job-rollback');
  if (job !== undefined && !isLenient)
    throw failedPrecondition(`cannot roll back ${job.service}: ${job.text}`);
  await review(results.map((each) => (each === job ? { ...job, severity: 'warning' } : each)));
}

/** For a change that was checked as part of a plan or an action, or that concerns only routes. */
export const unchecked = {
  async create({ control }: Pick<Cluster, 'control'>, spec: ServiceSpec): Promise<Service> {
    return found((await control.CreateService({ spec })).service, 'service', spec.annotations.name);
  },
  async update(
    { control }: Pick<Cluster, 'control'>,
    { id, meta }: Service,
    { spec, rollback = false, undoCause, version = meta.version }: ServiceUpdate,
  ): Promise<Service> {
    const request = {
      serviceId: id,
      serviceVersion: version,
      spec,
      rollback: UpdateServiceRequestRollback[rollback ? 'PREVIOUS' : 'NONE'],
    };
    const { service } = await control.UpdateService(request, { metadata: undoHeaders(undoCause) });
    return found(service, 'service', id);
  },
};

/** @throws RpcError if a deploy would refuse the spec because of its data */
async function checkSpec(cluster: Cluster, spec: ServiceSpec, review: Review): Promise<void> {
  const results = await checkChange(cluster, { specs: [spec] });
  const refusals = textsOf(results, 'refusal');
  if (refusals.length > 0) throw failedPrecondition(refusals.join('\n'));
  await review(results);
}

const mountsData = (spec: ServiceSpec): boolean => declaredSpecData(spec).length > 0;

const changesRoutes = (from: ServiceSpec | undefined, to: ServiceSpec): boolean =>
  !deepEqual(routesIn(from ? [from] : []), routesIn([to]));

/** A container can have volumes that only its image declares. */
const keepsContainers = (from: ServiceSpec, to: ServiceSpec): boolean =>
  taskCount(to) >= taskCount(from) && deepEqual([from.task, from.endpoint], [to.task, to.endpoint]);

export async function createService(
  cluster: Cluster,
  spec: ServiceSpec,
  review: Review,
): Promise<Service> {
  if (mountsData(spec) || changesRoutes(undefined, spec)) await checkSpec(cluster, spec, review);
  return await unchecked.create(cluster, spec);
}

export async function checkUpdate(
  cluster: Cluster,
  stored: Service,
  update: ServiceUpdate,
  review: Review,
): Promise<void> {
  const { spec, rollback = false } = update;
  if (rollback) {
    await checkRollback(cluster, stored.id, review, update.isLenient);
    // Docker's clients get SwarmKit's own error from the manager.
    if (stored.previousSpec === undefined && update.isLenient !== true)
      throw failedPrecondition(
        `cannot roll back service ${stored.spec.annotations.name}: it does not have a previous spec, because it was never updated or its last update was undone`,
      );
  } else if (
    mountsData(spec) ||
    !keepsContainers(stored.spec, spec) ||
    changesRoutes(stored.spec, spec) ||
    isStopped(stored.spec)
  )
    await checkSpec(cluster, spec, review);
}

export async function updateService(
  cluster: Cluster,
  stored: Service,
  update: ServiceUpdate,
  review: Review,
): Promise<Service> {
  await checkUpdate(cluster, stored, update, review);
  return await unchecked.update(cluster, stored, update);
}

/**
 * Calls `write` with the service, and after each version conflict with the service as it is then.
 * @throws RpcError for a rollback if the spec has changed, because it would now undo that change
 */
export function withLatestService<T>(
  { control }: Pick<Cluster, 'control'>,
  first: Service,
  { rollback = false }: Pick<ServiceUpdate, 'rollback'>,
  write: (service: Service) => Promise<T>,
): Promise<T> {
  const { name } = first.spec.annotations;
  return retryingConflicts(async (attempt) => {
    if (attempt === 1) return await write(first);
    const { service } = await control.GetService({ serviceId: first.id });
    const latest = found(service, 'service', name);
    if (
      rollback &&
      !deepEqual([latest.spec, latest.previousSpec], [first.spec, first.previousSpec])
    ) {
      throw failedPrecondition(
        `cannot roll back ${name}: it was changed in the meantime; check it with "skein service inspect ${name}"`,
      );
    }
    return await write(latest);
  });
}
