/** Runs a range of seeds under Docker Compose and on Skein, several at a time, in one lab. */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { whyNoLaptop } from '../../support/laptop.ts';
import { missingCommands } from '../../support/run.ts';
import { Undo } from '../../support/undo.ts';
import { COMPOSE_VERSION, hasCompose, NO_COMPOSE } from '../docker-compose.ts';
import { type App, generatedApp } from './app.ts';
import { announcements, differenceLine, differences, excuseOf } from './compare.ts';
import { writeProject } from './files.ts';
import { type Platform, RunLab } from './platforms.ts';
import { type Run, runScenario } from './scenario.ts';

/** The features that a deploy may refuse before any change, with the error that it has to give. */
const REFUSALS: Readonly<Record<string, RegExp>> = {
  'volumes_from without volumes': /^Error: .* \(volumes_from\): the file gives it none/m,
};

export type Options = {
  readonly seeds: readonly number[];
  /** How many projects run at a time. sshd allows 10 sessions on one connection. */
  readonly jobs: number;
  /** A directory in which each project and its two runs stay, under the seed. */
  readonly keep?: string | undefined;
  /** A directory for the runs under Compose, which then happen only once. */
  readonly cache?: string | undefined;
  /** Compares Compose with itself, to find observations that depend on the timing. */
  readonly isSelfTest?: boolean;
};

export type Outcome = {
  readonly seed: number;
  readonly features: readonly string[];
  /** The feature that was refused. The seed then ran without it. */
  readonly refused?: string;
  /** The codes that excused a difference. */
  readonly excused: readonly string[];
  /** Empty if the seed passed. */
  readonly failures: readonly string[];
};

export const whyNoRuns = (): string | undefined =>
  whyNoLaptop() ??
  (hasCompose() ? undefined : NO_COMPOSE) ??
  missingCommands('curl').map((name) => `needs ${name}`)[0];

/** A run under Compose depends on the application, and on the files that write and observe it. */
function cacheKey(app: App): string {
  const hash = createHash('sha256').update(COMPOSE_VERSION).update(JSON.stringify(app));
  for (const name of ['engines', 'files', 'observation', 'probes', 'scenario'])
    hash.update(readFileSync(join(import.meta.dirname, `${name}.ts`)));
  return hash.digest('hex').slice(0, 32);
}

const troubleOf = ({ error, observations, outputs }: Run): string | undefined =>
  error ??
  (observations.some(({ kind, value }) => kind === 'deploy' && value === 'failed')
    ? outputs.at(-1)?.text
    : undefined);

function judge(app: App, compose: Run, skein: Run): Pick<Outcome, 'excused' | 'failures'> {
  const broken = troubleOf(compose);
  if (broken !== undefined) return { excused: [], failures: [`under Compose: ${broken}`] };
  const announced = skein.outputs.flatMap(({ phase, text }) =>
    announcements(text, app.name, phase),
  );
  // After an error, only the phases before it can be compared.
  const observed = new Set(
    skein.observations.filter(({ kind }) => kind === 'runs').map(({ phase }) => phase),
  );
  const found = differences(compose.observations, skein.observations)
    .filter(({ phase }) => skein.error === undefined || observed.has(phase))
    .map((difference) => ({ difference, code: excuseOf(difference, announced, app) }));
  return {
    excused: [...new Set(found.flatMap(({ code }) => code ?? []))],
    failures: found
      .flatMap(({ difference, code }) => (code === undefined ? differenceLine(difference) : []))
      .concat(troubleOf(skein) ?? []),
  };
}

class Comparison {
  readonly #compose: Platform;
  readonly #skein: Platform;
  readonly #options: Options;

  constructor(compose: Platform, skein: Platform, options: Options) {
    this.#compose = compose;
    this.#skein = skein;
    this.#options = options;
  }

  async #underCompose(app: App): Promise<Run> {
    const { cache } = this.#options;
    if (cache === undefined) return runScenario(app, this.#compose);
    const path = join(cache, `${cacheKey(app)}.json`);
    if (existsSync(path)) return JSON.parse(readFileSync(path, 'utf8'));
    const run = await runScenario(app, this.#compose);
    mkdirSync(cache, { recursive: true });
    if (troubleOf(run) === undefined) writeFileSync(path, JSON.stringify(run));
    return run;
  }

  async outcome(seed: number, without?: string): Promise<Outcome> {
    const app = generatedApp(seed, without);
    const skein = await runScenario(app, this.#skein);
    const refused = app.features.find(
      (feature) => skein.isRefused && REFUSALS[feature]?.test(skein.outputs[0]?.text ?? ''),
    );
    if (refused !== undefined) return { ...(await this.outcome(seed, refused)), refused };
    const compose = await this.#underCompose(app);
    if (this.#options.keep !== undefined) {
      const directory = join(this.#options.keep, String(seed));
      rmSync(join(directory, app.name), { recursive: true, force: true });
      writeProject(app, join(directory, app.name));
      for (const [name, value] of Object.entries({ app, compose, skein }))
        writeFileSync(join(directory, `${name}.json`), JSON.stringify(value, undefined, 1));
    }
    return { seed, features: app.features, ...judge(app, compose, skein) };
  }
}

/** @param onOutcome is called as each seed ends */
export async function compareRuns(
  options: Options,
  onOutcome: (outcome: Outcome) => void,
): Promise<void> {
  using undo = new Undo();
  const lab = await RunLab.boot(undo);
  const compose = await lab.compose();
  const skein = options.isSelfTest === true ? compose : await lab.skein();
  const comparison = new Comparison(compose, skein, options);
  const seeds = options.seeds.values();
  async function work(): Promise<void> {
    for (const seed of seeds) onOutcome(await comparison.outcome(seed));
  }
  await Promise.all(Array.from({ length: options.jobs }, work));
}

export function reportOf({ seed, refused, excused, failures }: Outcome): string {
  const verdict = [
    failures.length === 0 ? 'passed' : 'FAILED',
    ...(excused.length === 0 ? [] : [`announced: ${excused.join(', ')}`]),
    ...(refused === undefined ? [] : [`ran without ${refused}, which was refused`]),
  ];
  const details = failures.flatMap((text) => text.trimEnd().split('\n'));
  return [`seed ${seed}: ${verdict.join('; ')}`, ...details].join('\n  ');
}
