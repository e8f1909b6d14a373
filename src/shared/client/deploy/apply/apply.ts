/** Executes a plan. */
import { Code, hasCode, RpcError, retryingConflicts, unless } from '../../../rpc/errors.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { runOverlapping } from './overlap.ts';
import { portsHaveToBeFree, tasksHaveToEnd, tasksHaveToStop } from './waits.ts';
import { ClientError } from '../../errors.ts';
import { namingAmong, stoppedBefore } from '../../../stack/stop-order.ts';
import { stackOf } from '../../../stack/labels.ts';
import { removeInOrder, type StopOptions } from '../../ordered-stop.ts';
import { withIds } from '../../references.ts';
import { specDigest } from '../../spec-digest.ts';
import { byLowerName } from '../draft.ts';
import { planDeploy } from '../plan/plan.ts';
import {
  type Change,
  decodeSpec,
  type DesiredStack,
  type Plan,
  type PlannedService,
  type Step,
  stepText,
} from '../steps.ts';
import { DIGEST_LABEL, digestOf } from '../versions.ts';
import { unchecked } from '../../service-writes.ts';

export type Applied = {
  readonly changes: readonly Change[];
  /** Every service of the files, with its real ID and the digest of its stored spec. */
  readonly services: readonly PlannedService[];
};

const REFUSALS_SHOWN_MAX = 100;

/** @throws ClientError `refused`, with one line for each refusal */
export function requireAccepted({ refusals }: Plan): void {
  if (refusals.length === 0) return;
  const lines = refusals.slice(0, REFUSALS_SHOWN_MAX).map(({ text }) => text);
  const more = refusals.length - lines.length;
  throw new ClientError('refused', [...lines, ...(more > 0 ? [`and ${more} more`] : [])]);
}

/** @throws ClientError `refused` if one of the plan's services has changed since it was made */
export const requireCurrent = (cluster: Cluster, plan: Plan): Promise<void> =>
  new Execution(cluster).prepare(plan);

/**
 * Resolves when the managers have stored every change, which is before the tasks run. A service is removed only
 * after the tasks of its removed dependents have ended.
 *
 * @throws ClientError `refused`, before any change, if the plan has refusals or one of its services has changed
 * since it was made; `failed` if a step fails
 */
export async function apply(
  cluster: Cluster,
  plan: Plan,
  options: StopOptions = {},
): Promise<Applied> {
  requireAccepted(plan);
  const execution = new Execution(cluster, options);
  await execution.prepare(plan);
  let done = 0;
  await runOverlapping(plan.steps, carriesData, async (step) => {
    try {
      await execution.run(step);
      done += 1;
    } catch (error) {
      throw stepError(error, step, `${done} of ${plan.steps.length}`);
    }
  });
  return {
    changes: plan.changes.map((change) =>
      change.kind === 'network' && execution.busyNetworks.has(change.name)
        ? { ...change, action: 'kept', details: ['tasks that are being replaced still use it'] }
        : change,
    ),
    services: plan.services.map((service) => execution.stored(service)),
  };
}

/** After a pruning deploy has converged: removes the networks that its old tasks were still using. */
export async function removeKeptNetworks(
  cluster: Cluster,
  desired: DesiredStack,
  applied: Applied,
): Promise<readonly Change[]> {
  if (!applied.changes.some(({ action, kind }) => action === 'kept' && kind === 'network'))
    return [];
  const { steps, changes } = await planDeploy(cluster, desired, {
    prune: true,
    mayOmitPaths: true,
  });
  const removals = steps.filter((step) => step.op === 'remove' && step.kind === 'network');
  const done = await apply(cluster, { refusals: [], changes, steps: removals, services: [] });
  return done.changes.filter(({ action, kind }) => action === 'removed' && kind === 'network');
}

