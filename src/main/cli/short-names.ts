/** The names that a project's Compose files use for its objects, such as `web` for the service `shop_web`. */
import { readFileSync } from 'node:fs';
import type { Cluster } from '../../shared/client/cluster.ts';
import { fileName } from '../../shared/client/deploy/versions.ts';
import { specReferences } from '../../shared/model/services/spec-references.ts';
import { patternOf } from '../../shared/model/previews.ts';
import { millisOf } from '../../shared/model/time.ts';
import type { ProjectSummary } from '../../shared/stack/compose/compose-file.ts';
import type { Config, Secret } from '../../shared/wire/gen/objects.ts';
import { CommandError, ExitCode } from './command-error.ts';
import { NoManagerError, withCluster } from './connection.ts';
import { nameStack } from './named-stack.ts';
import { findComposeFiles, type ProjectFlags, type StackList, stackOfShell } from './project.ts';
import { isExplicit, Summaries } from './project-summaries.ts';
import type { Selection } from './remote/selection.ts';
import type { Terminal } from './terminal/terminal.ts';

type Kind = {
  readonly section: keyof ProjectSummary['names'];
  /** Whether the cluster has an object of exactly this name. */
  readonly has: (cluster: Cluster, name: string) => Promise<boolean>;
  /** For objects that have versions: the name of the current one. */
  readonly current?: (cluster: Cluster, name: string) => Promise<string>;
};

const hasName = (
  objects: readonly { readonly spec: { readonly annotations: { readonly name: string } } }[],
  name: string,
): boolean => objects.some(({ spec }) => spec.annotations.name === name);

const payloads = (
  section: 'secrets' | 'configs',
  list: (cluster: Cluster) => Promise<readonly (Secret | Config)[]>,
): Kind => ({
  section,
  has: async (cluster, name) => hasName(await list(cluster), name),
  // After a rollback, the version in use is not the newest.
  current: async (cluster, name) => {
    const { services } = await cluster.control.ListServices({});
    const used = new Set(services.flatMap(({ spec }) => specReferences(spec).map(({ id }) => id)));
    const versions = (await list(cluster))
      .filter((each) => fileName(each) === name)
      .toSorted((a, b) => millisOf(b.meta.createdAt) - millisOf(a.meta.createdAt));
    return (versions.find(({ id }) => used.has(id)) ?? versions[0])?.spec.annotations.name ?? name;
  },
});

const SERVICE: Kind = {
  section: 'services',
  has: async ({ control }, name) =>
    (await control.ListServices({ filters: { names: [name] } })).services.length > 0,
};
const NETWORK: Kind = {
  section: 'networks',
  has: async ({ control }, name) => hasName((await control.ListNetworks({})).networks, name),
};
const VOLUME: Kind = {
  section: 'volumes',
  has: async (cluster, name) => {
    const { listVolumes } = await import('./volume/lookup.ts');
    return (await listVolumes(cluster)).some((volume) => volume.name === name);
  },
};
const BACKED_UP: Kind = {
  section: 'volumes',
  has: async (cluster, name) => {
    const { hasBackups } = await import('./backup/lookup.ts');
    const selector = { name, recordId: '', target: '', stack: '' };
    return (await VOLUME.has(cluster, name)) || hasBackups(cluster, selector);
  },
};
const SECRET = payloads('secrets', async ({ control }) => (await control.ListSecrets({})).secrets);
const CONFIG = payloads('configs', async ({ control }) => (await control.ListConfigs({})).configs);

type Form = {
  readonly kind: Kind;
  /** Matches the name in a word. */
  readonly pattern: RegExp;
  /** The name alone would also name a file in the container, which keeps the short name. */
  readonly namesFile?: true;
};

const VOLUME_NAME = /^[^@]+?(?=$|@|\.skein-)/;
const SOURCE = /^[^=,]+$|(?<=(?:^|,)(?:source|src)=)[^,]+/;

