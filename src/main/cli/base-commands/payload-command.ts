/** What `secret` and `config` commands share: their data comes from a file or from standard input. */
import { readFileSync } from 'node:fs';
import { Args, Flags } from '@oclif/core';
import { firstProblem, type Problems } from '../../../shared/model/checks/problem.ts';
import { argument } from '../flags/arguments.ts';
import { ClientCommand, listFlags } from './client-command.ts';
import { CommandError, ExitCode, reading } from '../command-error.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { withCluster } from '../connection.ts';
import { filtersOf, nameFilters } from '../flags/filters.ts';
import { flagMap } from '../flags/flag-map.ts';
import { ageText } from '../present/age.ts';
import { type Json, timeText } from '../../../shared/spec/message-json.ts';
import type { Meta } from '../../../shared/wire/gen/objects.ts';
import type { Annotations, Driver } from '../../../shared/wire/gen/types.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { realEnv } from '../../env.ts';
import { byAlphabet } from '../../../shared/kit/alphabet.ts';

export const payloadArguments = {
  name: argument('Name of the new secret or config'),
  file: Args.string({
    description: 'File to read the data from, or "-" for standard input',
    default: '-',
    ignoreStdin: true,
  }),
};

export const payloadFlags = {
  label: Flags.string({
    char: 'l',
    description: 'Label as KEY=VALUE',
    multiple: true,
    multipleNonGreedy: true,
    default: [],
    defaultHelp: async () => undefined,
  }),
  'template-driver': Flags.string({
    description: 'Expand the data as a template for each task; the only driver is golang',
  }),
};

export type NewPayload = {
  readonly annotations: {
    readonly name: string;
    readonly labels: Readonly<Record<string, string>>;
  };
  readonly data: Uint8Array;
  readonly templating?: { readonly name: string };
  /** For a secret whose data comes from a plugin. */
  readonly driver?: { readonly name: string };
};

/** The parsed command line. */
type Typed = {
  readonly args: { readonly name: string; readonly file: string };
  readonly flags: {
    readonly label: readonly string[];
    readonly 'template-driver'?: string | undefined;
    readonly driver?: string | undefined;
    readonly socket: string;
  };
};

export abstract class PayloadCreateCommand extends ClientCommand {
  static override args = payloadArguments;
  static override flags = payloadFlags;

  /** Validates locally, so that large data is not sent only to be refused. */
  protected abstract problems(spec: NewPayload): Problems;

  /** @returns its id */
  protected abstract create(control: Control, spec: NewPayload): Promise<string>;

  async run(): Promise<void> {
    await this.make(await this.parse(PayloadCreateCommand));
  }

  protected async make({ args, flags }: Typed): Promise<void> {
    const { driver, 'template-driver': templating } = flags;
    const labels = flagMap('Label as KEY=VALUE', flags.label);
    const spec = {
      annotations: { name: args.name, labels },
      data: await this.#dataOf(args.file, driver),
      ...(templating !== undefined && { templating: { name: templating } }),
      ...(driver !== undefined && { driver: { name: driver } }),
    };
    const problem = firstProblem(this.problems(spec));
    if (problem !== undefined) throw new CommandError(problem.text);
    await withCluster(flags.socket, async ({ control }) => {
      this.print(await this.create(control, spec));
    });
  }

  async #dataOf(file: string, driver: string | undefined): Promise<Uint8Array> {
    if (driver === undefined) {
      return file === '-' ? await this.terminal.read() : reading(file, () => readFileSync(file));
    }
    if (file === '-') return new Uint8Array();
    throw new CommandError(
      `cannot use both a file and --driver ${driver}, which provides the data; remove ${file}`,
      ExitCode.USAGE,
    );
  }
}

type Listed = {
  readonly id: string;
  readonly meta: Meta;
  readonly spec: { readonly annotations: Annotations; readonly driver?: Driver | undefined };
};

export abstract class PayloadLsCommand extends ClientCommand {
  static override description = 'Filters: id, name, label.';
  static override flags = listFlags;

  /** Whether objects of this kind can get their data from a plugin. */
  protected readonly hasDrivers: boolean = false;

  protected abstract objects(
    control: Control,
    filters: ReturnType<typeof nameFilters>,
  ): Promise<readonly Listed[]>;

  async run(): Promise<void> {
    const { flags } = await this.parse(PayloadLsCommand);
    const filters = nameFilters(filtersOf(flags.filter, ['id', 'name', 'Label as KEY=VALUE']));
    await withCluster(flags.socket, async ({ control }) => {
      const objects = await this.objects(control, filters);
      const nowMs = realEnv.nowMs();
      const age = ({ createdAt }: Meta): string => `${ageText(nowMs - millisOf(createdAt))} ago`;
      this.list(flags, {
        rows: objects.toSorted((a, b) =>
          byAlphabet(a.spec.annotations.name, b.spec.annotations.name),
        ),
        id: ({ id }) => id,
        columns: (short) => [
          { title: 'id', cell: ({ id }) => short(id) },
          { title: 'name', cell: ({ spec }) => spec.annotations.name },
          ...(objects.some(({ spec }) => spec.driver !== undefined)
            ? [{ title: 'driver', cell: ({ spec }: Listed) => spec.driver?.name ?? '' }]
            : []),
          { title: 'created', cell: ({ meta }) => age(meta) },
        ],
        json: (each) => ({
          ...payloadJson(each),
          ...(this.hasDrivers && { driver: each.spec.driver?.name ?? null }),
        }),
      });
    });
  }
}

function payloadJson({ id, meta, spec }: Listed): Readonly<Record<string, Json>> {
  return {
    id,
    name: spec.annotations.name,
    labels: spec.annotations.labels,
    createdAt: meta.createdAt === undefined ? null : timeText(meta.createdAt),
    updatedAt: meta.updatedAt === undefined ? null : timeText(meta.updatedAt),
  };
}
