/** Where every run begins, from source and from the single file alike. Little is loaded before it is needed. */
import { helpUnknownUser } from './unknown-user.ts';
import { isVersionAsked, versionLine } from './version.ts';

/** Runs the command that the words after `skein` name. */
export async function start(words: string[]): Promise<void> {
  if (isVersionAsked(words)) {
    process.stdout.write(versionLine());
    return;
  }
  helpUnknownUser();
  // bin/skein has seen to that, and oclif would load fifty files for it.
  process.env['OCLIF_DISABLE_ENGINE_WARNING'] ??= 'true';
  // Nor is there a file of colours for it to look for.
  process.env['SKEIN_DISABLE_THEME'] ??= 'true';
  const { main } = await import('./commands/main.ts');
  process.exitCode = await main(words);
}