/** The ways in which a word of a command line names an object. */
const FORMS = {
  /** `web`, the task `web.1`, or the dependency `db:healthy`. */
  service: { kind: SERVICE, pattern: /^[^.:]+/ },
  'service=value': { kind: SERVICE, pattern: /^[^=]+(?==)/ },
  'task:path': { kind: SERVICE, pattern: /^[^./:]+(?=(?:\.[^/:]*)?:)/ },
  filter: { kind: SERVICE, pattern: /(?<=^service=).+/ },
  /** `data`, `data@NODE`, or data that was set aside. */
  volume: { kind: VOLUME, pattern: VOLUME_NAME },
  'volume:path': { kind: VOLUME, pattern: /^[^:]+?(?=:|\.skein-)/ },
  /** A volume of which only backups may be left. */
  backup: { kind: BACKED_UP, pattern: VOLUME_NAME },
  network: { kind: NETWORK, pattern: /^[^=,]+$|(?<=(?:^|,)name=)[^,]+/ },
  secret: { kind: SECRET, pattern: SOURCE },
  config: { kind: CONFIG, pattern: SOURCE },
  'mounted secret': { kind: SECRET, pattern: SOURCE, namesFile: true },
  'mounted config': { kind: CONFIG, pattern: SOURCE, namesFile: true },
} satisfies Record<string, Form>;

export type NameForm = keyof typeof FORMS;

export type Word = { readonly form: NameForm; readonly text: string };

/** A word that has a name of the Compose files in it. */
type ShortName = { readonly word: Word; readonly name: string; readonly inCluster: string };

const nameIn = ({ form, text }: Word): string | undefined => FORMS[form].pattern.exec(text)?.[0];

/** The patterns end a service's name at a dot, as in the task `web.1`, but a name in the files may contain dots. */
function dottedName(word: Word, names: Iterable<string>): string | undefined {
  const start = nameIn(word);
  if (FORMS[word.form].kind !== SERVICE || start === undefined) return undefined;
  const text = `${word.text.split(':', 1)[0]}.`;
  return [...names]
    .filter((name) => name.startsWith(`${start}.`) && text.startsWith(`${name}.`))
    .toSorted()
    .at(-1);
}

/** Spares a command with full names the parsing of the files. */
function mayDefine(path: string, names: readonly string[]): boolean {
  try {
    const text = readFileSync(path, 'utf8');
    // No file declares the default network, and the search cannot read included files or other encodings.
    return names.includes('default') || [...names, 'include', '\0'].some((n) => text.includes(n));
  } catch {
    // `Summaries` reports why.
    return true;
  }
}

function shortNamesIn(words: readonly Word[], project: ProjectSummary | undefined): ShortName[] {
  return words.flatMap((word) => {
    const names = project?.names[FORMS[word.form].kind.section];
    const name = dottedName(word, names?.keys() ?? []) ?? nameIn(word) ?? '';
    const inCluster = names?.get(name);
    return inCluster === undefined ? [] : { word, name, inCluster };
  });
}

/** The commands for backups take a stack in place of a volume. */
const isStack = ({ form, text }: Word, list: StackList): boolean =>
  FORMS[form].kind.section === 'volumes' && list.has(text);

const ownerOf = (word: Word, list: StackList): string | undefined =>
  isStack(word, list) ? word.text : list.ownerOf(nameIn(word) ?? '');

export class ShortNames {
  readonly #short: readonly ShortName[];
  /** That of a project without `x-skein.stacks`. */
  readonly #context: string | undefined;
  /** With that key: the stacks that the command is about. */
  readonly #stacks: readonly ProjectSummary[];

  private constructor(
    short: readonly ShortName[],
    context: string | undefined,
    stacks: readonly ProjectSummary[] = [],
  ) {
    this.#short = short;
    this.#context = context;
    this.#stacks = stacks;
  }

  /**
   * Finds the short names among the words, and names the command's stack. Reads the project only if there can be one.
   *
   * @param stacks those that the command names, as with `--stack`
   * @throws CommandError if the project has several stacks, and a short name could belong to any
   */
  static async among(
    words: readonly Word[],
    flags: ProjectFlags,
    terminal: Terminal,
    stacks: readonly string[] = [],
  ): Promise<ShortNames> {
    const names = words.flatMap((word) => nameIn(word) ?? []);
    // A preview's name has no underscore.
    const owners = names.flatMap((name) => /^([^_]+)_/.exec(name)?.[1] ?? []);
    nameStack([...stacks, ...owners, stackOfShell()].find((name) => name && patternOf(name)));
    if (names.length + stacks.length === 0 && stackOfShell() === undefined)
      return new ShortNames([], undefined);
    const summaries = await Summaries.open(flags, terminal);
    if (summaries.list !== undefined)
      return ShortNames.#listed(words, stacks, summaries, summaries.list);
    const isRead =
      names.length > 0 &&
      (isExplicit(flags) || findComposeFiles(flags)?.some((path) => mayDefine(path, names)));
    const project = isRead ? await summaries.of(undefined) : undefined;
    return new ShortNames(shortNamesIn(words, project), project?.context);
  }

