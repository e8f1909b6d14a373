/**
 * Texts of a cluster file that are programs: `${NAME}` in them is a variable of the program, not of the
 * file. They are what follows the `-c` of a shell, a health check for the shell, and a file that begins
 * with `#!`.
 */
import { SyntaxProblem } from '../spec/syntax/problem.ts';
import { shellWords } from '../spec/syntax/words.ts';
import { type Text, type Tree, treeAt } from './source/tree.ts';

const INTERPRETER = /^(?:.*\/)?(?:(?:|ba|da|a|k|z|fi)sh|node|deno|bun|perl|ruby|python[\d.]*)$/;
const PROGRAM_FOLLOWS = /^-[a-z]*[ce]$/;

/** Configs may have variables of their own, in the language of the program that reads them. */
export const configTextsIn = (file: Tree): ReadonlySet<Tree> =>
  new Set(valuesIn(file, 'configs').flatMap((config) => textsOf(treeAt(config, ['content']))));

export function scriptsIn(file: Tree): ReadonlySet<Tree> {
  const scripts = [
    ...valuesIn(file, 'services').flatMap((service) => {
      const test = treeAt(service, ['healthcheck', 'test']);
      const isForShell =
        test?.kind === 'text' || (test?.kind === 'list' && isShellTest(test.items));
      return [
        ...programs([treeAt(service, ['entrypoint']), treeAt(service, ['command'])]),
        ...(isForShell ? textsOf(test) : programs([test])),
      ];
    }),
    ...[...valuesIn(file, 'secrets'), ...valuesIn(file, 'configs')]
      .flatMap((payload) => textsOf(treeAt(payload, ['content'])))
      .filter(({ text }) => text.startsWith('#!')),
  ];
  return new Set(scripts);
}

const isShellTest = ([first]: readonly Tree[]): boolean =>
  first?.kind === 'text' && first.text === 'CMD-SHELL';

/** The programs among the words of a command line. */
function programs(parts: readonly (Tree | undefined)[]): readonly Text[] {
  const words = parts.flatMap((part) =>
    textsOf(part).flatMap((text) =>
      (part?.kind === 'text' ? wordsOf(text.text) : [text.text]).map((word) => ({ word, text })),
    ),
  );
  const interpreter = words.findIndex(({ word }) => INTERPRETER.test(word));
  if (interpreter === -1) return [];
  return words
    .filter((_, at) => at > interpreter + 1 && PROGRAM_FOLLOWS.test(words[at - 1]?.word ?? ''))
    .map(({ text }) => text);
}

function wordsOf(line: string): readonly string[] {
  try {
    return shellWords(line);
  } catch (error) {
    if (error instanceof SyntaxProblem) return [];
    throw error;
  }
}

function textsOf(tree: Tree | undefined): readonly Text[] {
  if (tree?.kind === 'text') return [tree];
  return tree?.kind === 'list' ? tree.items.filter((item) => item.kind === 'text') : [];
}

function valuesIn(file: Tree, key: string): readonly Tree[] {
  const part = treeAt(file, [key]);
  return part?.kind === 'entries' ? [...part.entries.values()].map(({ value }) => value) : [];
}
