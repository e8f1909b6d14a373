/** The base class of commands that call a manager. It handles the socket, output formats and errors. */
import { Command, type Config, Flags, type Interfaces } from '@oclif/core';
import type { Codec } from '../../../shared/wire/runtime.ts';
import { withCluster } from '../connection.ts';
import { forFlag } from '../flags/flag-map.ts';
import { beginCommand } from '../named-stack.ts';
import { Places } from '../places.ts';
import { expanded, formatOf } from '../present/format.ts';
import { rowFields, titleFields } from '../present/list-fields.ts';
import { type Json, messageJson, withoutEmpty } from '../../../shared/spec/message-json.ts';
import { type Column, tableOf } from '../present/table.ts';
import {
  clusterName,
  contextFlag,
  type Given,
  givenIn,
  isClusterChosen,
  isReading,
  requireLocal,
  select,
  type Selection,
} from '../remote/selection.ts';
import type { ProjectFlags } from '../project.ts';
import { type NameForm, ShortNames, type Word } from '../short-names.ts';
import { processTerminal, type Terminal } from '../terminal/terminal.ts';

export const socketFlag = {
  socket: Flags.string({
    char: 's',
    description: 'Control socket of the node to connect to: a path, or ssh://[USER@]HOST[:PORT]',
    default: () => Promise.resolve(new Places().socketThere),
    env: 'SKEIN_SOCKET',
    helpGroup: 'GLOBAL',
  }),
};

const formatFlag = Flags.string({
  description:
    'Output format: table, json (one object per line), or a Go template as in Docker, e.g. "{{.ID}}"',
  default: 'table',
});

/** The flags of list commands. */
export const listFlags = {
  format: formatFlag,
  quiet: Flags.boolean({ char: 'q', description: 'Print only IDs' }),
  filter: Flags.string({
    char: 'f',
    description: 'Filter the list by KEY=VALUE; repeatable',
    multiple: true,
    multipleNonGreedy: true,
    default: [],
    defaultHelp: async () => undefined,
  }),
  'no-trunc': Flags.boolean({ description: 'Do not truncate IDs' }),
};

/** The flags of inspect commands. */
export const inspectFlags = {
  format: formatFlag,
  pretty: Flags.boolean({
    description:
      'Accepted for compatibility with Docker; the default output is already human-readable',
  }),
};

/** The flags of inspect commands that also offer Docker's `--pretty` layout. */
export const prettyFlags = {
  ...inspectFlags,
  pretty: Flags.boolean({ description: "Print a human-readable summary in Docker's layout" }),
};

export type ListFlags = {
  readonly format: string;
  readonly quiet: boolean;
  readonly 'no-trunc': boolean;
};

export type Listing<Row> = {
  readonly rows: readonly Row[];
  readonly id: (row: Row) => string;
  /** The table's columns. `short` abbreviates an ID. */
  readonly columns: (short: (id: string) => string) => readonly Column<Row>[];
  /** The row for `--format json`, with numbers and booleans instead of text. */
  readonly json: (row: Row) => Json;
};

const SHORT_ID = 12;

export abstract class OutputCommand extends Command {
  terminal: Terminal = processTerminal();

  protected print(line: string): void {
    this.terminal.out(`${line}\n`);
  }

  /** Prints a list in the format that the flags select. */
  protected list<Row>(flags: ListFlags, { rows, id, columns, json }: Listing<Row>): void {
    const short = (text: string): string => (flags['no-trunc'] ? text : text.slice(0, SHORT_ID));
    const format = forFlag('format', () => formatOf(flags.format));
    if (flags.quiet) for (const row of rows) this.print(id(row));
    else if (format.kind === 'template') {
      const shape = columns(short);
      const records = rows.map((row) => rowFields(shape, row, json(row)));
      this.terminal.out(expanded(format, records, titleFields(shape, records)));
    } else if (format.kind === 'json') {
      for (const row of rows) this.print(JSON.stringify(json(row)));
    } else this.terminal.out(tableOf(rows, columns(short), this.terminal.columns));
  }

  /** Prints one object: as a line of JSON, or as readable text without its empty fields. */
  protected async show<T>(
    flags: { readonly format: string },
    codec: Codec<T>,
    object: T,
    more?: Readonly<Record<string, Json>>,
  ): Promise<void> {
    const format = forFlag('format', () => formatOf(flags.format));
    if (format.kind === 'template') {
      const { dockerFields } = await import('../present/docker-fields.ts');
      this.print(format.template.expand(dockerFields(codec, object)));
    } else await this.showJson(flags, Object.assign({}, messageJson(codec, object), more));
  }