  static async #listed(
    words: readonly Word[],
    stacks: readonly string[],
    summaries: Summaries,
    list: StackList,
  ): Promise<ShortNames> {
    const chosen = stacks[0] ?? list.chosen;
    const candidates = chosen === undefined ? list.names : [chosen];
    // Without a choice, a word that begins with a stack's name can only be a full name.
    const open = words.filter((word) =>
      chosen === undefined ? ownerOf(word, list) === undefined : !isStack(word, list),
    );
    const projects = await summaries.ofEach(open.length === 0 ? [] : candidates);
    const short = projects.flatMap((project) => shortNamesIn(open, project));
    const renamed = short.filter(({ name, inCluster }) => name !== inCluster);
    if (renamed.length > 0) {
      const full = new Set(renamed.map(({ inCluster }) => inCluster));
      list.choose(chosen, `Use a full name (${[...full].join(', ')})`);
    }
    const owners = words
      .filter((word) => !short.some((each) => each.word === word))
      .flatMap((word) => ownerOf(word, list) ?? []);
    const named = [
      ...stacks.filter((stack) => list.has(stack) || stack === list.chosen),
      ...owners,
      ...(short.length > 0 ? candidates : []),
    ];
    const implied = isExplicit(summaries.flags) ? candidates : [stackOfShell() ?? []].flat();
    const about = named.length === 0 ? implied : named;
    return new ShortNames(short, undefined, await summaries.ofEach([...new Set(about)]));
  }

  get isEmpty(): boolean {
    return this.#short.length === 0;
  }

  /**
   * The files' `x-skein.context`, if it applies: not if the cluster that is selected without the files has objects of
   * exactly these names. That of a listed stack always applies.
   *
   * @throws CommandError if the command names stacks of different clusters
   */
  async context(
    flags: ProjectFlags,
    select: (ofFile?: string) => Promise<Selection>,
  ): Promise<string | undefined> {
    const [first, ...others] = this.#stacks;
    if (first !== undefined) {
      for (const other of others) {
        if ((await select(other.context)).socket === (await select(first.context)).socket) continue;
        throw new CommandError(
          `cannot choose a cluster: the stacks ${first.stack} and ${other.stack} have different contexts. Name one stack at a time, or use --context`,
          ExitCode.USAGE,
        );
      }
      return first.context;
    }
    const context = this.#context;
    if (context === undefined || isExplicit(flags)) return context;
    if (this.isEmpty) return undefined;
    const { socket } = await select();
    if (socket === (await select(context)).socket) return context;
    try {
      const open = await withCluster(socket, (cluster) => this.#withoutFullNames(cluster));
      return open.length > 0 ? context : undefined;
    } catch (error) {
      if (error instanceof NoManagerError) return context;
      throw error;
    }
  }

  /** The words that change, with the names that the cluster uses. */
  async expand(cluster: Cluster): Promise<ReadonlyMap<Word, string>> {
    const texts = new Map<Word, string>();
    for (const { word, name, inCluster } of await this.#withoutFullNames(cluster)) {
      const { kind, pattern, namesFile }: Form = FORMS[word.form];
      const full = (await kind.current?.(cluster, inCluster)) ?? inCluster;
      const isFile = namesFile === true && word.text === name;
      const found = name === nameIn(word) ? pattern : name;
      texts.set(
        word,
        isFile ? `source=${full},target=${name}` : word.text.replace(found, () => full),
      );
    }
    return texts;
  }

  async #withoutFullNames(cluster: Cluster): Promise<readonly ShortName[]> {
    const isFull = await Promise.all(
      this.#short.map(({ word, name }) => FORMS[word.form].kind.has(cluster, name)),
    );
    return this.#short.filter((_, at) => isFull[at] !== true);
  }
}
