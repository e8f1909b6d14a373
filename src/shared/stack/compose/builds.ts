/** Reads the `build` key of Compose services. */
import { scopedName } from '../../model/stack-names.ts';
import { resolve } from 'node:path';
import { imageComponent, withTag } from '../../spec/image-names.ts';
import { SyntaxProblem } from '../../spec/syntax/problem.ts';
import {
  type Build,
  type BuildScope,
  type BuildSecret,
  defaultImage,
  IMAGE_CONTEXT,
  PLATFORM,
  type Recipe,
} from '../build.ts';
import type { Outside } from '../outside.ts';
import { problemLines } from '../problems.ts';
import {
  flag,
  keys,
  list,
  matching,
  names,
  type Names,
  orNothing,
  type Output,
  text,
} from '../source/shapes.ts';
import type { Entry, SourcePosition, Tree } from '../source/tree.ts';
import { Diagnostics } from './diagnostics.ts';
import { isUrl } from './project/paths.ts';
import {
  entriesAt,
  entriesOf,
  itemsOf,
  textAt,
  textOf,
  withEach,
  withEntries,
  without,
  wordOf,
} from './trees.ts';

const pairs = names(orNothing(text()));

/** In long form, and without `secrets`, whose items are looked up with their positions. */
const BUILD = keys({
  context: text('a path or URL'),
  dockerfile: text('a path'),
  dockerfile_inline: text(),
  target: text('the name of a stage'),
  network: text(),
  args: pairs,
  labels: pairs,
  additional_contexts: names(text('a path or URL')),
  ssh: pairs,
  platforms: list(matching(PLATFORM, 'a platform such as linux/amd64')),
  cache_from: list(text()),
  no_cache: flag,
  pull: flag,
});

const IGNORED = [
  'cache_to',
  'entitlements',
  'extra_hosts',
  'isolation',
  'no_cache_filter',
  'privileged',
  'provenance',
  'sbom',
  'shm_size',
  'tags',
  'ulimits',
];
const KNOWN = [...Object.keys(BUILD.parts), 'secrets', ...IGNORED];

type Reading = {
  readonly stack: string;
  readonly scope: BuildScope | undefined;
  /** As `withPreviewImages` returns it. */
  readonly replaced: ReadonlyMap<string, string>;
  readonly outside: Outside;
  readonly diagnostics: Diagnostics;
};

function filesOf(tree: Tree): readonly string[] {
  const inner = entriesOf(tree)
    .values()
    .map(({ value }) => value);
  return [tree.place.file, ...[...(tree.kind === 'list' ? tree.items : inner)].flatMap(filesOf)];
}

/**
 * Takes the builds out of a file. In the returned file, each service that can be built has an `image` and no `build`.
 * A `build` that may not be needed stays in the file if it has errors: the service can still run its `image`.
 */
export function takeBuilds(
  file: Tree,
  reading: Reading,
): { readonly rest: Tree; readonly builds: readonly Build[] } {
  const builds: Build[] = [];
  const buildSecrets = new Set<string>();
  const rest = withEach(file, 'services', (service, key) => {
    const entry = entriesOf(service).get('build');
    const image = textOf(service, 'image');
    if (entry === undefined || entry.value.kind === 'nothing') return service;
    if (reading.scope === undefined) return service;
    const isForced = reading.scope === 'all' || textOf(service, 'pull_policy') === 'build';
    const replaces = reading.replaced.get(key);
    const hasImageKey = image !== undefined && replaces === undefined;
    const isOptional = hasImageKey && !isForced;
    const diagnostics = isOptional ? new Diagnostics() : reading.diagnostics;
    const read = new BuildReader(file, entry, { ...reading, diagnostics }).read();
    if (isOptional && diagnostics.problems.length > 0) return service;
    const local = localImage(reading.stack, key, service);
    const platform = PLATFORM.exec(textOf(service, 'platform') ?? '')?.[0];
    builds.push({
      key,
      service: scopedName(reading.stack, key),
      repository: `${imageComponent(reading.stack)}/${imageComponent(key)}`,
      image: withTag(local),
      hasImageKey,
      ...(replaces !== undefined && { replaces }),
      ...(platform !== undefined && { platform }),
      ...(isOptional && { unlessPulled: { notes: problemLines(diagnostics.notes) } }),
      ...read,
      written: {
        key,
        files: Array.from(new Set(filesOf(entry.value)), (source) =>
          reading.outside.sourcePath(source),
        ),
      },
      project: reading.outside.project,
    });
    for (const source of secretsOf(entry.value)) buildSecrets.add(source);
    const others = without(
      platform === undefined || isOptional ? service : without(service, 'platform'),
      'build',
    );
    if (image !== undefined) return others;
    const { place } = entry;
    return withEntries(others, [['image', { place, value: textAt(place, local) }]]);
  });
  return { rest: withoutUnmounted(rest, buildSecrets), builds: inOrder(file, builds) };
}

