/** Checks what a team receives from an alert with the default settings, against what visitors have seen. */
import { isCrash } from '../../../../src/shared/model/monitoring/problems.ts';
import {
  type AlertMessage,
  type Observations,
  type Path,
  type Sample,
  seconds,
  type Span,
  type StepRecord,
  type Violation,
} from '../observations.ts';
import { outagesOf, rebootsAllManagers, samplesOf } from './outages.ts';
import { LOSS, NO_CAUSE, VISITOR_PATHS } from './status.ts';

const UNALERTED_MS = 90_000;
/** The default of `--after`. */
const DELAY_MS = 120_000;
/** Half the delay of an urgent alert. */
const UNNOTICED_MS = 15_000;
/** Skein may not know yet of an outage that is younger, such as that of a silent host. */
const UNKNOWN_MS = 30_000;
/** A problem that returns sooner continues, and its delay does not begin again. */
const GAP_MS = 60_000;

type SiteOutage = Span & { readonly path: Path };

/** The periods in which a path fails through every host. */
function siteOutagesOf(samples: readonly Sample[]): SiteOutage[] {
  return VISITOR_PATHS.flatMap((path) => {
    const own = samples.filter((each) => each.path === path).toSorted((a, b) => a.endMs - b.endMs);
    const outages: SiteOutage[] = [];
    let sinceMs: number | undefined;
    for (const [index, { error, endMs }] of own.entries()) {
      if (error === undefined) continue;
      sinceMs ??= endMs;
      if (own[index + 1]?.error !== undefined) continue;
      outages.push({ path, startMs: sinceMs, endMs });
      sinceMs = undefined;
    }
    return outages;
  });
}

/** The problems that have been sent by then, and not resolved. */
function openAt(messages: readonly AlertMessage[], atMs: number): AlertMessage['firing'] {
  const open = new Map<string, AlertMessage['firing'][number]>();
  for (const { firing, resolved } of messages.filter((each) => each.atMs <= atMs)) {
    for (const { key } of resolved) open.delete(key);
    for (const item of firing) open.set(item.key, item);
  }
  return [...open.values()];
}

function* silentOutages({ samples, steps, alerts }: Observations): Generator<Violation> {
  for (const { path, startMs, endMs } of siteOutagesOf(samples)) {
    const dueMs = startMs + UNALERTED_MS;
    if (endMs <= dueMs || openAt(alerts, dueMs).some(({ code }) => !NO_CAUSE.test(code))) continue;
    const wereAllOff = steps
      .flatMap(({ disturbances }) => disturbances)
      .some(
        (each) =>
          rebootsAllManagers(each) && each.startMs <= dueMs && (each.endMs ?? Infinity) >= startMs,
      );
    const times = alerts
      .map(({ atMs }) => atMs)
      .filter((atMs) => atMs > startMs + UNKNOWN_MS && atMs < startMs + 2 * UNKNOWN_MS);
    if (wereAllOff && times.length === 0) continue;
    yield {
      atMs: dueMs,
      text: `${path} failed at every host for ${seconds(endMs - startMs)} s, and no alert named a cause within ${seconds(UNALERTED_MS)} s`,
    };
  }
}

function* falseRecoveries({ samples, alerts }: Observations): Generator<Violation> {
  for (const { path, startMs, endMs } of siteOutagesOf(samples)) {
    for (const { atMs, resolved } of alerts) {
      const item = resolved.find(({ stack, kind }) => stack === 'shop' && kind !== 'volume');
      if (item !== undefined && atMs > startMs + UNKNOWN_MS && atMs < endMs)
        yield { atMs, text: `${item.code} of ${item.name} was resolved while ${path} failed` };
    }
  }
}

const LOSSY_COMMAND = /skein (?:volume (?:failover|reset|revert)|backup restore)/;