function stepError(error: unknown, step: Step, progress: string): unknown {
  if (!(error instanceof RpcError || error instanceof ClientError)) return error;
  return new ClientError(
    hasCode(error, Code.UNAVAILABLE) ? 'unavailable' : 'failed',
    [
      `cannot ${stepText(step)}: ${error.message}`,
      `${progress} steps were completed; deploy again to apply the rest`,
    ],
    { cause: error },
  );
}

type StepOf<Op extends Step['op']> = Step & { readonly op: Op };
type Update = StepOf<'update' | 'release-ports' | 'resume'>;

const carriesData = (step: Step): boolean =>
  step.op === 'create' && (step.kind === 'secret' || step.kind === 'config');
const removesService = (step: Step): step is StepOf<'remove'> =>
  step.op === 'remove' && step.kind === 'service';
const isUpdate = (step: Step): step is Update => 'specVersion' in step;
const specVersionOf = (service: Service | undefined): number | undefined =>
  service && (service.specVersion?.index ?? -1);

const outdated = (name: string): ClientError =>
  new ClientError('refused', `service ${name} has changed since the plan was made; deploy again`);

/** A secret's digest has a random salt, so it is not part of a plan. */
function withDigest(spec: SecretSpec): SecretSpec {
  if (spec.data.length === 0) return spec;
  const labels = { ...spec.annotations.labels, [DIGEST_LABEL]: digestOf(spec.data) };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

class Execution {
  /** The names of networks that could not be removed yet. */
  readonly busyNetworks = new Set<string>();
  readonly #cluster: Cluster;
  /** The real IDs of placeholders. */
  readonly #ids = new Map<string, string>();
  /** As last seen, by ID. */
  #services = new Map<string, Service>();
  /** Services whose tasks may not have been shut down yet. */
  readonly #removed: string[] = [];
  /** The services that the plan has yet to remove, by ID. */
  readonly #doomed = new Map<string, Service>();
  readonly #options: StopOptions;
  #steps: readonly Step[] = [];

  constructor(cluster: Cluster, options: StopOptions = {}) {
    this.#options = options;
    this.#cluster = cluster;
  }

  readonly idOf = (id: string): string => this.#ids.get(id) ?? id;

  stored(planned: PlannedService): PlannedService {
    const id = this.idOf(planned.id);
    const service = this.#services.get(id);
    return { ...planned, id, ...(service && { digest: specDigest(service.spec) }) };
  }

  /** @throws ClientError if a service of the plan is not as the plan found it */
  async prepare({ steps, services: planned }: Plan): Promise<void> {
    const { services } = await this.#cluster.control.ListServices({});
    this.#services = new Map(services.map((service) => [service.id, service]));
    this.#steps = steps;
    for (const { id } of steps.filter(removesService)) {
      const service = this.#services.get(id);
      if (service !== undefined) this.#doomed.set(id, service);
    }
    const byName = byLowerName(services);
    for (const step of steps) {
      const isOutdated = isUpdate(step)
        ? specVersionOf(this.#services.get(step.id)) !== step.specVersion
        : step.op === 'create' && step.kind === 'service' && byName.has(step.name.toLowerCase());
      if (isOutdated) throw outdated(step.name);
    }
    for (const { id, name, digest } of [...planned, ...steps.filter((s) => s.op === 'remove')]) {
      if (digest === undefined) continue;
      const service = this.#services.get(id);
      if (service === undefined || specDigest(service.spec) !== digest) throw outdated(name);
    }
  }

  async run(step: Step): Promise<void> {
    switch (step.op) {
      case 'set-volume-mode':
        await this.#cluster.volumes.SetMode(step);
        return;
      case 'set-volume-settings':
        await this.#cluster.volumes.SetSettings(step);
        return;
      case 'create':
        this.#ids.set(step.id, (await this.#create(step))?.id ?? '');
        return;
      case 'relabel':
        return this.#relabel(step);
      case 'update':
      case 'release-ports':
      case 'resume':
        return this.#update(step);
      case 'await-ports':
        return portsHaveToBeFree(this.#cluster, step.id, step.ports);
      case 'remove':
        return this.#remove(step);
    }
  }

  #serviceSpec(text: string): ServiceSpec {
    return withIds(decodeSpec(ServiceSpec, text), this.idOf);
  }

  async #create({ kind, spec }: StepOf<'create'>): Promise<{ readonly id: string } | undefined> {
    const { control } = this.#cluster;
    if (kind === 'network') {
      return (await control.CreateNetwork({ spec: decodeSpec(NetworkSpec, spec) })).network;
    }
    if (kind === 'secret') {
      return (await control.CreateSecret({ spec: withDigest(decodeSpec(SecretSpec, spec)) }))
        .secret;
    }
    if (kind === 'config') {
      return (await control.CreateConfig({ spec: decodeSpec(ConfigSpec, spec) })).config;
    }
    const service = await unchecked.create(this.#cluster, this.#serviceSpec(spec));
    this.#services.set(service.id, service);
    return service;
  }

  async #relabel({ kind, id, version: index, spec: text }: StepOf<'relabel'>): Promise<void> {
    const { control } = this.#cluster;
    if (kind === 'secret') {
      const spec = withDigest(decodeSpec(SecretSpec, text));
      await control.UpdateSecret({ secretId: id, secretVersion: { index }, spec });
    } else {
      const spec = decodeSpec(ConfigSpec, text);
      await control.UpdateConfig({ configId: id, configVersion: { index }, spec });
    }
  }

  async #update({ id: serviceId, name, spec: text, undoCause }: Update): Promise<void> {
    const { control } = this.#cluster;
    const spec = this.#serviceSpec(text);
    const known = this.#services.get(serviceId);
    await retryingConflicts(async (attempt) => {
      const latest = attempt === 1 ? known : (await control.GetService({ serviceId })).service;
      if (latest === undefined || specVersionOf(latest) !== specVersionOf(known))
        throw outdated(name);
      this.#services.set(
        serviceId,
        await unchecked.update(this.#cluster, latest, { spec, undoCause }),
      );
    });
  }

  /** Also removes the services of the steps that follow directly, and the dependents that later steps would remove. */
  async #removeServices(step: Step): Promise<void> {
    const rest = this.#steps.slice(this.#steps.indexOf(step));
    const end = rest.findIndex((each) => !removesService(each));
    const next = (end === -1 ? rest : rest.slice(0, end))
      .filter(removesService)
      .flatMap(({ id }) => this.#doomed.get(id) ?? []);
    const naming = namingAmong([...this.#services.values()]);
    const all = next.flatMap((service) => [service, ...stoppedBefore(service, naming)]);
    const services = [...new Set(all)].filter(({ id }) => this.#doomed.delete(id));
    const stack = services.map(stackOf).at(0);
    await removeInOrder(this.#cluster, { ...this.#options, stack, services });
  }

  async #remove(step: StepOf<'remove'>): Promise<void> {
    const { kind, id, name, awaitsTasks } = step;
    const { control } = this.#cluster;
    // The leader may have removed an unused sent file to make room.
    if (kind === 'secret') await unless(Code.NOT_FOUND, control.RemoveSecret({ secretId: id }));
    else if (kind === 'config') await control.RemoveConfig({ configId: id });
    else if (kind === 'service') {
      if (this.#doomed.has(id)) await this.#removeServices(step);
      this.#removed.push(id);
      const service = this.#services.get(id);
      if (awaitsTasks && service !== undefined)
        await tasksHaveToStop(this.#cluster, service, this.#options.deadlineMs);
    } else {
      await tasksHaveToEnd(this.#cluster, this.#removed.splice(0));
      try {
        await control.RemoveNetwork({ networkId: id });
      } catch (error) {
        if (!hasCode(error, Code.FAILED_PRECONDITION)) throw error;
        this.busyNetworks.add(name);
      }
    }
  }
}
