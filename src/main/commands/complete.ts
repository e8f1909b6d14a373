/** `skein complete`: what a shell offers when Tab is pressed. The shells' own files only pass the words on. */
import type { Command } from '@oclif/core';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import { LOCAL_CONTEXT, readContexts } from '../cli/remote/contexts.ts';
import { type Given, givenIn, isRemoteSocket, remoteOf, select } from '../cli/remote/selection.ts';
import { withCluster, withRemote } from '../cli/connection.ts';
import { Summaries } from '../cli/project-summaries.ts';
import { stackOf } from '../../shared/stack/labels.ts';
import { singleLine } from '../cli/terminal/terminal-text.ts';
import { referenceOf } from '../../shared/model/data/volume-reference.ts';

/** The loaders of commands, by id. */
type Commands = Readonly<Record<string, () => Promise<Command.Class>>>;

const CALL = { timeoutMs: 1000 } as const;

/** The names that a topic's commands take. */
const NAMES: Readonly<Record<string, (cluster: Cluster) => Promise<readonly string[]>>> = {
  service: async ({ control }) =>
    (await control.ListServices({}, CALL)).services.map(({ spec }) => spec.annotations.name),
  node: async ({ control }) =>
    (await control.ListNodes({}, CALL)).nodes.map(({ description }) => description?.hostname ?? ''),
  stack: async ({ control }) =>
    (await control.ListServices({}, CALL)).services.map((service) => stackOf(service) ?? ''),
  network: async ({ control }) =>
    (await control.ListNetworks({}, CALL)).networks.map(({ spec }) => spec.annotations.name),
  secret: async ({ control }) =>
    (await control.ListSecrets({}, CALL)).secrets.map(({ spec }) => spec.annotations.name),
  config: async ({ control }) =>
    (await control.ListConfigs({}, CALL)).configs.map(({ spec }) => spec.annotations.name),
  target: async ({ backups }) =>
    (await backups.ListTargets({}, CALL)).targets.map(({ target }) => target.name),
  volume: async ({ volumes }) => {
    const all = (await volumes.ListNamedVolumes({}, CALL)).volumes;
    return all.map((volume) => referenceOf(volume, all));
  },
};
/** Commands that take no name that is there already. */
const NAMELESS = /(?<!^backup):(?:create|ls|add)$/;
/** Commands that refuse a stack that `x-skein.stacks` does not list. */
const READS_FILES = /(?:^|:)(?:deploy|diff)$/;

function flagsOf({ baseFlags, flags }: Command.Class): Command.Class['flags'] {
  return { ...baseFlags, ...flags };
}

/** The next word of a command's name, for the words before it. */
function commandNames(shown: readonly string[], before: readonly string[]): readonly string[] {
  const ids = shown.map((id) => id.split(':'));
  const next = ids.filter((id) => before.every((word, at) => id[at] === word));
  return [...new Set(next.map((id) => id[before.length] ?? ''))];
}

/** What the next argument names: an object of the command's topic, but for the node of `volume adopt` and `move`. */
function kindOfArgument(id: string, words: readonly string[]): string {
  if (id === 'deploy' || id === 'rollback') return 'stack';
  if (id.startsWith('backup:')) return id.startsWith('backup:target:') ? 'target' : 'volume';
  const given = words
    .slice(2)
    .filter(
      (word, at, rest) =>
        !word.startsWith('-') && !['--socket', '-s', '--context'].includes(rest[at - 1] ?? ''),
    );
  return (id === 'volume:adopt' || id === 'volume:move') && given.length > 0
    ? 'node'
    : (id.split(':')[0] ?? '');
}

const contextNames = (): Promise<readonly string[]> =>
  readContexts().then(
    ({ all }) => [LOCAL_CONTEXT, ...all.keys()],
    () => [],
  );