const servicesOf = (file: Tree) => entriesOf(entriesOf(file).get('services')?.value);

/** Each build after those of the services that it depends on, also through services that are not built. */
function inOrder(file: Tree, builds: readonly Build[]): readonly Build[] {
  const byKey = new Map(builds.map((build) => [build.key, build]));
  const seen = new Set<string>();
  const ordered: Build[] = [];
  const visit = (key: string): void => {
    if (seen.has(key)) return;
    seen.add(key);
    const needs = entriesOf(servicesOf(file).get(key)?.value).get('depends_on')?.value;
    for (const name of entriesOf(needs).keys()) visit(name);
    const build = byKey.get(key);
    if (build !== undefined) ordered.push(build);
  };
  for (const { key } of builds) visit(key);
  return ordered;
}

const keeping = (tree: Tree, kept: readonly string[]): Tree =>
  entriesAt(
    tree.place,
    [...entriesOf(tree)].filter(([key]) => kept.includes(key)),
  );

/** The parts of a file that builds read. */
export const buildParts = (file: Tree): Tree =>
  withEach(keeping(file, ['name', 'services', 'secrets']), 'services', (service) =>
    service.kind === 'entries'
      ? keeping(service, ['build', 'image', 'platform', 'depends_on'])
      : service,
  );

const localImage = (stack: string, key: string, service: Tree): string =>
  textOf(service, 'image') ?? defaultImage(stack, key);

const sourceOf = (item: Tree): string | undefined => wordOf(item) ?? textOf(item, 'source');

const secretsOf = (tree: Tree): readonly string[] =>
  itemsOf(entriesOf(tree).get('secrets')?.value).flatMap((item) => sourceOf(item) ?? []);

/** A secret that only builds use is not stored in the cluster. */
function withoutUnmounted(file: Tree, buildSecrets: ReadonlySet<string>): Tree {
  const section = entriesOf(file).get('secrets');
  if (section?.value.kind !== 'entries' || buildSecrets.size === 0) return file;
  const services = servicesOf(file).values();
  const mounted = new Set(services.flatMap(({ value }) => secretsOf(value)));
  const kept = [...section.value.entries].filter(
    ([name]) => mounted.has(name) || !buildSecrets.has(name),
  );
  return withEntries(file, [
    ['secrets', { ...section, value: entriesAt(section.value.place, kept) }],
  ]);
}

class BuildReader {
  readonly #file: Tree;
  readonly #stack: string;
  readonly #entry: Entry;
  readonly #outside: Outside;
  readonly #diagnostics: Diagnostics;

  constructor(file: Tree, entry: Entry, { stack, outside, diagnostics }: Reading) {
    this.#stack = stack;
    this.#file = file;
    this.#entry = entry;
    this.#outside = outside;
    this.#diagnostics = diagnostics;
  }

  read(): { readonly recipe: Recipe; readonly platforms: readonly string[] } {
    const written = this.#written();
    const { dockerfile, dockerfile_inline: dockerfileInline } = written;
    if (dockerfile !== undefined && dockerfileInline !== undefined) {
      this.#wrong('dockerfile_inline', 'use either dockerfile or dockerfile_inline, not both');
    }
    const context = this.#location('context', written.context ?? '.');
    const { valueOf } = this.#outside.variablesAt(this.#entry.place);
    const recipe: Recipe = {
      context,
      dockerfile:
        dockerfile === undefined || isUrl(context) ? dockerfile : resolve(context, dockerfile),
      dockerfileInline,
      target: written.target || undefined,
      network: written.network || undefined,
      args: pairTexts(written.args, (value, name) => value ?? valueOf(name)),
      labels: pairTexts(written.labels, (value) => value ?? ''),
      additionalContexts: pairTexts(written.additional_contexts, (value) =>
        this.#location('additional_contexts', value ?? '.'),
      ),
      secrets: this.#secrets(),
      ssh: [...(written.ssh ?? [])].map(([id, path]) =>
        path ? `${id}=${this.#path('ssh', path)}` : id,
      ),
      cacheFrom: (written.cache_from ?? []).flatMap((each) => each ?? []),
      noCache: written.no_cache ?? false,
      pull: written.pull ?? false,
    };
    return { recipe, platforms: [...new Set(written.platforms?.flatMap((each) => each ?? []))] };
  }

