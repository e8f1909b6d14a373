/** What was typed, as the words that commands have here; or what was probably meant. */
import { CommandError, ExitCode } from '../cli/command-error.ts';
import { nearest } from '../../shared/spec/syntax/words.ts';
import { COMMANDS, HIDDEN_COMMANDS } from './index.ts';

const SYNONYMS: Readonly<Record<string, string>> = { list: 'ls', remove: 'rm', log: 'logs' };
/** Commands of other tools that have another name here. */
const EQUIVALENTS: ReadonlyMap<string, readonly string[]> = new Map([
  ['swarm', ['cluster']],
  ['status', ['problems', 'stack ps', 'cluster status']],
]);

const isCommand = (id: string): boolean => Object.hasOwn(COMMANDS, id);
/** The words that can follow these. */
function commandsOf(topic: readonly string[]): readonly string[] {
  const ids = Object.keys(COMMANDS).filter((id) => id.startsWith(`${topic.join(':')}:`));
  return [...new Set(ids.map((id) => id.split(':')[topic.length]!))];
}

/** The words for a run. @throws CommandError for those that name no command, with one that is near */
export function commandWords(typed: readonly string[]): readonly string[] {
  const [first, second = '', ...rest] = typed;
  if (first === undefined || first === '-h') return ['--help'];
  if (first === 'version' || first === '-v') return ['--version'];
  if (first === 'help')
    return [...commandWords(typed.slice(1)), ...(second === '' ? [] : ['--help'])];
  if (first.startsWith('-')) return typed;
  if (isCommand(first)) return second === '-h' ? [first, '--help', ...rest] : typed;
  if (commandsOf([first]).length === 0)
    throw notFound(first, firstWords(), '', suggestionsFor(first));
  return wordsIn([first], typed.slice(1));
}

/** `named` is a topic or a command. */
function wordsIn(named: readonly string[], typed: readonly string[]): readonly string[] {
  const [next = '', ...rest] = typed;
  if (next === '-h') return [...named, '--help', ...rest];
  const known = commandsOf(named);
  if (known.length === 0 || next === '' || next.startsWith('-')) return [...named, ...typed];
  const verb = known.includes(next) ? next : (SYNONYMS[next] ?? next);
  if (!known.includes(verb)) throw notFound(next, known, ` of ${named.join(' ')}`);
  return wordsIn([...named, verb], rest);
}

const firstWords = (): readonly string[] =>
  [...new Set(Object.keys(COMMANDS).map((id) => id.split(':')[0]!))].filter(
    (word) => !HIDDEN_COMMANDS.includes(word),
  );

/** The word may be misspelled, or a subcommand without its topic, such as `scale`. */
function suggestionsFor(word: string): readonly string[] {
  const names = Object.keys(COMMANDS).map((id) => id.split(':'));
  const verbs = names.flatMap((name) => name[1] ?? []);
  const meant = nearest(word, [...firstWords(), ...EQUIVALENTS.keys(), ...verbs]);
  if (meant === undefined) return [];
  if (firstWords().includes(meant)) return [meant];
  const topics = new Set(names.flatMap(([topic, verb]) => (verb === meant ? topic : [])));
  return EQUIVALENTS.get(meant) ?? Array.from(topics, (topic) => `${topic} ${meant}`);
}

function notFound(
  word: string,
  known: readonly string[],
  where: string,
  suggestions: readonly string[] = [],
): CommandError {
  const meant = suggestions.join(', ').replace(/, (?=[^,]*$)/, ' or ') || nearest(word, known);
  const hint =
    meant === undefined ? `available commands: ${known.join(', ')}` : `did you mean ${meant}?`;
  return new CommandError(`"${word}" is not a command${where}; ${hint}`, ExitCode.USAGE);
}