async function namesIn(
  given: Given,
  names: (cluster: Cluster) => Promise<readonly string[]>,
): Promise<readonly string[]> {
  const { socket } = await select(given);
  if (!isRemoteSocket(socket)) return withCluster(socket, names);
  return withRemote({ ...(await remoteOf(socket)), isBatch: true }, names);
}

class CompleteCommand extends ClientCommand {
  static override summary = 'Print shell completions for the words after --';
  static override hidden = true;
  static override strict = false;

  /** A context that cannot be resolved must not fail the completion of other words. */
  protected override readonly scope = 'later';
  /** `completeCommand` sets these two. */
  declare protected readonly commands: Commands;
  declare protected readonly hiddenIds: readonly string[];

  async run(): Promise<void> {
    const { argv, raw } = await this.parse(CompleteCommand);
    const words = argv.map(String);
    const last = words.pop() ?? '';
    const found = await this.#after(words, last, givenIn(raw));
    for (const word of new Set(found)) {
      // Shells read one name a line and show it, so a name with control characters is left out.
      if (word !== '' && word.startsWith(last) && singleLine(word) === word) this.print(word);
    }
  }

  /** Nothing is found where the shell's own way, files, is right. */
  async #after(words: readonly string[], last: string, given: Given): Promise<readonly string[]> {
    const ids = Object.keys(this.commands);
    const id = [3, 2, 1]
      .map((count) => words.slice(0, count).join(':'))
      .find((start) => ids.includes(start));
    if (id === undefined)
      return commandNames(
        ids.filter((one) => !this.hiddenIds.includes(one)),
        words,
      );
    const flags = flagsOf(await this.commands[id]!());
    const previous = words.at(-1) ?? '';
    const named = Object.entries(flags).find(
      ([name, { char }]) => previous === `--${name}` || previous === `-${char}`,
    )?.[1];
    if (previous === '--context') return contextNames();
    const after = (...spellings: readonly string[]): string | undefined =>
      words.find((_, at) => spellings.includes(words[at - 1] ?? ''));
    const takesPattern = previous === '--stack' && /^(?:env|token):/.test(id);
    const listed = () => this.#listedStacks(after('--compose-file', '-c'), takesPattern);
    if (previous === '--stack' || previous === '--images-from') return listed();
    if (named?.type === 'option') return named.options ?? [];
    if (last.startsWith('-')) {
      const shown = Object.entries(flags).filter(([, { hidden }]) => hidden !== true);
      return [...shown.map(([name]) => `--${name}`), '--help'];
    }
    if (id === 'context:use' || id === 'context:rm') return contextNames();
    const kind = kindOfArgument(id, words);
    const names = NAMES[kind];
    if (names === undefined || NAMELESS.test(id)) return [];
    const stacks = kind === 'stack' ? await listed() : [];
    if (stacks.length > 0 && READS_FILES.test(id)) return stacks;
    const typed = {
      socket: after('--socket', '-s') ?? given.socket,
      context: after('--context') ?? given.context,
    };
    // Without a manager there are no names, and Tab is no place to say so.
    return [...stacks, ...(await namesIn(typed, names).catch(() => []))];
  }

  /** The names in `x-skein.stacks`. Tab is no place to report an invalid file either. */
  async #listedStacks(file: string | undefined, withPatterns: boolean): Promise<readonly string[]> {
    if (file === '-') return [];
    const flags = file === undefined ? {} : { 'compose-file': [file] };
    return await Summaries.open(flags, this.terminal, true).then(
      ({ list }) => (withPatterns ? list?.keys : list?.names) ?? [],
      () => [],
    );
  }
}

export type CompleteClass = typeof CompleteCommand;

/** The table of commands lists this one too, and so passes itself in. */
export function completeCommand(commands: Commands, hiddenIds: readonly string[]): CompleteClass {
  return class extends CompleteCommand {
    protected override readonly commands = commands;
    protected override readonly hiddenIds = hiddenIds;
  };
}
