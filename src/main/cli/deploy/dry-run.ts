/**
 * What `stack diff` and `--dry-run` show beyond the specs: the services that a deploy may rebuild, and everything
 * that was not compared (IMG48, IMG49). A rebuilt service is planned as a restart, because its next image has no digest yet.
 */
import { originOf } from '../../../shared/client/build-origin.ts';
import { type Warning, warningText } from '../../../shared/client/consequences/check.ts';
import { uncomparedIn } from '../../../shared/client/deploy/plan/hidden-values.ts';
import type { Change, DesiredStack, Plan } from '../../../shared/client/deploy/steps.ts';
import { printedLines } from '../../../shared/kit/message-lines.ts';
import type { Build } from '../../../shared/stack/build.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import type { BuildFlags } from '../images/flags.ts';
import { namesText, planOf } from '../present/plan.ts';
import type { Terminal } from '../terminal/terminal.ts';

const FILES_SHOWN = 2;

export class DryRun {
  readonly #usesLocalImages: boolean;
  readonly #builds: { readonly build: Build; readonly stored: ServiceSpec }[] = [];
  /** The detail of each rebuilt service, by its name. */
  readonly #rebuilds = new Map<string, string>();
  /** By what was not compared, the names of which that is true. */
  readonly #uncompared = new Map<string, Set<string>>();

  constructor(flags: BuildFlags = {}) {
    this.#usesLocalImages = flags['no-build'] === true;
  }

  readonly addBuild = (build: Build, stored: ServiceSpec): void => {
    this.#builds.push({ build, stored });
  };

  readonly addTag = (tag: string): void => this.#skip('the image of tag', tag);

  addWarnings(warnings: readonly Warning[]): void {
    for (const what of warnings.flatMap((each) => uncomparedIn(warningText(each)) ?? []))
      this.#skip(what.replace(' these ', ' '));
  }

  async withRebuilds(desired: DesiredStack): Promise<DesiredStack> {
    const reloaded = [...(desired.reloaded ?? [])];
    for (const { build, stored } of this.#builds) {
      const cause = await this.#whyRebuilt(build, stored);
      if (cause === undefined) continue;
      this.#rebuilds.set(build.service, `image: may change, because ${cause}`);
      reloaded.push({ name: build.service, forceUpdate: stored.task.forceUpdate });
    }
    return { ...desired, reloaded };
  }

  /** Without a cause, notes what was not compared. */
  async #whyRebuilt(build: Build, stored: ServiceSpec): Promise<string | undefined> {
    if (this.#usesLocalImages) {
      this.#skip('the local image of', build.key);
      return undefined;
    }
    const { changedSources } = await import('../images/changed-sources.ts');
    const { commit = '', dirty = false } = originOf(stored) ?? {};
    const found = await changedSources(build, commit);
    const short = commit.slice(0, 7);
    if (found === 'unknown-commit') return `this clone lacks its commit ${short}`;
    const { changed, isComplete } = found;
    if (changed.length > 0) {
      const cause = `${namesText(changed, FILES_SHOWN)} ${changed.length === 1 ? 'has' : 'have'} changed since commit ${short}`;
      return dirty
        ? `${cause}; the running image has uncommitted edits, which may be the same`
        : cause;
    }
    const rest = 'the base images, build variables and Git-ignored files of';
    this.#skip(isComplete && !dirty ? rest : 'the sources of', build.key);
    return undefined;
  }

  print(plan: Plan, terminal: Terminal, isJson = false): void {
    const changes = plan.changes.map((change) => this.#described(change, plan));
    const uncompared = Array.from(this.#uncompared, ([what, names]) =>
      `${what} ${namesText([...names])}`.trim(),
    );
    if (!isJson) return terminal.out(planOf(changes, uncompared, plan.dangers));
    for (const change of changes)
      if (change.action !== 'unchanged') terminal.out(`${JSON.stringify(change)}\n`);
    terminal.err(printedLines(uncompared.map((text) => `Note: not compared: ${text}`)));
  }

  #described(change: Change, { jobs = [] }: Plan): Change {
    const rebuild = change.kind === 'service' ? this.#rebuilds.get(change.name) : undefined;
    if (rebuild === undefined) return change;
    const others = (change.details ?? []).filter((detail) => !detail.startsWith('image: '));
    const run = jobs.includes(change.name) ? ['run if the image changes'] : [];
    return { ...change, details: [rebuild, ...run, ...others] };
  }

  #skip(what: string, ...names: string[]): void {
    const known = this.#uncompared.getOrInsert(what, new Set());
    for (const name of names) known.add(name);
  }
}
