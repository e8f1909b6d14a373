/** The one definition of which addresses are down (PRB111). Alerts, `skein problems` and the console read it. */
import { byAlphabet } from '../../../../shared/kit/alphabet.ts';
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { classOf } from '../../../../shared/model/monitoring/problems.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { Problem, SiteOutage } from '../../../../shared/wire/gen/problems.ts';
import type { View } from '../../../cluster/store/view.ts';
import { sentKeys } from '../../alert-records/stored.ts';
import { Causes } from '../causes.ts';
import type { StoreContext } from '../context.ts';
import type { ProblemFeed } from '../feed.ts';
import type { ProblemSource, SourceReport } from '../source.ts';
import { described, isOfEndpoints } from './describe.ts';
import type { Down } from './down.ts';
import type { Gap, Readiness } from './readiness.ts';
import type { Site } from './sites.ts';

/** A condition reads every task. A larger service is checked only if a problem is about its endpoints. */
const CHECKED_TASKS_MAX = 1000;

/** Whether a service's problem can be the reason why it does not serve. A firewall stops no task. */
export const isFault = ({ code, kind }: Problem): boolean =>
  kind === 'service' && code !== 'port-blocked' && classOf(code).effect !== 'none';

type Inputs = {
  readonly readiness: Readiness;
  /** The faults that hold now, unlike the traces of past events. */
  readonly faults: () => readonly Problem[];
  /** When the service went down, if one of those faults knows it. */
  readonly downSinceMs: (serviceId: string) => number | undefined;
  readonly conditions: ProblemFeed['conditions'];
  readonly onChange: () => void;
};

/** As a source, it finds no problems, but the services that are down although a task is ready. */
export class Outages implements ProblemSource {
  readonly subject = 'the addresses';
  readonly hasStacks = true;
  readonly needsLeader = true;
  readonly pollMs = 2000;
  readonly #context: StoreContext;
  readonly #inputs: Inputs;
  /** By service ID, since when. */
  #failing = new Map<string, number>();
  /** An outage lasts until a task is ready, also when the problem that began it has ended. */
  readonly #unplanned = new WeakSet<Gap>();

  constructor(context: StoreContext, inputs: Inputs) {
    this.#context = context;
    this.#inputs = inputs;
  }

  async read(): Promise<SourceReport> {
    const serviceIds = this.#context.store.view((view) => this.#suspects(view));
    const list = serviceIds.length > 0 ? await this.#inputs.conditions({ serviceIds }) : undefined;
    if (list?.stale === true) return { found: [] };
    const old = this.#failing;
    this.#failing = new Map(
      list?.conditions
        .filter(({ state }) => state === 'down')
        .map(({ serviceId }) => [
          serviceId,
          old.get(serviceId) ?? this.#inputs.downSinceMs(serviceId) ?? this.#context.nowMs(),
        ]),
    );
    if (!deepEqual([...old], [...this.#failing])) this.#inputs.onChange();
    return { found: [] };
  }

  #suspects(view: View): string[] {
    const { readiness, faults } = this.#inputs;
    const ids = faults()
      .filter(({ objectId }) => !readiness.gaps.has(objectId))
      .filter(
        (each) =>
          isOfEndpoints(each) || view.tasks.countByService(each.objectId) <= CHECKED_TASKS_MAX,
      )
      .map(({ objectId }) => objectId);
    if (ids.length === 0) return [];
    const needed = readiness.sites(view).flatMap((site) => site.needed.map(({ id }) => id));
    return [...new Set(ids).intersection(new Set(needed))];
  }

  /** @param problems the whole list, in its order */
  of(view: View, problems: readonly Problem[]): SiteOutage[] {
    const { readiness, faults } = this.#inputs;
    if (readiness.gaps.size + this.#failing.size === 0) return [];
    const keys = new Set(faults().map(({ key }) => key));
    const current = problems.filter(
      ({ key, code, kind }) => kind !== 'service' || code === 'not-ready' || keys.has(key),
    );
    const causes = new Causes(view, current);
    const own = Map.groupBy(current, ({ objectId }) => objectId);
    const sent = sentKeys(view);
    const downOf = (service: Service, { outageKey }: Site): Down | undefined => {
      const gap = readiness.gaps.get(service.id);
      const sinceMs = gap?.sinceMs ?? this.#failing.get(service.id);
      if (sinceMs === undefined) return undefined;
      const codes = own.get(service.id)?.map(({ code }) => code) ?? [];
      const hasFailed = codes.some((code) => code !== 'not-ready') || causes.lostTo.has(service.id);
      if (gap !== undefined && (hasFailed || (gap.isInherited && sent.has(outageKey))))
        this.#unplanned.add(gap);
      const isUnplanned = gap !== undefined && this.#unplanned.has(gap);
      if (!isUnplanned && codes.length === 0) return undefined;
      const operation = isUnplanned ? '' : (gap?.operation?.name ?? '');
      const nodeId = gap?.last?.nodeId ?? '';
      return { service, sinceMs, operation, nodeId, cause: causes.ofService(service) };
    };
    const hit = readiness.sites(view).flatMap((site) => {
      const down = site.needed.flatMap((service) => downOf(service, site) ?? []);
      return down.length === 0 ? [] : { ...site, down };
    });
    return Array.from(
      Map.groupBy(hit, ({ outageKey }) => outageKey),
      ([key, sites]) => described(view, key, sites, current),
    ).toSorted(
      (a, b) =>
        Number(a.expendable) - Number(b.expendable) ||
        millisOf(a.since) - millisOf(b.since) ||
        byAlphabet(a.name, b.name),
    );
  }
}