/** What is wrong with the first three lines of a message (ALR99, ALR100). */
function misleading({ text, firing }: AlertMessage): string | undefined {
  if (text === undefined) return undefined;
  const [first = '', outlook = '', advice = ''] = text.split('\n');
  const hasFailedOver = firing.some(({ code }) => code === 'failed-over');
  if (hasFailedOver && !/^The writes from .* are lost/m.test(text))
    return 'does not say what its failover has lost';
  if (hasFailedOver && / new problem/.test(first)) return 'calls a failover a problem';
  if (!firing.some(({ code }) => code === 'outage')) return undefined;
  if (hasFailedOver && /RECOVERING/.test(first)) return undefined;
  if (!/ DOWN .*since .* UTC: ./.test(first)) return 'does not begin with what is down, and why';
  if (!/recover|update is still in progress/.test(outlook))
    return 'does not say whether it recovers';
  return LOSSY_COMMAND.test(outlook + advice) ? 'first advises a loss of data' : undefined;
}

function* misleadingTexts({ alerts }: Observations): Generator<Violation> {
  for (const message of alerts) {
    const fault = misleading(message);
    if (fault !== undefined)
      yield { atMs: message.atMs, text: `an alert ${fault}: ${message.text}` };
  }
}

/** Visitors do not use a host that is down. */
function wasNoticed(step: StepRecord, samples: readonly Sample[]): boolean {
  const own = samplesOf(step, samples).filter(({ path }) => VISITOR_PATHS.includes(path));
  const hit = new Set(step.disturbances.flatMap(({ hosts }) => hosts));
  return [...siteOutagesOf(own), ...outagesOf(own.filter(({ host }) => !hit.has(host)))].some(
    ({ startMs, endMs }) => endMs - startMs > UNNOTICED_MS,
  );
}

function* needlessAlerts({ samples, steps, alerts }: Observations): Generator<Violation> {
  const sent = alerts.flatMap(({ atMs, firing }) => firing.map((item) => ({ ...item, atMs })));
  const faults = steps.flatMap(({ disturbances }) => disturbances);
  for (const step of steps) {
    if ((step.healedMs ?? Infinity) - step.startMs >= DELAY_MS || wasNoticed(step, samples))
      continue;
    const hit = new Set(step.disturbances.flatMap(({ hosts }) => hosts));
    for (const { atMs, code, name, since, reason } of sent) {
      const isOfStep = Date.parse(since) >= step.startMs && Date.parse(since) < step.endMs;
      // A second crash continues the problem that began with the first, as does a second fault of a host.
      const hasRecurred = faults
        .filter(({ startMs }) => startMs >= step.endMs && startMs < atMs)
        .some(
          ({ startMs, hosts }) =>
            isCrash(code) || (startMs < step.endMs + GAP_MS && hosts.some((host) => hit.has(host))),
        );
      const isNeeded = step.rightAlerts?.includes(code) === true || LOSS.test(code) || hasRecurred;
      if (isOfStep && !isNeeded)
        yield {
          atMs,
          text: `nobody noticed ${step.text}, which healed in time, but ${code} of ${name} was sent: ${reason}`,
        };
    }
  }
}

export function* checkAlerts(seen: Observations): Generator<Violation> {
  for (const check of [silentOutages, falseRecoveries, misleadingTexts, needlessAlerts])
    yield* check(seen);
}

/** A line for each message, for the run's report. */
export const alertLinesOf = ({ alerts, steps }: Observations): string[] =>
  alerts
    .filter(({ type }) => type === 'problems')
    .map(({ atMs, firing, resolved }) => {
      const step = steps.findLast(({ startMs }) => startMs <= atMs);
      const changes = [
        ...firing.map(({ code, name }) => `+${code} ${name}`),
        ...resolved.map(({ code, name }) => `-${code} ${name}`),
      ];
      const when = step ? `${seconds(atMs - step.startMs)} s into ${step.text}` : 'in the setup';
      return `alert ${when}: ${changes.join(', ')}`;
    });
