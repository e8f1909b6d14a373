/** What is known about one service: the slots that have a problem or may get one, and the problems in words. */
import { hasDefaultRestart } from '../../../../shared/model/services/default-restart.ts';
import { isUndone } from '../../../../shared/model/services/job-runs.ts';
import { hasHealthCheck } from '../../../../shared/model/readiness.ts';
import { isServer } from '../../../../shared/model/services/servers.ts';
import { scheduleOf } from '../../../../shared/model/services/schedule.ts';
import { hasEnded, isWanted } from '../../../../shared/model/states.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { SlotKey } from '../../../orchestration/leader/services/core/ledger.ts';
import { failureOf } from '../../../orchestration/leader/services/core/progress.ts';
import { type Rules, rulesOf } from '../../../orchestration/leader/services/core/rules.ts';
import { gateOf } from '../../../orchestration/leader/services/core/survey.ts';
import { isMigration } from '../../../workloads/releases/jobs.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import type { Found } from '../source.ts';
import {
  describeEmptyGlobal,
  describeFindings,
  describeOverrun,
  describeUpdate,
  rolledBackUntilMs,
} from './describe.ts';
import { type Finding, judgeSlot, type SlotState, type Verdict } from './slot.ts';

/** The same for all slots of a service. */
type Traits = Pick<SlotState, 'isServer' | 'hasDefaultRestart' | 'hasHealthCheck'>;

export const traitsOf = ({ spec }: Service): Traits => ({
  isServer: isServer(spec),
  hasDefaultRestart: hasDefaultRestart(spec),
  hasHealthCheck: hasHealthCheck(spec),
});

export class ServiceRecord {
  found: readonly Found[] = [];
  /** When something has to be judged again although the store has not changed. */
  againMs = Infinity;
  /** Healthy slots have no entry, unless they have failed recently. */
  readonly slots = new Map<SlotKey, Verdict>();
  #service: Service;
  #rules: Rules;
  #traits: Traits;

  constructor(service: Service) {
    this.#service = service;
    this.#rules = rulesOf(service);
    this.#traits = traitsOf(service);
  }

  get isIdle(): boolean {
    return this.slots.size === 0 && this.found.length === 0;
  }

  use(service: Service): void {
    if (service === this.#service) return;
    [this.#service, this.#rules, this.#traits] = [service, rulesOf(service), traitsOf(service)];
  }

  judge(slot: SlotKey, view: View, nowMs: number): void {
    const before = this.slots.get(slot);
    const verdict = judgeSlot({
      isServer: this.#traits.isServer,
      hasDefaultRestart: this.#traits.hasDefaultRestart,
      hasHealthCheck: this.#traits.hasHealthCheck,
      rows: this.#rowsOf(slot, view),
      rules: this.#rules,
      nodeOf: ({ nodeId }) => view.nodes.get(nodeId),
      previous: before?.finding ?? before?.recovered,
      nowMs,
    });
    if (verdict.finding === undefined && verdict.againMs === undefined) this.slots.delete(slot);
    else this.slots.set(slot, verdict);
  }

  /** Call after the slots have been judged. */
  describe(view: View, nowMs: number): void {
    const service = this.#service;
    const subject = { service, rules: this.#rules, view, isMigration: isMigration(view, service) };
    const untilMs = rolledBackUntilMs(this.#service);
    const findings: Finding[] = [];
    this.againMs = untilMs > nowMs ? untilMs : Infinity;
    for (const { finding, againMs = Infinity } of this.slots.values()) {
      if (finding !== undefined) findings.push(finding);
      this.againMs = Math.min(this.againMs, againMs);
    }
    if (isUndone(service.spec)) {
      this.found = [];
      return;
    }
    const ofSlots = describeFindings(subject, findings);
    this.found = [
      ...ofSlots,
      ofSlots.length === 0 ? (describeEmptyGlobal(subject) ?? describeOverrun(subject)) : undefined,
      describeUpdate(subject, nowMs),
      ofSlots.some(({ code }) => code === 'job-failed') ? undefined : this.#lastRunFailure(view),
    ].filter((each) => each !== undefined);
  }

  #rowsOf(slot: SlotKey, view: View): readonly TaskRow[] {
    const { id } = this.#service;
    if (typeof slot === 'number') return view.tasks.bySlot(id, slot);
    const [node, rules] = [view.nodes.get(slot), this.#rules];
    const gate = gateOf(node, rules);
    if (gate === 'gone' || (gate === 'closed' && !rules.isJob)) return [];
    const rows = view.tasks.byNode(slot).filter(({ serviceId }) => serviceId === id);
    // A job's final failure outlasts a drain or the loss of the node.
    return gate === 'closed' && failureOf(rows, rules, () => node) === undefined ? [] : rows;
  }

  /** A scheduled job that has failed is not known to work again until its next run has ended. */
  #lastRunFailure(view: View): Found | undefined {
    const failure = this.found.find(({ code }) => code === 'job-failed');
    if (failure === undefined || scheduleOf(this.#service.spec) === undefined) return undefined;
    const run = view.tasks
      .byService(this.#service.id)
      .filter((row) => this.#rules.isFresh(row, undefined));
    const isOpen =
      run.length === 0 || this.slots.size > 0 || run.some((row) => isWanted(row) && !hasEnded(row));
    return isOpen ? failure : undefined;
  }
}
