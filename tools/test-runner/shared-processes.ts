/** Loading and compiling the modules takes longer than many a test file, so the files of an area share a process. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT, stageOf } from './stages.ts';
import { medianSeconds } from './times.ts';

/** The folder whose files share a process. The largest parts of `src/main` have their own, and so run side by side. */
const AREA =
  /^(?:src\/main\/(?:cluster|commands|orchestration|status)|src\/\w+|test\/sim\/[\w-]+|test\/sim|test)(?=\/)/;

/** Integration tests take longer, so their groups are smaller. */
const COMPONENT = /^(?:src\/\w+\/[\w-]+|test)(?=\/)/;

/** Other files would disturb one that measures the whole process, or replaces its clock or other globals. */
const NEEDS_OWN_PROCESS =
  /\bprocess\.(?:getActiveResourcesInfo|memoryUsage)\b|\b(?:isKeptAlive|workOfLife)\b|\bmock\.\w+\((?:globalThis|performance|process|Abort)/;

const SUFFIX = '.shared.mjs';

/** Whether this is a script of `shareProcesses`. Each of its tests is a file, and has the file's path as its name. */
export const isSharedScript = (path: string): boolean => path.endsWith(SUFFIX);

function groupOf(file: string): string {
  const stage = stageOf(file);
  const canShare =
    stage !== 'e2e' &&
    stage !== 'smoke' &&
    !NEEDS_OWN_PROCESS.test(readFileSync(join(ROOT, file), 'utf8'));
  const area = canShare ? (stage === 'integration' ? COMPONENT : AREA).exec(file)?.[0] : undefined;
  return area?.replaceAll('/', '-') ?? file;
}

/**
 * Each file starts with the process's original variables and directory. The compile cache is written after each file, because Node
 * would wait for the exit, and the other processes would meanwhile strip the same modules of their types.
 */
const PREAMBLE = `import { flushCompileCache } from 'node:module';
import { test } from 'node:test';
const variables = { ...process.env };
const directory = process.cwd();
function tidy() {
  for (const name of Object.keys(process.env)) if (!(name in variables)) delete process.env[name];
  Object.assign(process.env, variables);
  process.chdir(directory);
  flushCompileCache();
}
`;

/** The suite collects the file's tests and hooks. The test around it delays the import until the file's turn. */
function testOf(file: string): string {
  const [name, url] = [file, pathToFileURL(join(ROOT, file))].map((text) => JSON.stringify(text));
  return `test(${name}, (t) => { t.after(tidy); return test.suite(${name}, () => import(${url})); });\n`;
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
      writeFileSync(script, PREAMBLE + group.map(testOf).join(''));
      return script;
    });
}
