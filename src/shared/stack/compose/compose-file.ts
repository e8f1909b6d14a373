/** Compose files: what one or several of them, the later over the earlier, wish of a cluster. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type ClusterWish, servicesProblems, wishIn } from '../cluster-file.ts';
import { Outside, type Surroundings } from '../outside.ts';
import { ConfigError } from '../problems.ts';
import { type Problem, type Tree, treeAt } from '../source/tree.ts';
import { typographyIn } from '../source/typography.ts';
import { withDirectKeys } from './direct-keys.ts';
import { asDockerWrites } from './docker-form.ts';
import { lowered } from './lowering.ts';
import { STACK_LABEL } from './objects.ts';
import { Project, type ProjectOptions, type Source } from './project.ts';
import { COMPOSE_VARIABLES, projectName } from './project-name.ts';
import { Said } from './said.ts';
import { entriesOf, textOf } from './trees.ts';

export type ComposeOptions = ProjectOptions & {
  /** The stack's name; the file's own, or that of its folder, when it is not given. */
  readonly name?: string;
};

type Sources = readonly [Source, ...Source[]];

type Read = { readonly tree: Tree; readonly outside: Outside; readonly said: Said };

function read(sources: Sources, around: Surroundings, options: ProjectOptions): Read {
  const [{ path }] = sources;
  const said = new Said();
  const outside = new Outside(path, around, said.problems, COMPOSE_VARIABLES);
  const asked = (outside.variables.valueOf('COMPOSE_PROFILES') ?? '').split(',');
  const profiles = [...options.profiles, ...asked].filter((each) => each !== '');
  const project = new Project(outside, said, { ...options, profiles });
  return { tree: project.treeOf(sources), outside, said };
}

/** The files as one, in the long forms. @throws ConfigError where they cannot be merged */
export function mergedComposeFiles(
  sources: Sources,
  around: Surroundings,
  options: ProjectOptions,
): Tree {
  const { tree, said } = read(sources, around, options);
  if (said.problems.length > 0) throw new ConfigError(said.problems);
  return tree;
}

/** @throws ConfigError with everything that is wrong */
export function readComposeFiles(
  sources: Sources,
  around: Surroundings,
  options: ComposeOptions,
): ClusterWish {
  const [{ path }] = sources;
  const { tree, outside, said } = read(sources, around, options);
  const { problems, notes } = said;
  const stack = options.name ?? projectName(tree, path, outside.variables);
  if (!/^[a-z0-9][\w.-]*$/i.test(stack)) {
    const { place } = entriesOf(tree).get('name') ?? tree;
    const text = `"${stack}" cannot be the name of a stack; write letters, digits, - and _`;
    said.wrong(place, text);
  }
  problems.push(...servicesProblems(tree));
  notes.push(...typographyIn(tree));
  const cluster = lowered(tree, stack, said);
  const extend = (spec: ServiceSpec): ServiceSpec => {
    const service = treeAt(tree, ['services', spec.annotations.name.slice(stack.length + 1)]);
    return service === undefined ? spec : withDirectKeys(spec, service, problems);
  };
  const wish = wishOrNotes(() => wishIn(cluster, { path, outside, problems, extend }), notes);
  const services = wish.services.map((spec) =>
    asDockerWrites(spec, treeAt(cluster, ['services', spec.annotations.name])),
  );
  const owner = { label: STACK_LABEL, value: stack };
  return { ...wish, services, name: stack, owner, notes, builtImages: builtImagesIn(tree) };
}

const builtImagesIn = (file: Tree): readonly string[] =>
  [...entriesOf(entriesOf(file).get('services')?.value).values()]
    .filter(({ value }) => entriesOf(value).has('build'))
    .flatMap(({ value }) => textOf(value, 'image') ?? []);

/** A note may well tell why something is wrong: a variable that is not set leaves a gap. */
function wishOrNotes<T>(wish: () => T, notes: readonly Problem[]): T {
  try {
    return wish();
  } catch (error) {
    if (error instanceof ConfigError) throw new ConfigError([...error.problems, ...notes]);
    throw error;
  }
}
