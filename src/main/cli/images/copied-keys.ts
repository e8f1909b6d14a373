/** Finds the key files that a build would copy (KEYF3). */
import { existsSync } from 'node:fs';
import { isAbsolute, join, posix, relative } from 'node:path';
import type { Build } from '../../../shared/stack/build.ts';
import { keyFilesOf, pathBelow, realPathOf } from '../key-files/key-files.ts';
import { dockerfileOf, instructionsOf, pairOf } from './base-images.ts';
import { exclusionTest, ignoreAdvice, ignoreFileOf, patternOf } from './dockerignore.ts';

/** A path that an instruction reads, from the build context or from a named stage or context. */
type Read = { readonly from: string | undefined; readonly source: string };

function readsOf([instruction = '', ...words]: readonly string[]): readonly Read[] {
  if (/^ONBUILD$/i.test(instruction)) return readsOf(words);
  const start = words.findIndex((word) => !word.startsWith('--'));
  const flags = words.slice(0, start).map((word) => pairOf(word.replaceAll(/["']/g, '')));
  if (/^FROM$/i.test(instruction)) return [{ from: words[start] ?? '', source: '.' }];
  if (/^(?:COPY|ADD)$/i.test(instruction)) {
    const from = new Map(flags).get('--from');
    const rest = words.slice(start).join(' ');
    const sources = /^\[\s*"/.test(rest) ? (rest.match(/"[^"]*"/g) ?? []) : words.slice(start);
    return sources.slice(0, -1).map((source) => ({ from, source: source.replaceAll(/["']/g, '') }));
  }
  return flags.flatMap(([name, value]) => {
    const mount = new Map(value.toLowerCase().split(',').map(pairOf));
    if (name !== '--mount' || (mount.get('type') ?? 'bind') !== 'bind') return [];
    return { from: mount.get('from'), source: /(?:source|src)=([^,]*)/.exec(value)?.[1] ?? '.' };
  });
}

/** A source with a variable may be anything. Docker follows a link that a source names. */
function covers(directory: string, source: string, below: string): boolean {
  const path = posix.resolve('/', source).slice(1);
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
  const reads = [...instructionsOf(dockerfile), ...inherited].flatMap(readsOf);
  const isUnknown = dockerfile === '' || /^#\s*escape\s*=\s*`/im.test(dockerfile);
  const contexts = [[undefined, recipe.context] as const, ...recipe.additionalContexts.map(pairOf)];
  const lines: string[] = [];
  for (const [name, context] of contexts.filter(([, path]) => isAbsolute(path))) {
    const own = reads.filter(({ from }) =>
      name === undefined || from === undefined
        ? from === name
        : from.includes('$') || from.toLowerCase() === name.toLowerCase(),
    );
    const copied = (await keyFilesOf(project, context))
      .flatMap((file) => (existsSync(file.path) && pathBelow(context, file)) || [])
      .filter((below) => isUnknown || own.some(({ source }) => covers(context, source, below)));
    if (copied.length === 0) continue;
    const general = { context, dockerfile: undefined, dockerfileInline: '' };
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
