/** `skein problems`. */
import { Flags } from '@oclif/core';
import type { Cluster } from '../../shared/client/cluster.ts';
import {
  listProblems,
  problemJson,
  watchProblems,
} from '../../shared/client/monitoring/problems.ts';
import { stackServices } from '../../shared/client/stacks.ts';
import type { Problem, ProblemList } from '../../shared/wire/gen/problems.ts';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import { ExitCode } from '../cli/command-error.ts';
import { withCluster } from '../cli/connection.ts';
import {
  changeLine,
  outageLines,
  problemChanges,
  problemLines,
  problemsText,
  warningsOf,
} from '../cli/present/problems.ts';
import { singleLine } from '../cli/terminal/terminal-text.ts';

type Options = {
  readonly stack: string | undefined;
  readonly isJson: boolean;
  readonly isAll: boolean;
};

const isEmpty = ({ problems, outages }: ProblemList): boolean =>
  problems.length + outages.length === 0;

const previewsOf = (list: ProblemList): ProblemList => ({
  ...list,
  problems: list.previewProblems,
  outages: list.previewOutages,
});

/** Added to the JSON of a problem that is listed apart. */
const OF_PREVIEW = { preview: true } as const;

const allWellText = (list: ProblemList): string =>
  isEmpty(previewsOf(list)) ? 'No problems found' : 'No problems found, except in previews';

export class ProblemsCommand extends ClientCommand {
  static override summary = 'List everything that is not as it should be';
  static override description =
    'Begins with each address that is down: since when, why, and what happens next. Then shows each problem of services, nodes and the cluster with its reason. Problems with one cause form one entry, with a command that ' +
    'helps. Refused disks and nodes that are down come first, and failed releases last. Exits with code 1 if there is any, or if the manager has no leader. The problems of previews are listed apart, and count only with --stack.';

  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --stack shop --watch',
  ];

  static override flags = {
    stack: Flags.string({ description: 'Show only problems of the services of this stack' }),
    all: Flags.boolean({
      char: 'a',
      description: 'Show each symptom with its reason, instead of one line that names them',
    }),
    watch: Flags.boolean({
      char: 'w',
      description: 'Keep running, and print a line when a problem opens, changes or is resolved',
    }),
    format: Flags.string({
      description: 'Output format; json is one object per line',
      options: ['table', 'json'],
      default: 'table',
    }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ProblemsCommand);
    const options = { stack: flags.stack, isJson: flags.format === 'json', isAll: flags.all };
    await withCluster(flags.socket, (cluster) =>
      flags.watch ? this.#watch(cluster, options) : this.#list(cluster, options),
    );
  }

  readonly #warn = (text: string): void => this.terminal.err(`Warning: ${singleLine(text)}\n`);

  async #list(cluster: Cluster, { stack, isJson, isAll }: Options): Promise<void> {
    const list = await listProblems(cluster, { stack });
    const { problems, stale } = list;
    // A mistyped name must not look like a healthy stack.
    if (stack && isEmpty(list) && !stale) await stackServices(cluster.control, stack);
    const previews = previewsOf(list);
    if (isJson) {
      for (const each of problems) this.print(JSON.stringify(problemJson(each)));
      for (const each of previews.problems)
        this.print(JSON.stringify({ ...problemJson(each), ...OF_PREVIEW }));
    } else {
      const layout = { nowMs: cluster.clock.nowMs(), columns: this.terminal.columns, isAll };
      if (!isEmpty(list)) this.print(problemsText(list, layout));
      else if (!stale) this.print(allWellText(list));
      if (!isEmpty(previews)) this.print(`\nPreviews:\n${problemsText(previews, layout)}`);
    }
    for (const warning of warningsOf(list)) this.#warn(warning);
    if (!isEmpty(list) || stale) process.exitCode = ExitCode.FAILED;
  }

  async #watch(cluster: Cluster, options: Options): Promise<void> {
    const interrupt = new AbortController();
    const onInterrupt = (): void => interrupt.abort();
    process.once('SIGINT', onInterrupt);
    process.stdout.once('error', onInterrupt);
    const watch = { stack: options.stack, signal: interrupt.signal, onWarning: this.#warn };
    try {
      let before: ProblemList | undefined;
      for await (const list of watchProblems(cluster, watch)) {
        const now = { ...options, nowMs: cluster.clock.nowMs() };
        await this.#printChanges(before, list, now);
        if (before === undefined && isEmpty(list) && !list.stale && !options.isJson)
          this.print(allWellText(list));
        await this.#printChanges(before && previewsOf(before), previewsOf(list), now, true);
        const known = new Set(before && warningsOf(before));
        for (const warning of new Set(warningsOf(list)).difference(known)) this.#warn(warning);
        before = list;
      }
    } finally {
      process.off('SIGINT', onInterrupt);
      process.stdout.off('error', onInterrupt);
    }
  }

  async #printChanges(
    before: ProblemList | undefined,
    list: ProblemList,
    { isJson, nowMs }: Options & { readonly nowMs: number },
    arePreviews = false,
  ): Promise<void> {
    const mark = arePreviews ? '  (preview)' : '';
    const old = new Set(before?.outages.map(({ key }) => key));
    for (const outage of isJson ? [] : list.outages.filter(({ key }) => !old.has(key)))
      this.print(outageLines(outage, { nowMs, columns: undefined }).join('\n') + mark);
    const shown = (problems: readonly Problem[] = []) =>
      isJson ? problems : problemLines(problems);
    for (const each of problemChanges(shown(before?.problems), shown(list.problems))) {
      const json = {
        change: each.change,
        ...problemJson(each.problem),
        ...(arePreviews && OF_PREVIEW),
      };
      const line = isJson ? JSON.stringify(json) : changeLine(each, nowMs) + mark;
      await this.terminal.pour('out', Buffer.from(`${line}\n`));
    }
  }
}
