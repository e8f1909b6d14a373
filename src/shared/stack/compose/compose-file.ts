/** Compose files: what one or several of them, the later over the earlier, wish of a cluster. */
import { scopedName, STACK_LABEL, stackNameProblem } from '../../model/stack-names.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { Build, BuildScope } from '../build.ts';
import { type DesiredCluster, servicesProblems, desiredIn } from '../cluster-file.ts';
import { NOT_FETCHED, Outside, type FileContext } from '../outside.ts';
import { ConfigError } from '../problems.ts';
import type { Lookup } from '../source/env-file.ts';
import { type Problem, type Tree, treeAt } from '../source/tree.ts';
import { typographyIn } from '../source/typography.ts';
import { StoredVariables } from '../stored-variables.ts';
import { withBracesAsWritten } from './braces.ts';
import { buildParts, takeBuilds } from './builds.ts';
import { composeOnlyIn } from './compose-only.ts';
import { withDirectKeys } from './direct-keys.ts';
import { asDockerWrites } from './docker-form.ts';
import { withFieldKeys } from './field-keys.ts';
import { Files } from './project/files.ts';
import { lowered } from './lowering.ts';
import { nameInCluster, networkName } from './objects.ts';
import { withPreviewImages } from './preview-images.ts';
import { activeProfiles, profilesOf, withProfiles } from './project/profiles.ts';
import { Project, type ProjectOptions, type Source } from './project/project.ts';
import { PROJECT_NAME, projectName } from './project/project-name.ts';
import { Diagnostics } from './diagnostics.ts';
import { entriesOf, itemsOf, textOf, withEach, wordOf } from './trees.ts';
import { mountOptionsIn } from './mount-options.ts';
import { serviceVariablesIn } from './project/service-variables.ts';
import { withoutStacksKey } from './project/stacks-key.ts';
import { type ProjectTrees, unsetValuesIn } from './project/unset-values.ts';
import { errorsIn } from './project/value-errors.ts';
import { withIncludedContent, withVariableFiles } from './project/variable-files.ts';
import { applyVariablesKey, variablesKeyIn } from './project/variables-key.ts';
import { withStackNames } from './route-key.ts';
import { withJoins } from './joins.ts';
import { stackPolicyIn } from './stack-data.ts';

export type ComposeOptions = ProjectOptions & {
  /** The stack's name; the file's own, or that of its folder, when it is not given. */
  readonly name?: string;
  /** Services whose profiles are active too. */
  readonly targets?: readonly string[];
  /** Undefined if the caller builds no images. Each service then needs `image`. */
  readonly builds?: BuildScope;
};

type Sources = readonly [Source, ...Source[]];

type Loaded = {
  /** The files as one, in long form, with the services of the active profiles. */
  readonly tree: Tree;
  /** The same before its env files were read. */
  readonly active: Tree;
  readonly inactiveProfiles: NonNullable<DesiredCluster['inactiveProfiles']>;
  readonly path: string;
  readonly stack: string;
  readonly outside: Outside;
  readonly project: Project;
  readonly diagnostics: Diagnostics;
  readonly scope: BuildScope | undefined;
  readonly replaced: ReadonlyMap<string, string>;
};

/** @throws ConfigError for a file that is not YAML or exceeds a limit; other errors are in `diagnostics` */
export function loadComposeFiles(
  sources: Sources,
  around: FileContext,
  options: ComposeOptions,
  select = (tree: Tree): Tree => tree,
): Loaded {
  const [{ path }] = sources;
  const { keepsVariables = false } = options;
  const diagnostics = new Diagnostics();
  const { problems, notes } = diagnostics;
  const outside = new Outside(path, around, problems, notes);
  const files = new Files(outside, problems);
  const written = sources.flatMap((source) => files.parse(source));
  const parsed = withoutStacksKey(written, around);
  const keyErrors = applyVariablesKey(parsed, outside);
  if (keyErrors.length > 0) throw new ConfigError(keyErrors);
  const hasVariablesKey = parsed.some((file) => variablesKeyIn(file) !== undefined);
  const stack = options.name ?? projectName(parsed, path, outside, notes);
  const variables: Lookup = (name) =>
    name === PROJECT_NAME ? outside.valueOf(name) || stack : outside.valueOf(name);
  const project = new Project({ outside, files, problems, keepsVariables, parsed });
  const profiles = activeProfiles(options.profiles, outside.valueOf('COMPOSE_PROFILES'));
  const merged = project.load(variables);
  const selected = withProfiles(merged, profiles.union(profilesOf(merged, options.targets)));
  const inactiveProfiles = Object.fromEntries(
    [...entriesOf(treeAt(merged, ['services'])).keys()]
      .filter((key) => treeAt(selected, ['services', key]) === undefined)
      .map((key) => [scopedName(stack, key), [...profilesOf(merged, [key])]]),
  );
  const active = select(selected);
  for (const error of errorsIn(active)) problems.push(error);
  if (hasVariablesKey && [...problems, ...profileErrors(merged)].some(isNotFetched))
    outside.needStored();
  const read = keepsVariables
    ? active
    : withEach(active, 'services', (service, name) =>
        withVariableFiles(service, outside, {
          project: variables,
          included: project.variablesOf('services', name),
        }),
      );
  const images =
    around.isPreview === true
      ? withPreviewImages(read, stack)
      : { tree: read, replaced: new Map<string, string>() };
  const scope = options.builds;
  return { ...images, active, inactiveProfiles, path, stack, outside, project, diagnostics, scope };
}

