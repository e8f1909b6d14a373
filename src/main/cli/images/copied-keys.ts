/** Finds the key files that a build would copy (KEYF3). */
import { existsSync } from 'node:fs';
import { isAbsolute, join, posix, relative } from 'node:path';
import type { Build, Recipe } from '../../../shared/stack/build.ts';
import { keyFilesOf, pathBelow, realPathOf } from '../key-files/key-files.ts';
import { dockerfileOf, instructionsOf, pairOf } from './base-images.ts';
import { exclusionTest, ignoreAdvice, ignoreFileOf, patternOf } from './dockerignore.ts';

/** A path that an instruction reads, from the build context or from a named stage or context. */
type Read = {
  readonly from: string | undefined;
  readonly source: string;
  readonly excludes?: readonly string[];
};

function readsOf([instruction = '', ...words]: readonly string[]): readonly Read[] {
  if (/^ONBUILD$/i.test(instruction)) return readsOf(words);
  const start = words.findIndex((word) => !word.startsWith('--'));
  const flags = words.slice(0, start).map((word) => pairOf(word.replaceAll(/["']/g, '')));
  if (/^FROM$/i.test(instruction)) return [{ from: words[start] ?? '', source: '.' }];
  if (/^(?:COPY|ADD)$/i.test(instruction)) {
    const from = new Map(flags).get('--from');
    const rest = words.slice(start).join(' ');
    const sources = /^\[\s*"/.test(rest) ? (rest.match(/"[^"]*"/g) ?? []) : words.slice(start);
    const excludes = flags.flatMap(([name, value]) => (name === '--exclude' ? value : []));
    return sources
      .slice(0, -1)
      .map((source) => ({ from, excludes, source: source.replaceAll(/["']/g, '') }));
  }
  return flags.flatMap(([name, value]) => {
    const mount = new Map(value.toLowerCase().split(',').map(pairOf));
    if (name !== '--mount' || (mount.get('type') ?? 'bind') !== 'bind') return [];
    return { from: mount.get('from'), source: /(?:source|src)=([^,]*)/.exec(value)?.[1] ?? '.' };
  });
}

type Stage = { readonly names: readonly string[]; readonly reads: Read[] };

/** Expands the arguments that a stage has declared. Any other variable stays in the source. */
function stagesOf(dockerfile: string, { args }: Recipe): readonly Stage[] {
  const given = new Map(args.map(pairOf));
  const stages: Stage[] = [];
  const values = new Map<string, string>();
  const expand = (word: string): string =>
    word.replaceAll(
      /\$(?:(\w+)|\{(\w+)\})/g,
      (all, bare?: string, braced?: string) => values.get(bare ?? braced ?? '') || all,
    );
  for (const line of instructionsOf(dockerfile)) {
    const [instruction = '', ...words] = line;
    if (/^FROM$/i.test(instruction)) {
      const [, , name = ''] = words.filter((word) => !word.startsWith('--'));
      stages.push({ names: [name.toLowerCase(), `${stages.length}`], reads: [] });
      values.clear();
    }
    for (const [name, value] of words.map(pairOf)) {
      if (/^ARG$/i.test(instruction))
        values.set(name, given.get(name) ?? value.replaceAll(/["']/g, ''));
      else if (/^ENV$/i.test(instruction)) values.delete(name);
    }
    stages
      .at(-1)
      ?.reads.push(...readsOf(line).map((read) => ({ ...read, source: expand(read.source) })));
  }
  return stages;
}

/** The reads of the target, and of the stages that it needs. */
function readsFor(dockerfile: string, recipe: Recipe): readonly Read[] {
  const stages = stagesOf(dockerfile, recipe);
  const named = (name: string): readonly Stage[] =>
    stages.filter(({ names }) => name.includes('$') || names.includes(name.toLowerCase()));
  const targets = recipe.target ? named(recipe.target) : [];
  // A line of a here-document may look like the start of a stage.
  const needed = new Set(targets.length === 0 || dockerfile.includes('<<') ? stages : targets);
  for (const { reads } of needed)
    for (const stage of reads.flatMap(({ from }) => (from ? named(from) : []))) needed.add(stage);
  return [...needed].flatMap(({ reads }) => reads);
}

/** A source with a variable may be anything. Docker follows a link that a source names. */
function covers(directory: string, { source, excludes = [] }: Read, below: string): boolean {
  const path = posix.resolve('/', source).slice(1);
  const inSource = posix.relative(`/${path}`, `/${below}`);
  const isPlain = !/^(?:\.\.|$)/.test(inSource) && !excludes.some((it) => /[!$]/.test(it));
  if (isPlain && excludes.some((it) => patternOf(it.replace(/\/$/, '')).test(inSource)))
    return false;
  const target = relative(realPathOf(directory), realPathOf(join(directory, path)));
  return /[$\\]/.test(path) || [path, target].some((it) => it === '' || patternOf(it).test(below));
}

/**
 * Returns the lines of the refusal, or none.
 * @param bases the builds whose `ONBUILD` instructions may run in this one
 * @param usesBuildKit the legacy builder reads no ignore file but `.dockerignore`
 */
export async function copiedKeys(
  { key, recipe, project }: Build,
  bases: readonly Build[],
  usesBuildKit: () => Promise<boolean>,
): Promise<readonly string[]> {
  const dockerfile = dockerfileOf(recipe);
  const inherited = bases
    .flatMap((base) => instructionsOf(dockerfileOf(base.recipe)))
    .filter(([instruction = '']) => /^ONBUILD$/i.test(instruction));
  const reads = [...readsFor(dockerfile, recipe), ...inherited.flatMap(readsOf)];
  const isUnknown = dockerfile === '' || /^#\s*escape\s*=\s*`/im.test(dockerfile);
  const contexts = [[undefined, recipe.context] as const, ...recipe.additionalContexts.map(pairOf)];
  const lines: string[] = [];
  for (const [name, context] of contexts.filter(([, path]) => isAbsolute(path))) {
    const own = reads.filter(({ from }) =>
      name === undefined || from === undefined
        ? from === name
        : from.includes('$') || from.toLowerCase() === name.toLowerCase(),
    );
    const general = { context, dockerfile: undefined, dockerfileInline: '' };
    const tests = [general, name === undefined ? recipe : general].map(exclusionTest);
    const copied = (await keyFilesOf(project, context, (below) => tests.every((it) => it(below))))
      .flatMap((file) => (existsSync(file.path) && pathBelow(context, file)) || [])
      .filter((below) => isUnknown || own.some((read) => covers(context, read, below)));
    if (copied.length === 0) continue;
    const hasOwnRules = name === undefined && ignoreFileOf(recipe) !== ignoreFileOf(general);
    const rules = hasOwnRules && (await usesBuildKit()) ? recipe : general;
    const isExcluded = exclusionTest(rules);
    const exposed = copied.filter((below) => !isExcluded(below));
    if (exposed.length === 0) continue;
    lines.push(
      `cannot build the image of service ${key}: it would contain the secrets in ${exposed.join(', ')}`,
      ...ignoreAdvice(rules, exposed),
      '  If an image with these files has been deployed or pushed, rotate their secrets',
    );
  }
  return lines;
}
