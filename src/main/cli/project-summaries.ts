/** The names and context of a project's stacks, for commands that deploy nothing. It loads the parser on first use. */
import type { ProjectSummary } from '../../shared/stack/compose/compose-file.ts';
import { CommandError } from './command-error.ts';
import {
  composeFileAbove,
  defaultListsFor,
  findComposeFiles,
  mayListStacks,
  plainFiles,
  type ProjectFlags,
  type StackList,
} from './project.ts';
import type { Terminal } from './terminal/terminal.ts';

export const isExplicit = (flags: ProjectFlags): boolean =>
  (flags['compose-file'] ?? flags['env-file']) !== undefined;

/**
 * Invalid files are only a warning for a command that can do without them. With `x-skein.stacks` it cannot unless the
 * user has chosen the cluster, because the current context may be that of another stack.
 */
export class Summaries {
  readonly flags: ProjectFlags;
  readonly #terminal: Terminal;
  readonly #isNeeded: boolean;
  readonly #read = new Map<string | undefined, ProjectSummary | undefined>();
  #list: StackList | undefined;
  #mayHaveList = false;
  #isInvalid = false;

  private constructor(flags: ProjectFlags, terminal: Terminal, isNeeded: boolean) {
    this.flags = flags;
    this.#terminal = terminal;
    this.#isNeeded = isNeeded;
  }

  static async open(flags: ProjectFlags, terminal: Terminal, isNeeded = false): Promise<Summaries> {
    const summaries = new Summaries(flags, terminal, isNeeded);
    // A list also holds in the project's subdirectories, where a listed name would otherwise reach another cluster.
    const above = findComposeFiles(flags) === undefined ? composeFileAbove() : undefined;
    const listing = above === undefined ? flags : { ...flags, 'compose-file': [above] };
    if (!mayListStacks(listing)) return summaries;
    summaries.#mayHaveList = true;
    const { readStackList } = await import('./project-sources.ts');
    summaries.#list = await summaries.#unlessInvalid(() => readStackList(listing, terminal));
    return summaries;
  }

  /** Undefined without `x-skein.stacks`. */
  get list(): StackList | undefined {
    return this.#list;
  }

  /** @param name matters only with `x-skein.stacks` @throws CommandError if that needs a name */
  async of(name: string | undefined): Promise<ProjectSummary | undefined> {
    const [flags, list] = [this.flags, this.#list];
    const hasFiles = isExplicit(flags) || findComposeFiles(flags) !== undefined;
    if (list === undefined && (this.#isInvalid || !hasFiles)) return undefined;
    const stack = list?.choose(name);
    if (this.#read.has(stack)) return this.#read.get(stack);
    const { projectSummary } = await import('./project-sources.ts');
    const listed = list?.summaryFilesOf(list.choose(name));
    const summary = await this.#unlessInvalid(async () => {
      const read = await projectSummary(listed ?? plainFiles(flags), flags, this.#terminal);
      if (read.isContextDefault) list?.requireEnvFiles(read.stack);
      return read;
    });
    this.#read.set(stack, summary);
    return summary;
  }

  async ofEach(stacks: readonly string[]): Promise<readonly ProjectSummary[]> {
    const all = await Promise.all(stacks.map((stack) => this.of(stack)));
    return all.filter((summary) => summary !== undefined);
  }

  async #unlessInvalid<T>(read: () => Promise<T>): Promise<T | undefined> {
    try {
      return await read();
    } catch (error) {
      if (isExplicit(this.flags) || !(error instanceof CommandError)) throw error;
      if (this.#mayHaveList && (this.#isNeeded || this.flags.isClusterChosen !== true)) {
        const advice =
          'To go on without these files, use full names of stacks and services, and choose the cluster with --context or --socket';
        throw new CommandError([...error.lines, advice], error.exitCode);
      }
      if (this.#isNeeded) throw error;
      const cause = error.lines.slice(0, 2).join(': ');
      this.#terminal.err(`Warning: the Compose files are ignored: ${cause}\n`);
      this.#isInvalid = true;
      return undefined;
    }
  }
}

/** Other files do not choose among listed stacks, as they would by the directory's name. @throws CommandError */
export async function requireChoice(
  implied: string,
  flags: ProjectFlags,
  terminal: Terminal,
): Promise<void> {
  for (const path of defaultListsFor(flags)) {
    const { list } = await Summaries.open({ 'compose-file': [path] }, terminal);
    if (list?.has(implied) === true) list.choose(undefined);
  }
}
