/** Keeps track of what the listed problems mean for visitors: which sites are down, and which failed deploys are harmless. */
import type { Problem } from '../../../shared/wire/gen/problems.ts';
import type { JobTerm } from '../../cluster/store/controller.ts';
import type { View } from '../../cluster/store/view.ts';
import type { AlertsContext } from './context.ts';
import { isOutage, type Outage } from './core/outage.ts';
import type { Input } from './core/planner.ts';
import { outagesOf, suspectsOf, wantedAddresses } from './outages.ts';
import { reportedProblems } from './reported.ts';
import { allAlerts, stateOf } from '../alert-records/stored.ts';

/** Tasks start and releases end without a change of the list. */
const POLL_MS = 2000;

/** A new leader continues these. */
const sentOutages = (view: View): string[] =>
  allAlerts(view)
    .map(({ id }) => stateOf(view, id))
    .flatMap(({ open, pending }) => [...open, ...(pending?.firing ?? [])])
    .filter(isOutage)
    .map(({ key }) => key);

export class Impact {
  readonly #term: JobTerm;
  readonly #feed: AlertsContext['problems'];
  #problems: readonly Problem[] | undefined;
  #outages: readonly Outage[] = [];
  #reported: ReadonlySet<string> = new Set();
  #addresses: Input['addresses'];
  #againMs = 0;
  #isOutdated = false;
  #isReading = false;

  constructor(term: JobTerm, feed: AlertsContext['problems']) {
    this.#term = term;
    this.#feed = feed;
  }

  /** To be called regularly. The outages are those of an earlier call, because a slow check must delay no alert. */
  of(problems: readonly Problem[]): Pick<Input, 'outages' | 'reported' | 'addresses'> {
    const { store, env } = this.#term;
    if (problems !== this.#problems || env.nowMs() >= this.#againMs) {
      this.#problems = problems;
      this.#againMs = env.nowMs() + POLL_MS;
      this.#reported = store.view((view) => reportedProblems(view, problems));
      const isOpen = store.view(sentOutages).length > 0;
      this.#addresses = isOpen ? store.view(wantedAddresses) : undefined;
      this.#isOutdated = true;
    }
    if (this.#isOutdated && !this.#isReading) void this.#readOutages(problems);
    return { outages: this.#outages, reported: this.#reported, addresses: this.#addresses };
  }

  async #readOutages(problems: readonly Problem[]): Promise<void> {
    const { store, log, signal } = this.#term;
    [this.#isOutdated, this.#isReading] = [false, true];
    try {
      const known = new Map(this.#outages.map((outage) => [outage.key, outage]));
      const begun = new Set([...known.keys(), ...store.view(sentOutages)]);
      const serviceIds = store.view((view) => suspectsOf(view, { problems, begun }));
      if (serviceIds.length === 0) {
        this.#outages = [];
        return;
      }
      const { conditions, stale } = await this.#feed.conditions({ serviceIds });
      if (stale) return;
      const evidence = { problems: this.#problems ?? problems, begun };
      this.#outages = store
        .view((view) => outagesOf(view, evidence, conditions))
        // While the tasks start, the problem that stopped them is no longer listed.
        .map((outage) => {
          const { causedBy, reason } = (outage.causedBy === '' && known.get(outage.key)) || outage;
          return { ...outage, causedBy, reason };
        });
    } catch (error) {
      if (!signal.aborted) log.warn({ error }, 'cannot check which sites are down; retrying');
    } finally {
      this.#isReading = false;
    }
  }
}
