/** The names that a project's Compose files use for its objects, such as `web` for the service `shop_web`. */
import { readFileSync } from 'node:fs';
import type { Cluster } from '../../shared/client/cluster.ts';
import { fileName } from '../../shared/client/deploy/versions.ts';
import { specReferences } from '../../shared/model/services/spec-references.ts';
import { millisOf } from '../../shared/model/time.ts';
import type { ProjectSummary } from '../../shared/stack/compose/compose-file.ts';
import type { Config, Secret } from '../../shared/wire/gen/objects.ts';
import { CommandError } from './command-error.ts';
import { NoManagerError, withCluster } from './connection.ts';
import { composeFiles, findComposeFiles, type ProjectFlags } from './project.ts';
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

export const isExplicit = (flags: ProjectFlags): boolean =>
  (flags['compose-file'] ?? flags['env-file']) !== undefined;

/** Invalid files are only a warning for a command that can do without them. */
export async function readProject(
  flags: ProjectFlags,
  terminal: Terminal,
  isNeeded: boolean,
): Promise<ProjectSummary | undefined> {
  const paths = isExplicit(flags) ? composeFiles(flags) : findComposeFiles(flags);
  if (paths === undefined) return undefined;
  const { projectSummary } = await import('./stack-files.ts');
  try {
    return await projectSummary(paths, flags, terminal);
  } catch (error) {
    if (isNeeded || isExplicit(flags) || !(error instanceof CommandError)) throw error;
    terminal.err(`Warning: the Compose files are ignored: ${error.lines.slice(0, 2).join(': ')}\n`);
    return undefined;
  }
}

/** Spares a command with full names the parsing of the files. */
function mayDefine(path: string, names: readonly string[]): boolean {
  try {
    const text = readFileSync(path, 'utf8');
    // No file declares the default network, and the search cannot read included files or other encodings.
    return names.includes('default') || [...names, 'include', '\0'].some((n) => text.includes(n));
  } catch {
    // `readProject` reports why.
    return true;
  }
}

export class ShortNames {
  readonly #context: string | undefined;
  readonly #short: readonly ShortName[];

  private constructor(words: readonly Word[], project: ProjectSummary | undefined) {
    this.#context = project?.context;
    this.#short = words.flatMap((word) => {
      const names = project?.names[FORMS[word.form].kind.section];
      const name = dottedName(word, names?.keys() ?? []) ?? nameIn(word) ?? '';
      const inCluster = names?.get(name);
      return inCluster === undefined ? [] : { word, name, inCluster };
    });
  }

  /** Finds the short names among the words. Reads the project only if there can be one. */
  static async among(
    words: readonly Word[],
    flags: ProjectFlags,
    terminal: Terminal,
  ): Promise<ShortNames> {
    const names = words.flatMap((word) => nameIn(word) ?? []);
    const isRead =
      names.length > 0 &&
      (isExplicit(flags) || findComposeFiles(flags)?.some((path) => mayDefine(path, names)));
    return new ShortNames(words, isRead ? await readProject(flags, terminal, false) : undefined);
  }

  get isEmpty(): boolean {
    return this.#short.length === 0;
  }

  /**
   * The files' `x-skein.context`, if it applies: not if the cluster that is selected without the files has objects of
   * exactly these names.
   */
  async context(
    flags: ProjectFlags,
    select: (ofFile?: string) => Promise<Selection>,
  ): Promise<string | undefined> {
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
