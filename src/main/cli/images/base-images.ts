/** Finds the images that a build reads, so that those of other services are built first. */
import { readFileSync, statSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { canonicalImage } from '../../../shared/spec/image-names.ts';
import { type Build, IMAGE_CONTEXT, type Recipe } from '../../../shared/stack/build.ts';
import { reading } from '../command-error.ts';

/** Empty if the context is a URL, or if the file is missing, which Docker reports. */
export function dockerfileOf({ context, dockerfile, dockerfileInline }: Recipe): string {
  if (dockerfileInline !== undefined) return dockerfileInline;
  if (!isAbsolute(context)) return '';
  const path = dockerfile ?? join(context, 'Dockerfile');
  return reading(path, () =>
    statSync(path, { throwIfNoEntry: false })?.isFile() ? readFileSync(path, 'utf8') : '',
  );
}

export function pairOf(text: string): readonly [string, string] {
  const [name = '', ...rest] = text.split('=');
  return [name, rest.join('=')];
}

/** The words of each line, after joining continued lines and dropping comments. */
export const instructionsOf = (dockerfile: string): readonly (readonly string[])[] =>
  dockerfile
    .replaceAll(/(?<=^|\n)[ \t]*(?:#.*)?\r?\n/g, '')
    .replaceAll(/\\[ \t]*\r?\n/g, '')
    .split('\n')
    .map((line) => line.trim().split(/\s+/));

/** Longer than any image name. It bounds arguments that repeat each other. */
const WORD_MAX = 512;

/** The images in `FROM`, `--from`, `--mount` and additional contexts. */
export function imagesRead(
  dockerfile: string,
  { args, additionalContexts }: Pick<Recipe, 'args' | 'additionalContexts'>,
): readonly string[] {
  const values = new Map(args.map(pairOf));
  const contexts = new Map(additionalContexts.map(pairOf));
  const stages = new Set(contexts.keys());
  const images = [...contexts.values()]
    .filter((each) => each.startsWith(IMAGE_CONTEXT))
    .map((each) => each.slice(IMAGE_CONTEXT.length));
  const expand = (word: string): string =>
    word
      .slice(0, WORD_MAX)
      .replaceAll(/["']/g, '')
      .replaceAll(/\$(\w+)/g, '$${$1}')
      .replaceAll(
        /\$\{(\w+)(?::?-([^}]*))?\}/g,
        (_, name: string, fallback?: string) => values.get(name) || (fallback ?? ''),
      )
      .slice(0, WORD_MAX);
  const read = (word = ''): void => {
    const name = expand(word);
    if (name !== '' && !stages.has(name.toLowerCase())) images.push(name);
  };
  for (const [instruction = '', ...words] of instructionsOf(dockerfile)) {
    if (/^ARG$/i.test(instruction)) {
      for (const [name, value] of words.map(pairOf)) {
        values.getOrInsert(name, expand(value));
      }
    } else if (/^FROM$/i.test(instruction)) {
      const [image, , stage = ''] = words.filter((word) => !word.startsWith('--'));
      read(image);
      stages.add(stage.toLowerCase());
    } else if (/^(?:COPY|RUN)$/i.test(instruction)) {
      for (const word of words) read(/^--(?:mount=(?:.*,)?)?from=([^,]+)/.exec(word)?.[1]);
    }
  }
  return images;
}

/** The names by which other builds may read a build's image. */
export const namesOf = ({ image, replaces }: Build): readonly string[] =>
  (replaces ? [image, replaces] : [image]).map((name) => canonicalImage(name));

/** Those of `builds` whose images this build reads. A build may start from an earlier image of its own name. */
export function basesOf(build: Build, builds: readonly Build[]): readonly Build[] {
  const { image, recipe } = build;
  const read = new Set(
    imagesRead(dockerfileOf(recipe), recipe).map((each) => canonicalImage(each)),
  );
  for (const name of namesOf(build)) read.delete(name);
  const contexts = imagesRead('', recipe).map((each) => canonicalImage(each));
  // Stages of one Dockerfile cannot be told apart here, so services that share it follow only `depends_on`.
  const isEarlierOrOther = (other: Build, at: number): boolean =>
    dockerfileOf(other.recipe) !== dockerfileOf(recipe) ||
    namesOf(other).some((name) => contexts.includes(name)) ||
    at < builds.findIndex((each) => each.image === image);
  return builds.filter(
    (other, at) => namesOf(other).some((name) => read.has(name)) && isEarlierOrOther(other, at),
  );
}

/** Makes a preview's recipe read the preview's own bases. A named context also replaces the image of a `FROM`. */
export function withOwnBases(recipe: Recipe, bases: readonly Build[]): Recipe {
  const own = new Map(
    bases.flatMap(({ replaces, image }) =>
      replaces ? [[canonicalImage(replaces), IMAGE_CONTEXT + image] as const] : [],
    ),
  );
  const written = recipe.additionalContexts.map(pairOf).map(([name, value]) => {
    const isImage = value.startsWith(IMAGE_CONTEXT);
    const base = isImage ? own.get(canonicalImage(value.slice(IMAGE_CONTEXT.length))) : undefined;
    return [name, base ?? value] as const;
  });
  return { ...recipe, additionalContexts: [...own, ...written].map((pair) => pair.join('=')) };
}
