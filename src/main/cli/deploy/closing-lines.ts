/** The last three lines of a failed deploy or rollback: what serves now, which release is live, and what to do (RLS180). */
import { stoppedBeforeSwitch } from '../../../shared/client/releases.ts';
import { type Diagnosis, skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { isCrash } from '../../../shared/model/monitoring/problems.ts';
import { RpcError } from '../../../shared/rpc/errors.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import { namesText } from '../present/plan.ts';
import type { Aftermath, ServiceNow, WayOut } from './aftermath.ts';

const NAMED_MAX = 3;

/** What the deploy itself has seen. */
export type Observed = {
  /** Of the services that have failed. */
  readonly diagnoses: readonly Diagnosis[];
  /** The command that shows the first failure's cause, or removes it. */
  readonly hint?: { readonly service: string; readonly command: string } | undefined;
  /** The release was not undone, because it may have changed the data. */
  readonly stays: boolean;
};

const ROUTE_CODES: ReadonlySet<Diagnosis['code']> = new Set([
  'requests-failing',
  'route-errors',
  'route-unreachable',
] as const);

const subject = (names: readonly string[], one: string, several: string): string =>
  `${namesText(names, NAMED_MAX)} ${names.length === 1 ? one : several}`;

const isDown = ({ exists, condition }: ServiceNow): boolean =>
  !exists || (condition?.ready === 0 && condition.wanted > 0 && condition.state !== 'idle');

/**
 * What is wrong with a service that has ready tasks.
 *
 * @param hadErrors the deploy has seen errors of this version, which one more request may miss
 */
function faultOf(service: ServiceNow, hadErrors: boolean): string | undefined {
  const { name, routes, condition, checks } = service;
  const failed = checks instanceof RpcError ? undefined : checks.find((c) => c.status >= 500);
  if (failed !== undefined) return `${failed.route} FAILS with status ${failed.status}`;
  if (hadErrors) return `requests to ${namesText(routes, NAMED_MAX) || name} FAIL`;
  if (condition === undefined) return undefined;
  const { endpoints, causes, ready, wanted } = condition;
  const closed = endpoints.find(({ state }) => state === 'fails');
  if (closed !== undefined) return `${closed.kind} ${closed.name} of ${name} FAILS`;
  if (checks instanceof RpcError) return `cannot check ${namesText(routes, NAMED_MAX)}`;
  if (ready > 0 && ready < wanted) return `${name} has ${ready} of ${wanted} tasks ready`;
  return causes.some(({ code }) => isCrash(code)) ? `tasks of ${name} keep failing` : undefined;
}

function servingText(all: readonly ServiceNow[], erring: ReadonlySet<string>): string {
  const services = all.filter(({ isJob }) => !isJob);
  const [down, up] = [services.filter(isDown), services.filter((each) => !isDown(each))];
  const faults = new Map(up.map((each) => [each, faultOf(each, erring.has(each.name))]));
  const texts = [...faults.values()].filter((text) => text !== undefined);
  if (texts.length > NAMED_MAX) texts.splice(NAMED_MAX, Infinity, 'see "skein problems" for more');
  if (down.length > 0) {
    const [names, routes] = [down.map(({ name }) => name), down.flatMap((each) => each.routes)];
    texts.unshift(
      routes.length === 0
        ? `${subject(names, 'is', 'are')} DOWN`
        : `${subject(routes, 'is', 'are')} DOWN, because ${subject(names, 'has', 'have')} no ready task`,
    );
  }
  if (texts.length === 0) {
    const isKnown = services.every(({ condition }) => condition !== undefined);
    texts.push(isKnown ? 'nothing is down' : 'the manager does not report what serves');
  }
  const answering = up
    .filter((each) => faults.get(each) === undefined)
    .flatMap(({ checks }) => (checks instanceof RpcError ? [] : checks.map(({ route }) => route)));
  if (answering.length > 0) texts.push(subject(answering, 'answers', 'answer'));
  return texts.join('; ');
}

function releaseText(own: Release | undefined, { releases }: Aftermath): string {
  if (own === undefined) return 'No release was recorded';
  const name = `Release ${own.number}`;
  if (own.outcome === 'succeeded') return `${name} is still the newest release`;
  if (own.outcome === 'unverified') return `${name} is not finished, and continues in the cluster`;
  const earlier = releases.filter(({ number }) => number < own.number);
  const live = earlier.find(({ current, undone }) => current && !undone);
  if (own.undone) {
    const except = own.upgrades.length === 0 ? '' : `, except for ${namesText(own.upgrades)}`;
    const back = live === undefined ? 'the earlier version' : `release ${live.number}`;
    return `${name} has failed and was undone${except}: ${back} is live again`;
  }
  if (!earlier.some(({ outcome }) => outcome === 'succeeded'))
    return `${name} has failed, and there is no successful release to go back to`;
  if (own.blameless) return `${name} is live, but has not repaired what was failing before it`;
  if (own.current) return `${name} has failed, and is still live`;
  if (live === undefined) return `${name} has failed, and some of its changes are live`;
  const when = stoppedBeforeSwitch(own) ? ' before it replaced the application' : '';
  return `${name} has failed${when}: release ${live.number} is live`;
}

function wayOutText(stack: string, way: WayOut, mayHaveChangedData: boolean): string {
  const words = [stack, String(way.number)];
  if (way.refusal !== undefined)
    return `deploy a fix. A rollback to release ${way.number} is refused: ${way.refusal}`;
  if (way.isDangerous === true)
    return `deploy a fix. Going back is dangerous, and this says why: ${skeinCommand('stack', 'rollback', '--dry-run', ...words)}`;
  const who = way.needsAdmin === true ? 'have an admin go back' : 'go back';
  const back = `${who} with "${skeinCommand('stack', 'rollback', ...words)}"`;
  return mayHaveChangedData
    ? `deploy a fix; only if the old code works on the current data, ${back}`
    : `${back}, or deploy a fix`;
}

/** Whether this is a rollback away from that release, in which a route was failing. */
const hasFled = ({ restores, number, answered }: Release, way: WayOut): boolean =>
  restores > 0 &&
  number === way.number + 1 &&
  answered.some(({ earlier, closed }) => earlier && !closed);

function nextText(own: Release | undefined, aftermath: Aftermath, seen: Observed): string {
  const { stack, services, wayOut } = aftermath;
  const hasRunJobs = own !== undefined && own.jobs.length > 0;
  const isOpen = wayOut !== undefined && !(own !== undefined && hasFled(own, wayOut));
  const back = isOpen ? wayOutText(stack, wayOut, seen.stays || hasRunJobs) : undefined;
  if (own?.outcome === 'unverified') {
    const wait = `wait for its result in "${skeinCommand('stack', 'history', stack)}"`;
    return back === undefined ? wait : `${wait}. To give it up, ${back}`;
  }
  if (back !== undefined) return back;
  const { hint } = seen;
  // The undo removes a new service.
  const failed = services.find(({ name, exists }) => exists && name === hint?.service);
  if (hint === undefined || failed === undefined) return 'fix the error above, and deploy again';
  return failed.isJob && (failed.condition?.ready ?? 0) > 0
    ? `let ${hint.service} finish, and deploy again. To follow it: ${skeinCommand('logs', '--follow', hint.service)}`
    : `fix ${hint.service}, and deploy again. Start with: ${hint.command}`;
}

export function closingLines(aftermath: Aftermath, seen: Observed): string[] {
  const own = aftermath.releases.find(({ automatic }) => !automatic);
  const found = own?.current === true && !own.undone ? seen.diagnoses : [];
  const erring = found.flatMap(({ code, object }) => (ROUTE_CODES.has(code) ? object.name : []));
  return [
    `Now: ${servingText(aftermath.services, new Set(erring))}`,
    releaseText(own, aftermath),
    `Next: ${nextText(own, aftermath, seen)}`,
  ];
}
