/** Keeps track of what the listed problems mean for alerts: which sites are down, and which problems need no message. */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { sentenceText } from '../../../shared/model/monitoring/sentence.ts';
import { Problem, type ProblemList, type SiteOutage } from '../../../shared/wire/gen/problems.ts';
import type { JobTerm } from '../../cluster/store/controller.ts';
import type { View } from '../../cluster/store/view.ts';
import { sentKeys } from '../alert-records/stored.ts';
import { addressesOf, sitesOf } from '../problems/outages/sites.ts';
import { OUTAGE, type Outage, reasonOf } from './core/outage.ts';
import type { Input } from './core/planner.ts';
import { utcText } from './core/text.ts';
import { failoversOf } from './failovers.ts';
import { reportedProblems } from './reported.ts';

/** Releases end without a change of the list. */
const POLL_MS = 2000;

type Facts = Pick<Input, 'outages' | 'failovers' | 'reported' | 'addresses'>;

function outageOf(site: SiteOutage, cause: Problem | undefined): Outage {
  const { key, name, stack, since } = site;
  return {
    ...Problem.create({ key, name, stack, since, causedBy: cause?.key ?? site.causedBy }),
    code: OUTAGE,
    kind: stack === '' ? 'service' : 'stack',
    reason: reasonOf(site, cause),
    command: skeinCommand('problems'),
    addresses: [...new Set(site.addresses.map((address) => address.name))],
    next: site.next.map(({ parts }) => sentenceText(parts, utcText)).join('; '),
    site,
  };
}

function wantedAddresses(view: View): string[] | undefined {
  const isOpen = [...sentKeys(view)].some((key) => key.startsWith(`${OUTAGE}/`));
  return isOpen ? sitesOf(view).flatMap(({ service }) => addressesOf(service)) : undefined;
}

export class Impact {
  readonly #term: JobTerm;
  #list: ProblemList | undefined;
  #facts: Facts = { outages: [], reported: new Set() };
  /** By the key of the outage. */
  #causes = new Map<string, Problem | undefined>();
  #againMs = 0;

  constructor(term: JobTerm) {
    this.#term = term;
  }

  /** To be called regularly. */
  of(list: ProblemList): Facts {
    const { store, env } = this.#term;
    if (list === this.#list && env.nowMs() < this.#againMs) return this.#facts;
    [this.#list, this.#againMs] = [list, env.nowMs() + POLL_MS];
    // The outage represents these.
    const unready = list.problems.filter(({ code }) => code === 'not-ready').map(({ key }) => key);
    return (this.#facts = store.view((view) => ({
      outages: this.#outagesOf(list),
      failovers: failoversOf(view, list.problems),
      reported: reportedProblems(view, list.problems).union(new Set(unready)),
      addresses: wantedAddresses(view),
    })));
  }

  #outagesOf({ outages, problems }: ProblemList): Outage[] {
    const known = this.#causes;
    this.#causes = new Map();
    const byKey = new Map(problems.map((problem) => [problem.key, problem]));
    return outages.map((site) => {
      const listed = byKey.get(site.causedBy);
      // While the tasks start, the problem that stopped them is no longer listed.
      const isStarting = listed === undefined || listed.code === 'not-ready';
      const earlier = isStarting ? known.get(site.key) : undefined;
      const cause = earlier === undefined || earlier.code === 'not-ready' ? listed : earlier;
      this.#causes.set(site.key, cause);
      return outageOf(site, cause);
    });
  }
}
