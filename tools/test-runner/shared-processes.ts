/** Loading and compiling the modules takes longer than most unit tests and many simulations, so the files of a component share a process. */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT, stageOf } from './stages.ts';
import { medianSeconds } from './times.ts';

/** A file that reads or changes the state of its process, such as variables, memory or timers, gets its own. */
const USES_PROCESS = /\b(?:process|performance|mock)\.\w|\b(?:globalThis|virtualTime)\b/;

const SUFFIX = '.shared.mjs';

/** Whether this is a script of `shareProcesses`. Each of its tests is a file, and has the file's path as its name. */
export const isSharedScript = (path: string): boolean => path.endsWith(SUFFIX);

function groupOf(file: string): string {
  const stage = stageOf(file);
  const canShare =
    (stage === 'sim' || (stage === 'unit' && file.startsWith('src/'))) &&
    !USES_PROCESS.test(readFileSync(join(ROOT, file), 'utf8'));
  return canShare ? dirname(file).split('/').slice(0, 3).join('-') : file;
}

/** The suite collects the file's tests and hooks. The test around it delays the import until the file's turn. */
function testOf(file: string): string {
  const [name, url] = [file, pathToFileURL(join(ROOT, file))].map((text) => JSON.stringify(text));
  return `test(${name}, () => test.suite(${name}, () => import(${url})));\n`;
}

const secondsOf = (group: readonly string[]): number =>
  group.reduce((sum, file) => sum + medianSeconds(file), 0);

/**
 * Writes a script for each group of files to `directory`, and returns what to run. The longest comes first, so that it
 * does not run by itself at the end.
 */
export function shareProcesses(files: readonly string[], directory: string): string[] {
  return [...Map.groupBy(files, groupOf)]
    .toSorted(([, a], [, b]) => secondsOf(b) - secondsOf(a))
    .flatMap(([name, group]) => {
      if (group.length === 1) return group;
      const script = join(directory, name + SUFFIX);
      writeFileSync(script, `import { test } from 'node:test';\n${group.map(testOf).join('')}`);
      return script;
    });
}
