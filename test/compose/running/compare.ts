/** Compares the observations of two runs, and decides which differences the deploy announced. */
import { DIFFERENCES } from '../../../src/shared/client/deploy/compose/compose-differences.ts';
import { type App, isServer, mountsOf, type Service } from './app.ts';
import { TARGETS } from './files.ts';
import {
  ENTRIES,
  type Observation,
  OTHER_ADDRESS,
  OWN_FILES,
  type Phase,
  PHASES,
} from './observation.ts';

export type Difference = Omit<Observation, 'value'> & {
  readonly compose: string;
  readonly skein: string;
};

export type Announcement = {
  readonly phase: Phase;
  readonly code: string;
  /** Undefined for a note about the whole stack. */
  readonly services: readonly string[] | undefined;
};

const NOTHING = 'nothing';

const isNotAfter = (a: Phase, b: Phase): boolean => PHASES.indexOf(a) <= PHASES.indexOf(b);

function titleOf({ phase, service, kind, subject, source }: Omit<Observation, 'value'>): string {
  const from = source === undefined ? '' : `(of ${source.service}, ${source.phase})`;
  return [`after the ${phase}, ${service}:`, kind, subject, from].filter(Boolean).join(' ');
}

export const differenceLine = (difference: Difference): string =>
  `${titleOf(difference)}: Compose "${difference.compose}", Skein "${difference.skein}"`;

/** Of all replicas, in no particular order. */
function valueOf(observations: readonly Observation[] = []): string {
  const counted = [...Map.groupBy(observations, ({ value }) => value)].map(([value, { length }]) =>
    length === 1 ? value : `${value} (${length} times)`,
  );
  return counted.toSorted().join(', ') || NOTHING;
}

const isCount = ({ kind }: Difference): boolean => kind === 'runs' || kind === 'running';

/** Whether it only follows from another difference, which is judged itself. */
function isConsequence(difference: Difference, all: readonly Difference[]): boolean {
  const { phase, service, kind, subject, source } = difference;
  return all.some((cause) => {
    if (cause === difference || !isNotAfter(cause.phase, phase)) return false;
    if (cause.kind === 'deploy') return true;
    if (cause.kind === 'running') {
      const isSameEvent = cause.phase === phase && kind === 'runs';
      if (cause.service === service && !isSameEvent) return true;
      return cause.service === source?.service && isNotAfter(cause.phase, source.phase);
    }
    const isShortLived = kind === 'data' && (subject === OWN_FILES || subject === TARGETS.tmpfs);
    const isOlder = source !== undefined && !isNotAfter(cause.phase, source.phase);
    return cause.kind === 'runs' && cause.service === service && isShortLived && isOlder;
  });
}

export function differences(
  compose: readonly Observation[],
  skein: readonly Observation[],
): readonly Difference[] {
  const [expected, actual] = [Map.groupBy(compose, titleOf), Map.groupBy(skein, titleOf)];
  const subjects = new Map([...compose, ...skein].map((each) => [titleOf(each), each]));
  const all = [...subjects]
    .map(([title, observation]) => ({
      ...observation,
      compose: valueOf(expected.get(title)),
      skein: valueOf(actual.get(title)),
    }))
    .filter((each) => each.compose !== each.skein);
  return all.filter((each) => !isConsequence(each, all));
}

/** The notes in a deploy's output whose text is in the table of differences. */
export function announcements(
  output: string,
  stack: string,
  phase: Phase,
): readonly Announcement[] {
  return [...output.matchAll(/^Note: unlike Compose(?: \((.*?)\))?: (.*)$/gm)].flatMap(
    ([, names, texts = '']) => {
      const services = names?.split(', ').map((name) => name.replace(`${stack}_`, ''));
      return Object.entries(DIFFERENCES)
        .filter(([, { text }]) => texts.includes(text))
        .map(([code]) => ({ phase, code, services }));
    },
  );
}

/** Whether the edit before the second deploy concerns the service. */
function isEdited(app: App, service: Service): boolean {
  const { edit } = app;
  return edit.kind === 'variable'
    ? edit.service === service.name
    : mountsOf(app, service).some(({ kind }) => kind === edit.kind);
}

const hasLostOwnFiles = (each: Difference, { crash }: App): boolean =>
  each.service === crash.service &&
  each.kind === 'data' &&
  each.subject === OWN_FILES &&
  each.source?.phase === 'first deploy';

type Excuse = (difference: Difference, app: App, service: Service) => boolean;

/** What each code of `DIFFERENCES` excuses for the services that its note names. Other codes excuse nothing. */
export const EXCUSES: Readonly<Record<string, Excuse>> = {
  'restarts-on-failure': (each, { crash }, { name, restart }) =>
    each.phase === 'crash' &&
    name === crash.service &&
    restart === undefined &&
    crash.exitCode !== 0 &&
    isCount(each) &&
    each.compose === '0',
  'not-run-again': (each, app, service) =>
    each.phase === 'second deploy' &&
    (!isServer(service) || service.name === app.crash.service) &&
    !isEdited(app, service) &&
    isCount(each) &&
    each.skein === '0',
  'new-container': (each, app) => each.phase !== 'first deploy' && hasLostOwnFiles(each, app),
  'ended-container': (each, app) => each.phase === 'second deploy' && hasLostOwnFiles(each, app),
  'client-address': (each) =>
    each.kind === 'address' && each.subject === ENTRIES.remote && each.skein === OTHER_ADDRESS,
  'files-copied': (each, app, service) =>
    each.phase === 'second deploy' &&
    app.edit.kind !== 'variable' &&
    isEdited(app, service) &&
    each.kind === 'runs' &&
    each.compose === '0' &&
    each.skein === String(service.replicas),
};

/** The code that announced the difference in time, if any did. */
export function excuseOf(
  difference: Difference,
  announced: readonly Announcement[],
  app: App,
): string | undefined {
  const service = app.services.find(({ name }) => name === difference.service);
  if (service === undefined) return undefined;
  return announced.find(
    ({ phase, code, services }) =>
      (services?.includes(service.name) ?? true) &&
      isNotAfter(phase, difference.phase) &&
      EXCUSES[code]?.(difference, app, service),
  )?.code;
}