const isNotFetched = ({ text }: Problem): boolean => text === NOT_FETCHED;

/** A service whose profile is unknown counts as inactive, so its errors are not reported. */
const profileErrors = (file: Tree): readonly Problem[] =>
  [...entriesOf(treeAt(file, ['services'])).values()]
    .flatMap(({ value }) => treeAt(value, ['profiles']) ?? [])
    .flatMap(errorsIn);

/** @throws ConfigError with everything that is wrong */
export const readComposeFiles = (
  sources: Sources,
  around: FileContext,
  options: ComposeOptions,
): DesiredCluster => stackOf(loadComposeFiles(sources, around, options));

/** Needs none of the files and variables that only a deploy reads. @throws ConfigError */
export function readBuilds(
  sources: Sources,
  around: FileContext,
  options: ComposeOptions,
): {
  readonly builds: readonly Build[];
  readonly notes: readonly Problem[];
  /** The `image` keys, by the services' names in the cluster. */
  readonly images: ReadonlyMap<string, string | undefined>;
} {
  const loaded = loadComposeFiles(sources, around, { ...options, builds: 'all' }, buildParts);
  const { problems, notes } = loaded.diagnostics;
  problems.push(...servicesProblems(loaded.tree));
  const { builds } = takeBuilds(loaded.tree, loaded);
  if (problems.length > 0) throw new ConfigError([...problems, ...notes]);
  const services = [...entriesOf(entriesOf(loaded.tree).get('services')?.value)];
  const images = new Map(
    services.map(([key, { value }]) => [scopedName(loaded.stack, key), textOf(value, 'image')]),
  );
  return { builds, notes, images };
}

/** @throws ConfigError with everything that is wrong */
export function stackOf(loaded: Loaded): DesiredCluster {
  const { active, inactiveProfiles, path, stack, outside, project, diagnostics } = loaded;
  const { problems, notes } = diagnostics;
  const tree = withIncludedPayloads(loaded.tree, outside, project);
  const nameProblem = stackNameProblem(stack);
  if (nameProblem !== undefined) {
    const { place } = entriesOf(tree).get('name') ?? tree;
    diagnostics.wrong(place, nameProblem);
  }
  problems.push(...servicesProblems(tree));
  for (const note of typographyIn(tree)) notes.push(note);
  const context = contextIn(tree, diagnostics);
  const { rest, builds } = takeBuilds(tree, loaded);
  const cluster = lowered(rest, stack, diagnostics, outside.budget);
  const stackPolicy = stackPolicyIn(tree, cluster, diagnostics);
  const byName = new Map(
    Array.from(entriesOf(treeAt(tree, ['services'])), ([key, { value }]) => [
      scopedName(stack, key),
      value,
    ]),
  );
  const extend = (spec: ServiceSpec): ServiceSpec => {
    const service = byName.get(spec.annotations.name);
    if (service === undefined) return spec;
    const literal = withBracesAsWritten(spec, outside.relativeBinds, (text) =>
      diagnostics.note(service.place, text),
    );
    const direct = withFieldKeys(withDirectKeys(literal, service, problems), service, diagnostics);
    const written = withJoins(direct, service, { tree, stack, diagnostics });
    return withStackNames(written, service, { tree, stack, diagnostics });
  };
  const desired = desiredOrNotes(
    () => desiredIn(cluster, { path, outside, problems, extend }),
    notes,
  );
  const services = desired.services.map((spec) =>
    asDockerWrites(spec, treeAt(cluster, ['services', spec.annotations.name])),
  );
  const builtImages = builtImagesIn(tree);
  const composeOnly = composeOnlyIn(byName, stack, builtImages);
  const mountOptions = mountOptionsIn(byName);
  return {
    ...desired,
    services,
    name: stack,
    owner: { label: STACK_LABEL, value: stack },
    notes,
    builtImages,
    inactiveProfiles,
    shortBindSources: shortBindsIn(tree).map((source) => outside.pathOf(source)),
    ...(mountOptions.length > 0 && { mountOptions }),
    ...(builds.length > 0 && { builds }),
    ...(Object.keys(composeOnly).length > 0 && { composeOnly }),
    ...variablesIn({ stack, tree, written: active }, outside),
    ...(stackPolicy && { stackPolicy }),
    ...(context !== undefined && { context }),
  };
}

