/** Runs the control API's checks on the services that a plan stores, against the cluster as it will be. */
import {
  circleProblem,
  fixedFieldProblems,
  ingressProblems,
  portProblems,
} from '../../../model/checks/conflict-checks.ts';
import { serviceProblems } from '../../../model/checks/service-checks.ts';
import { circlesAmong, needsOf, withNeeds } from '../../../model/depends-on.ts';
import { featureRefusal, serviceNeeds } from '../../../model/features.ts';
import { isIngressNetwork } from '../../../model/networks/networks.ts';
import { SCHEDULE_LABEL } from '../../../model/services/schedule.ts';
import { scheduleProblem } from '../../../spec/cron.ts';
import type { Network } from '../../../wire/gen/objects.ts';
import { commandMissing, hasCommand, onlyProcesses } from '../../runnable.ts';
import { type Draft, nameOf, type Subject } from '../draft.ts';
import { isChanging, takesPorts, type Transition } from '../order.ts';
import { holdersOf } from './ports.ts';
import {
  changesRouting,
  routeConflict,
  routeConflictProblems,
  usesProxyPorts,
} from '../../../model/checks/route-checks.ts';

const subjectOf = ({ after }: Transition): Subject => ({ kind: 'service', name: nameOf(after) });

export function checkServices(
  draft: Draft,
  transitions: readonly Transition[],
  networks: readonly Network[],
): void {
  const networksById = new Map(networks.map((network) => [network.id, network]));
  const hasIngress = networks.some(({ spec }) => isIngressNetwork(spec));
  const known = { get: (id: string) => networksById.get(id), hasIngress: () => hasIngress };
  const staying = transitions.filter(({ role }) => role !== 'removed').map(({ after }) => after);
  const holders = holdersOf(staying, (service) => service);
  const routed = staying.filter(({ spec }) => usesProxyPorts(spec));
  const needsCommands = onlyProcesses(draft.current.nodes);
  for (const transition of transitions.filter(isChanging)) {
    const { id, spec } = transition.after;
    const subject = subjectOf(transition);
    checkSpec(draft, transition);
    draft.refuseAll('conflict', subject, ingressProblems(spec, known));
    const oversized = draft.current.oversized?.find((each) => each.id === id);
    if (oversized !== undefined) draft.refuse('conflict', subject, oversized.text);
    if (takesPorts(transition)) {
      for (const { text } of portProblems(spec, id, holders)) {
        // A service that does not exist yet has no ID to show.
        draft.refuse('port-taken', subject, text.replace(/ \(new-\d+\)/, ''));
      }
    }
    if (usesProxyPorts(spec) && changesRouting(spec, transition.before?.spec)) {
      const others = routed.filter((other) => other.id !== id).map((other) => other.spec);
      const hint = renameHint(draft, transition, transitions);
      for (const { text } of routeConflictProblems(spec, others))
        draft.refuse('conflict', subject, text + hint);
    }
    if (needsCommands && !hasCommand(spec)) {
      draft.refusals.push({ code: 'unsupported', ...subject, text: commandMissing(spec).message });
    }
  }
  checkCircles(draft, transitions);
}

/** For a route that a service still has which the files no longer define. */
function renameHint(draft: Draft, { after }: Transition, all: readonly Transition[]): string {
  const left = all.find(
    ({ role, after: other }) =>
      role === 'other' &&
      draft.owns(other) &&
      !draft.keeps.has(nameOf(other)) &&
      routeConflict(after.spec, other.spec) !== undefined,
  );
  return left ? `. If you renamed ${nameOf(left.after)}, deploy with --prune instead` : '';
}

function checkSpec(draft: Draft, transition: Transition): void {
  const { before } = transition;
  const { spec } = transition.after;
  const subject = subjectOf(transition);
  draft.refuseAll('invalid', subject, serviceProblems(spec, before));
  const schedule = scheduleProblem(spec);
  if (schedule !== undefined)
    draft.refuse('invalid', subject, `label ${SCHEDULE_LABEL}: ${schedule}`);
  for (const { text } of before === undefined ? [] : fixedFieldProblems(before.spec, spec)) {
    const remedy = `remove it first with "skein service rm ${subject.name}", or give it another name`;
    draft.refuse('immutable', subject, `${text}; ${remedy}`);
  }
  const unsupported = featureRefusal(serviceNeeds(spec, before?.spec), draft.current.managers);
  if (unsupported !== undefined) draft.refuse('unsupported', subject, unsupported);
}

/** Refuses each circle once. Removed services count, because they are removed last. */
function checkCircles(draft: Draft, transitions: readonly Transition[]): void {
  const byName = new Map(transitions.map((each) => [nameOf(each.after).toLowerCase(), each]));
  const circles = circlesAmong(
    Array.from(byName, ([name, { after }]) => {
      const needs = needsOf(after.spec.annotations.labels);
      const lower = needs.map((need) => ({ ...need, name: need.name.toLowerCase() }));
      return { name, labels: withNeeds({}, lower) };
    }),
  );
  for (const lowerCase of circles) {
    const members = lowerCase.flatMap((name) => byName.get(name) ?? []);
    const [member] = members;
    const circle = members.map(({ after }) => nameOf(after));
    if (member !== undefined)
      draft.refuse('conflict', subjectOf(member), circleProblem(circle).text);
  }
}
