/** Puts a symptom under its cause: a down node that its object needs, or a down service in its `depends_on` (PRB26). */
import { needsOf } from '../../../shared/model/depends-on.ts';
import { classOf, isCrash, problemKey } from '../../../shared/model/monitoring/problems.ts';
import { hasEnded } from '../../../shared/model/states.ts';
import { isServing } from '../../../shared/model/tasks/task-condition.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { Problem } from '../../../shared/wire/gen/problems.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { newestFirst } from '../../orchestration/leader/services/core/tasks.ts';
import { volumeRecords } from '../../workloads/volumes/stored.ts';

/** Whether the task is the current one of its slot, or the one that the current one replaces. */
function isLatest(view: View, { id, serviceId, slot }: TaskRow): boolean {
  const rows = slot === 0 ? [] : newestFirst(view.tasks.bySlot(serviceId, slot));
  return rows.slice(0, 2).some((row) => row.id === id);
}

/** The service, and what it depends on directly or through others. It needs a job only to start, but also what the job needs. */
export function neededBy(view: View, service: Service): Service[] {
  const [reached, needed] = [new Set([service]), new Set([service])];
  // A set's iterator also visits the entries that are added meanwhile.
  for (const { spec } of reached) {
    for (const { name, condition } of needsOf(spec.annotations.labels)) {
      const other = view.services.byName(name);
      if (other === undefined) continue;
      reached.add(other);
      if (condition !== 'completed') needed.add(other);
    }
  }
  return [...needed];
}

/** The causes among one list of problems. It must not outlive its view. */
export class Causes {
  readonly #view: View;
  readonly #byKey: ReadonlyMap<string, Problem>;
  readonly #byObject: ReadonlyMap<string, readonly Problem[]>;
  /** By service ID, the problem of the down node that had its latest task. */
  readonly lostTo = new Map<string, Problem>();
  readonly #whyDown = new Map<string, Problem | undefined>();

  constructor(view: View, problems: readonly Problem[]) {
    this.#view = view;
    this.#byKey = new Map(problems.map((problem) => [problem.key, problem]));
    this.#byObject = Map.groupBy(problems, ({ objectId }) => objectId);
    for (const problem of problems) {
      if (problem.code !== 'node-down' || problem.kind !== 'node') continue;
      for (const row of view.tasks.byNode(problem.objectId))
        if (!hasEnded(row) && isLatest(view, row)) this.lostTo.getOrInsert(row.serviceId, problem);
    }
  }

  /** The root cause, which is no symptom itself. */
  of(problem: Problem): Problem | undefined {
    const { code, kind, objectId, downNodeIds } = problem;
    // Both report the same failed deploy.
    if (code === 'rolled-back')
      return this.#byObject.get(problem.stack)?.find((each) => each.code === 'release-failed');
    if (!classOf(code).canBeSymptom) return undefined;
    if (kind === 'node') return code === 'node-down' ? undefined : this.#downNode([objectId]);
    if (kind === 'volume') return this.#downNode(this.#nodesOfVolume(objectId));
    const service = kind === 'service' ? this.#view.services.get(objectId) : undefined;
    if (service === undefined) return undefined;
    // A task that crashes runs on a node that is up, and waits for no job.
    const lost = isCrash(code) ? undefined : this.#lostNode(service);
    const mayWait = !isCrash(code) && !this.#serves(service);
    return this.#downNode(downNodeIds) ?? lost ?? this.#outsideCause(service, mayWait);
  }

  /** The root cause of whatever is wrong with a service. */
  ofService(service: Service): Problem | undefined {
    const own = this.#byObject.get(service.id)?.find(({ code }) => classOf(code).canBeCause);
    return own === undefined ? this.#lostNode(service) : (this.of(own) ?? own);
  }

  #downNode(ids: readonly string[]): Problem | undefined {
    return ids.map((id) => this.#byKey.get(problemKey('node-down', 'node', id))).find(Boolean);
  }

  #nodesOfVolume(id: string): string[] {
    const { home, standbys = [], operation } = volumeRecords.get(this.#view, id)?.value ?? {};
    const copies = standbys.map(({ place }) => place);
    return [home, operation?.target, ...copies].flatMap((place) => place?.nodeId ?? []);
  }

  #serves({ id }: Service): boolean {
    const { tasks, nodes } = this.#view;
    return tasks.byService(id).some((row) => isServing(row, nodes.get(row.nodeId)));
  }

  #lostNode(service: Service): Problem | undefined {
    const node = this.lostTo.get(service.id);
    return node === undefined || this.#serves(service) ? undefined : node;
  }

  #outsideCause(service: Service, mayWait: boolean): Problem | undefined {
    const needs = needsOf(service.spec.annotations.labels);
    if (needs.length === 0) return undefined;
    const awaited = mayWait ? needs : [];
    const others = [
      ...neededBy(this.#view, service).slice(1),
      ...awaited.flatMap(({ name }) => this.#view.services.byName(name) ?? []),
    ];
    return others.map((other) => this.#causeIfDown(other)).find(Boolean);
  }

  #causeIfDown(service: Service): Problem | undefined {
    if (!this.#whyDown.has(service.id)) {
      // Ends a cycle, which a Docker manager may have stored.
      this.#whyDown.set(service.id, undefined);
      if (!this.#serves(service)) this.#whyDown.set(service.id, this.ofService(service));
    }
    return this.#whyDown.get(service.id);
  }
}

/** Sets `causedBy` of the symptoms. */
export function withCauses(view: View, problems: readonly Problem[]): Problem[] {
  const causes = new Causes(view, problems);
  const found = new Map(problems.map((problem) => [problem, causes.of(problem)]));
  return problems.map((problem) => {
    const cause = found.get(problem);
    // Only in a cycle does a cause have one of its own, and then none may hide another.
    const isSymptom = cause !== undefined && found.get(cause) === undefined;
    return isSymptom ? { ...problem, causedBy: cause.key } : problem;
  });
}