  #written(): Output<typeof BUILD> {
    const { place, value } = this.#entry;
    const all = this.#diagnostics.entries(
      value,
      '"build": expected a path, or keys such as context',
    );
    const read = [...all].filter(([key, entry]) => {
      if (IGNORED.includes(key)) {
        const instead = 'if the image needs it, use "docker build" and "skein image push"';
        this.#diagnostics.lost(entry.place, `build.${key}`, instead);
      } else if (!KNOWN.includes(key) && !key.startsWith('x-')) {
        this.#diagnostics.unknown(entry.place, key, KNOWN);
      }
      return Object.hasOwn(BUILD.parts, key);
    });
    const spot = { name: 'build', place, problems: this.#diagnostics.problems };
    return BUILD.read(entriesAt(place, read), spot) ?? {};
  }

  #wrong(key: string, message: string): void {
    const { place } = entriesOf(this.#entry.value).get(key) ?? this.#entry;
    this.#diagnostics.wrong(place, `"${key}": ${message}`);
  }

  #location(key: string, written: string): string {
    const [, name] = /^service:(.*)/.exec(written) ?? [];
    if (name === undefined) return isUrl(written) ? written : this.#path(key, written);
    const service = servicesOf(this.#file).get(name)?.value;
    if (key === 'context') this.#wrong(key, `"${written}" is valid only in additional_contexts`);
    else if (service === undefined) {
      this.#wrong(key, `service "${name}" is not defined, or its profile is not active`);
    } else return IMAGE_CONTEXT + withTag(localImage(this.#stack, name, service));
    return written;
  }

  #path(key: string, written: string): string {
    try {
      this.#outside.refuseDotEnv(written);
      return this.#outside.pathOf(written);
    } catch (error) {
      if (!(error instanceof SyntaxProblem)) throw error;
      this.#wrong(key, error.message);
      return written;
    }
  }

  #secrets(): readonly BuildSecret[] {
    const value = entriesOf(this.#entry.value).get('secrets')?.value;
    if (value?.kind === 'entries') this.#wrong('secrets', 'expected a list');
    return itemsOf(value).flatMap((item) => {
      const source = sourceOf(item);
      if (source !== undefined) {
        return this.#secret(source, textOf(item, 'target') ?? source, item.place) ?? [];
      }
      this.#diagnostics.wrong(item.place, '"secrets": expected a name, or source and target');
      return [];
    });
  }

  #secret(source: string, id: string, place: SourcePosition): BuildSecret | undefined {
    const declared = entriesOf(entriesOf(this.#file).get('secrets')?.value);
    const secret = declared.get(source)?.value;
    if (secret === undefined) {
      const message = `"${source}" is not defined under the top-level secrets; declare it there with file or environment`;
      this.#diagnostics.wrong(place, message);
      return undefined;
    }
    const file = textOf(secret, 'file');
    if (file !== undefined) return { id, file: this.#path('secrets', file) };
    const variable = textOf(secret, 'environment');
    const value =
      variable === undefined ? textOf(secret, 'content') : this.#outside.valueOf(variable);
    if (value !== undefined) return { id, value };
    const cause =
      variable === undefined
        ? 'a build cannot read the secrets of the cluster; declare it with file or environment'
        : `the variable ${variable} is not set; set it in the environment or in .env`;
    this.#diagnostics.wrong(place, `cannot use the secret "${source}" in a build: ${cause}`);
    return undefined;
  }
}

/** `NAME=VALUE` for each name to which `valueOf` gives a value. */
const pairTexts = (
  written: Names<string | null> | undefined,
  valueOf: (value: string | null | undefined, name: string) => string | undefined,
): readonly string[] =>
  [...(written ?? [])].flatMap(([name, each]) => {
    const value = valueOf(each, name);
    return value === undefined ? [] : `${name}=${value}`;
  });
