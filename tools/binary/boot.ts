/** The executable's first script. */
import { isVersionAsked, versionLine } from '../../src/main/version.ts';
import { load } from './load.ts';

/** The script of each command that does not run in the script `client`, by names such as `cluster/restore`. */
declare const SCRIPTS: Readonly<Record<string, string>>;

function scriptFor(words: readonly string[]): string {
  if (words[0] === '--traffic') return 'traffic';
  if (words[0] === '--unpause-containers') return 'guard';
  const names = [words[0] ?? '', words.slice(0, 2).join('/')];
  const last = names.findIndex((name) => Object.hasOwn(SCRIPTS, name));
  const end = words.indexOf('--');
  const isHelp =
    words[last + 1] === '-h' || (end === -1 ? words : words.slice(0, end)).includes('--help');
  // Help loads all commands, and runs none.
  return last === -1 || isHelp ? 'client' : (SCRIPTS[names[last] ?? ''] ?? 'client');
}

const words = process.argv.slice(2);
if (isVersionAsked(words)) process.stdout.write(versionLine());
else load(scriptFor(words));