  protected async showJson(flags: { readonly format: string }, json: Json): Promise<void> {
    if (flags.format === 'json') {
      this.print(JSON.stringify(json));
      return;
    }
    const { stringify } = await import('yaml');
    this.terminal.out(stringify(withoutEmpty(json) ?? {}, { lineWidth: 0 }));
  }
}

type Parsed = {
  readonly args: Record<string, unknown>;
  readonly flags: Record<string, unknown>;
  readonly argv: unknown[];
};

function namingWords(
  { args, flags, argv }: Parsed,
  names: typeof ClientCommand.names,
): readonly (Word & { readonly replace: (text: string) => void })[] {
  return Object.entries(names).flatMap(([key, form]) => {
    const [holder, name] = key.startsWith('--') ? [flags, key.slice(2)] : [args, key];
    const value = key === '...' ? argv : holder[name];
    if (typeof value === 'string')
      return { form, text: value, replace: (text: string) => void (holder[name] = text) };
    const list: unknown[] = Array.isArray(value) ? value : [];
    return list.map((each, at) => ({
      form,
      text: String(each),
      replace: (text: string) => void (list[at] = text),
    }));
  });
}

export abstract class ClientCommand extends OutputCommand {
  static override baseFlags = { ...socketFlag, ...contextFlag };

  /**
   * The words that name objects, and so may be short names of the project in the current directory. `parse` replaces
   * those. A key is the name of an argument, `...` for a list of arguments, or `--FLAG`.
   */
  static names: Readonly<Record<string, NameForm>> = {};

  /**
   * `cluster`: `parse` puts the selected cluster into `flags.socket`. `host`: the same, but a remote cluster is
   * refused. `later`: the command selects the cluster itself, e.g. with `selectCluster` after it has read its files.
   */
  protected readonly scope: 'cluster' | 'host' | 'later' = 'cluster';

  #given: Given = {};

  constructor(argv: string[], config: Config) {
    super(argv, config);
    beginCommand();
  }

  protected override async parse<
    F extends Record<string, unknown>,
    B extends Record<string, unknown>,
    A extends Record<string, unknown>,
  >(
    options?: Interfaces.Input<F, B, A>,
    argv?: string[],
  ): Promise<Interfaces.ParserOutput<F, B, A>> {
    const parsed = await super.parse(options, argv);
    this.#given = givenIn(parsed.raw);
    if (this.scope === 'later') return parsed;
    const socket =
      this.scope === 'host'
        ? await requireLocal(this.id ?? '', this.#given)
        : await this.#expandNames(parsed);
    return { ...parsed, flags: { ...parsed.flags, socket } };
  }

  /** Replaces the short names in place. Returns the socket of the cluster, which they can select. */
  async #expandNames(parsed: Parsed): Promise<string> {
    const words = namingWords(parsed, this.#names);
    const short = await ShortNames.among(
      words,
      this.withChoice({}),
      this.terminal,
      this.stacksIn(parsed),
    );
    const context = await short.context({}, (ofFile) => this.selection(ofFile));
    const { socket } = await this.selectCluster(context);
    if (short.isEmpty) return socket;
    const full = await withCluster(socket, (cluster) => short.expand(cluster));
    for (const word of words) word.replace(full.get(word) ?? word.text);
    return socket;
  }

  /** The stacks that the command line names. One that `x-skein.stacks` lists selects its cluster. */
  protected stacksIn({ flags }: Partial<Parsed>): readonly string[] {
    return typeof flags?.['stack'] === 'string' ? [flags['stack']] : [];
  }

  get #names(): typeof ClientCommand.names {
    const { names = {} }: { readonly name: string; readonly names?: typeof ClientCommand.names } =
      this.ctor;
    return names;
  }

  /** The flags for `Summaries` and `ShortNames`. */
  protected withChoice(flags: ProjectFlags): ProjectFlags {
    return { ...flags, isClusterChosen: isClusterChosen(this.#given) };
  }

  protected selection(ofFile?: string): Promise<Selection> {
    return select({ ...this.#given, ofFile });
  }

  /** Names a remote cluster on standard error, unless the command only reads. @param ofFile `x-skein.context` */
  protected async selectCluster(ofFile?: string): Promise<Selection> {
    const selection = await this.selection(ofFile);
    const { addresses, context, source } = selection;
    if (addresses.length > 0 && !isReading(this.id ?? '')) {
      this.terminal.err(`Cluster: ${clusterName(selection)}\n`);
    }
    if (ofFile !== undefined && ofFile !== context && !source.startsWith('--')) {
      this.terminal.err(`Warning: ${source} overrides the file's x-skein.context (${ofFile})\n`);
    }
    return selection;
  }
}