function variablesIn(
  project: ProjectTrees,
  outside: Outside,
): Pick<DesiredCluster, 'unsetValues' | 'serviceVariables' | 'usesStoredVariables'> {
  const unsetValues = unsetValuesIn(project, outside.unset);
  const serviceVariables = serviceVariablesIn(project, outside);
  return {
    ...(unsetValues.length > 0 && { unsetValues }),
    ...(serviceVariables.length > 0 && { serviceVariables }),
    ...(outside.project.hasStoredVariables && { usesStoredVariables: true }),
  };
}

const withIncludedPayloads = (tree: Tree, outside: Outside, project: Project): Tree =>
  ['secrets', 'configs'].reduce(
    (file, kind) =>
      withEach(file, kind, (payload, name) =>
        withIncludedContent(payload, outside, project.variablesOf(kind, name)),
      ),
    tree,
  );

export type ProjectSummary = {
  readonly stack: string;
  /** `x-skein.context`. */
  readonly context: string | undefined;
  /** Whether the files have `x-skein.variables: cluster`. */
  readonly usesStoredVariables: boolean;
  /** Whether the context has a variable that is not set, and which an absent env file may set. */
  readonly isContextDefault: boolean;
  /** The objects' names in the cluster, by their keys in the files, in any profile. */
  readonly names: Readonly<
    Record<'services' | 'networks' | 'volumes' | 'secrets' | 'configs', ReadonlyMap<string, string>>
  >;
};

/**
 * For commands that deploy nothing, and so need neither the services' variables nor their files.
 *
 * @throws ConfigError if the stack or the cluster cannot be determined
 */
export function readSummary(sources: Sources, around: FileContext): ProjectSummary {
  const offline = { ...around, stored: new StoredVariables() };
  const { tree, stack, outside } = loadComposeFiles(sources, offline, { profiles: ['*'] });
  const diagnostics = new Diagnostics();
  const context = contextIn(tree, diagnostics);
  const name = entriesOf(tree).get('name')?.value;
  const problems = [
    ...outside.envFileProblems(),
    ...(name ? errorsIn(name) : []),
    ...diagnostics.problems,
  ];
  if (problems.length > 0) throw new ConfigError(problems);
  const namesOf = (
    section: string,
    nameOf = nameInCluster,
  ): readonly (readonly [string, string])[] =>
    [...entriesOf(entriesOf(tree).get(section)?.value)]
      .filter(([, { value }]) => !hasStoredName(value))
      .map(([key, { value }]) => [key, nameOf(value, key, stack)]);
  const names = {
    services: new Map(namesOf('services', (_, key) => scopedName(stack, key))),
    networks: new Map([
      ['default', scopedName(stack, 'default')],
      ...namesOf('networks', networkName),
    ]),
    volumes: new Map(namesOf('volumes')),
    secrets: new Map(namesOf('secrets')),
    configs: new Map(namesOf('configs')),
  };
  const written = treeAt(tree, ['x-skein', 'context']);
  const uses = written === undefined ? [] : outside.uses.at(written.place);
  const isContextDefault = uses.some(({ fallback }) => fallback !== undefined);
  return {
    stack,
    context,
    isContextDefault,
    usesStoredVariables: offline.stored.isRequested,
    names,
  };
}

/** Such an object has no short name, because a guess could name another object. */
const hasStoredName = (object: Tree): boolean =>
  ['name', 'external']
    .flatMap((key) => treeAt(object, [key]) ?? [])
    .flatMap(errorsIn)
    .some(isNotFetched);

/** An empty value is an error: an unset variable must not select the current context. */
function contextIn(file: Tree, diagnostics: Diagnostics): string | undefined {
  const entry = entriesOf(entriesOf(file).get('x-skein')?.value).get('context');
  if (entry === undefined) return undefined;
  const name = wordOf(entry.value) ?? '';
  if (name === '')
    diagnostics.wrong(entry.place, 'x-skein.context: expected the name of a context');
  return name;
}

/** Without sources that are templates, which only a task can fill in. */
const shortBindsIn = (file: Tree): readonly string[] =>
  [...entriesOf(entriesOf(file).get('services')?.value).values()]
    .flatMap(({ value }) => itemsOf(entriesOf(value).get('volumes')?.value))
    .flatMap((item) => /^([./~][^:{]*):/.exec(wordOf(item) ?? '')?.[1] ?? []);

const builtImagesIn = (file: Tree): readonly string[] =>
  [...entriesOf(entriesOf(file).get('services')?.value).values()]
    .filter(({ value }) => entriesOf(value).has('build'))
    .flatMap(({ value }) => textOf(value, 'image') ?? []);

/** A note can explain an error: an unset variable leaves an empty value. */
function desiredOrNotes<T>(desired: () => T, notes: readonly Problem[]): T {
  try {
    return desired();
  } catch (error) {
    if (error instanceof ConfigError) throw new ConfigError([...error.problems, ...notes]);
    throw error;
  }
}
