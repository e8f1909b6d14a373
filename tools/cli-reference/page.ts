/** Renders the CLI reference as Markdown. The result does not depend on the host or the environment. */
import { join } from 'node:path';
import { DAILY_COMMANDS, GROUPS } from '../../src/main/cli/root-help.ts';
import { type CommandHelp, type Flag, visibleCommands } from './commands.ts';
import { EXIT_CODES, VARIABLES } from './environment.ts';

export const REFERENCE_PATH = join(import.meta.dirname, '..', '..', 'docs', 'reference', 'cli.md');

const DEFAULT_PATH = '[depends on the user](#default-paths)';

/** Defaults that are computed when the command runs. */
const COMPUTED_DEFAULTS: Readonly<Record<string, string>> = {
  socket: DEFAULT_PATH,
  'listen-control-api': DEFAULT_PATH,
  'state-dir': DEFAULT_PATH,
};

const INTRODUCTION = `# CLI reference

<!-- Generated from the commands' help texts by "npm run docs:cli". Do not edit. -->

\`skein COMMAND --help\` prints the same information, and \`skein --version\` prints the version. Results go to standard output; progress,
warnings and errors go to standard error. A flag shown with \`...\` can be repeated. \`list\`, \`remove\` and \`log\` are aliases of \`ls\`, \`rm\` and \`logs\`.

See also [default paths](#default-paths), [exit codes](#exit-codes) and [environment variables](#environment-variables).`;

const DEFAULT_PATHS = `## Default paths

| Flag | Root, or a user who can write there | Other users |
|---|---|---|
| \`--state-dir\` | \`/var/lib/skein\` | \`~/.local/state/skein\` |
| \`--listen-control-api\`, \`--socket\` | \`/var/run/skein.sock\` | \`~/.local/state/skein/control.sock\` |

A state directory that already contains a node is preferred. \`--socket\` falls back to \`/var/run/skein.sock\` if the user has no socket of their own.`;

/** A default that the command leaves to the cluster is written at the end of the flag's text. */
const WRITTEN_DEFAULT = / \(default: (.*)\)$/;

/** Help text is plain: flags become code, and nothing else is taken for markup. */
const markdown = (text: string): string =>
  text
    .split(/("[^"]+"|(?<![\w-])--[a-z][a-z-]*)/)
    .map((part, at) =>
      at % 2 === 1
        ? `\`${part.replaceAll('"', '')}\``
        : part.replaceAll(/[*<[\]]/g, String.raw`\$&`),
    )
    .join('');

const table = (titles: readonly string[], rows: readonly (readonly string[])[]): string =>
  [titles, ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll('|', String.raw`\|`)).join(' | ')} |`)
    .toSpliced(1, 0, `|${'---|'.repeat(titles.length)}`)
    .join('\n');

const codeBlock = (lines: readonly string[]): string => ['```sh', ...lines, '```'].join('\n');

const choices = (options: readonly string[] | undefined): string =>
  options === undefined ? '' : `. Values: ${options.map((option) => `\`${option}\``).join(', ')}`;

function defaultOf(name: string, flag: Flag): string {
  const written = WRITTEN_DEFAULT.exec(flag.description ?? '')?.[1];
  if (written !== undefined) return markdown(written);
  if (flag.required === true) return 'required';
  const value: unknown = flag.default;
  if (typeof value === 'string' || typeof value === 'number') return `\`${value}\``;
  if (typeof value !== 'function') return '';
  const computed = COMPUTED_DEFAULTS[name];
  if (computed === undefined)
    throw new Error(`describe the default of --${name} in COMPUTED_DEFAULTS`);
  return computed;
}

function flagRow([name, flag]: CommandHelp['flags'][number]): readonly string[] {
  const long =
    flag.type === 'boolean'
      ? `--${flag.allowNo ? '[no-]' : ''}${name}`
      : `--${name} VALUE${flag.multiple === true ? '...' : ''}`;
  const text = markdown((flag.description ?? '').replace(WRITTEN_DEFAULT, ''));
  return [
    `\`${flag.char === undefined ? '' : `-${flag.char}, `}${long}\``,
    text + (flag.type === 'option' ? choices(flag.options) : ''),
    defaultOf(name, flag),
  ];
}

function section({
  name,
  summary,
  description,
  usage,
  examples,
  args,
  flags,
}: CommandHelp): string {
  const argumentRows = args.map(([key, arg]) => [
    `\`${key}\``,
    markdown(arg.description ?? '') + choices(arg.options),
  ]);
  return [
    `### skein ${name}`,
    `${markdown(summary)}.`,
    codeBlock([usage]),
    markdown(description),
    args.length === 0 ? '' : table(['Argument', 'Description'], argumentRows),
    table(['Flag', 'Description', 'Default'], flags.map(flagRow)),
    examples.length === 0 ? '' : `Examples:\n\n${codeBlock(examples)}`,
  ]
    .filter((block) => block !== '')
    .join('\n\n');
}

const link = (name: string): string => `[\`${name}\`](#skein-${name.replaceAll(' ', '-')})`;

/** The commands in the order and the groups of `skein --help`, with each topic expanded. */
function index(commands: readonly CommandHelp[]): readonly string[] {
  const groups = Object.entries(GROUPS).flatMap(([title, words]) => {
    const rows = words
      .flatMap((word) => commands.filter(({ name }) => name.split(' ')[0] === word))
      .map(({ name, summary }) => [link(name), markdown(summary)]);
    return [`### ${title}`, table(['Command', 'Description'], rows)];
  });
  return [`Daily commands: ${DAILY_COMMANDS.map(link).join(', ')}.`, ...groups];
}

export async function cliReference(): Promise<string> {
  const commands = await visibleCommands();
  const variables = Object.entries(VARIABLES).map(([name, text]) => [`\`${name}\``, text]);
  const blocks = [
    INTRODUCTION,
    '## Commands by purpose',
    ...index(commands),
    '## Commands',
    ...commands.map(section),
    DEFAULT_PATHS,
    '## Exit codes',
    table(['Code', 'Meaning'], Object.entries(EXIT_CODES)),
    '## Environment variables',
    table(['Variable', 'Effect'], variables),
  ];
  return `${blocks.join('\n\n')}\n`;
}
