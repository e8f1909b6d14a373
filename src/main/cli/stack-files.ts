/** The flags that name Compose files, and the loading of the stack that they describe. */
import { basename } from 'node:path';
import { Flags } from '@oclif/core';
import type { DesiredCluster } from '../../shared/stack/cluster-file.ts';
import { loadComposeFiles, stackOf } from '../../shared/stack/compose/compose-file.ts';
import { fileKind } from '../../shared/stack/compose/kind.ts';
import { servicesReading } from '../../shared/stack/compose/project/variables-key.ts';
import { type BuildFlags, scopeOf } from './images/flags.ts';
import {
  type FileContext,
  type LocalProject,
  type RelativeBinds,
} from '../../shared/stack/outside.ts';
import { noteLines, problemLines } from '../../shared/stack/problems.ts';
import type { SharedSource } from '../../shared/stack/variable-uses.ts';
import { printFileNotes } from './deploy/brief-plan.ts';
import { withFileOwners } from './key-files/file-owners.ts';
import { sharedSources } from './deploy/shared-sources.ts';
import { CommandError } from './command-error.ts';
import type { Terminal } from './terminal/terminal.ts';
import { type ProjectFiles, type ProjectFlags, projectFlags } from './project.ts';
import { invalid, projectSources, stackFiles, subjectOf } from './project-sources.ts';
import { namesText, warningsOf } from './present/plan.ts';
import {
  type Fetched,
  type Reading,
  readWithVariables,
  requireComparable,
} from './project-variables.ts';
import { asPreview } from '../../shared/client/deploy/preview-stack.ts';

export const stackFileFlags = {
  ...projectFlags,
  profile: Flags.string({
    description: 'Also include the services of this Compose profile; repeatable',
    multiple: true,
    multipleNonGreedy: true,
    default: [],
    defaultHelp: async () => undefined,
  }),
};

/** For commands that compare the files with the cluster. */
export const desiredStackFlags = {
  ...stackFileFlags,
  prune: Flags.boolean({
    description:
      'Remove services, networks, secrets and configs that are no longer in the Compose files',
    // Without a default it would be undefined.
    default: false,
  }),
  service: Flags.string({
    description:
      'Deploy only this service, the jobs that it awaits and its missing dependencies; repeatable',
    multiple: true,
    multipleNonGreedy: true,
    exclusive: ['prune'],
  }),
  strict: Flags.boolean({
    description: 'Fail if the Compose files contain keys that Skein ignores',
  }),
};

type FileFlags = ProjectFlags & {
  readonly profile: readonly string[];
  /** Services whose profiles are active too. */
  readonly targets?: readonly string[];
};

type ProjectStack = DesiredCluster &
  Record<'relativeBinds' | 'pwdBinds', RelativeBinds> & {
    readonly project: LocalProject;
    readonly paths: readonly string[];
    /** How `x-skein.stacks` lists the stack. */
    readonly listedBy: 'name' | 'pattern' | undefined;
    readonly sharedSources: readonly SharedSource[];
    /** The stored variables, if the files use them. */
    readonly fetched?: Fetched;
  };

/** Loads the desired stack, and warns of ignored keys. @throws CommandError with all errors */
export async function desiredStack(
  name: string | undefined,
  flags: FileFlags & BuildFlags & { readonly strict: boolean },
  terminal: Terminal,
  variables: Pick<Reading, 'cluster' | 'fetch'>,
): Promise<ProjectStack> {
  const files = await stackFiles(flags, name, terminal);
  const { paths, around } = files;
  const sources = await projectSources(files, flags, terminal);
  for (const { path, bytes } of sources) {
    // Detect the kind by content alone, not by the file's name.
    if (fileKind({ path: '', bytes }) !== 'cluster') continue;
    const method = `skein stack config -c ${path} > compose.yaml`;
    throw new CommandError(
      `${path} is a cluster file; convert it to a Compose file first: ${method}`,
    );
  }
  const options = {
    ...(name !== undefined && { name }),
    profiles: flags.profile,
    targets: flags.targets ?? [],
    builds: scopeOf(flags),
  };
  const { result, fetched } = await wholeProject(
    name === undefined ? sources[0].path : `stack ${name}`,
    { ...variables, ...files, sources, name },
    (context) => {
      const loaded = loadComposeFiles(sources, context, options);
      return { ...loaded, desired: stackOf(loaded) };
    },
  );
  const { desired, outside } = result;
  if (fetched !== undefined) requireComparable(desired, fetched.stored);
  const notes = problemLines(desired.notes);
  if (flags.strict && notes.length > 0) {
    throw new CommandError(['--strict: the files contain keys that have no effect', ...notes]);
  }
  printFileNotes(terminal, noteLines(desired.notes));
  terminal.err(fetched === undefined ? envFileWarning(result, around) : otherDotEnvWarning(result));
  const { relativeBinds, pwdBinds, project } = outside;
  const listedBy = around.listed && (files.preview === undefined ? 'name' : 'pattern');
  const preview = listedBy === 'pattern' ? asPreview(desired) : undefined;
  terminal.err(warningsOf(preview?.notes.map((note) => ({ note })) ?? []));
  return {
    ...(preview?.stack ?? desired),
    relativeBinds,
    pwdBinds,
    project,
    paths,
    listedBy,
    sharedSources: await sharedSources(outside, fetched),
    ...(fetched && { fetched }),
  };
}

type Loaded = Pick<ReturnType<typeof loadComposeFiles>, 'active' | 'outside'>;

function envFileWarning({ active, outside }: Loaded, { envFiles }: FileContext): string {
  if (envFiles === undefined || envFiles.some((path) => outside.isDotEnv(path))) return '';
  if (outside.isForeign('.env')) return '';
  const services = servicesReading(active, (path) => outside.isDotEnv(path));
  if (services.length === 0) return '';
  return (
    `Warning: --env-file does not replace "env_file: .env", so the values of .env go to ${namesText(services)}. ` +
    'To give each stack its own, see "skein env import --help"\n'
  );
}

function otherDotEnvWarning({ active, outside }: Loaded): string {
  const isOther = (path: string): boolean => basename(path) === '.env' && !outside.isDotEnv(path);
  const services = servicesReading(active, isOther);
  if (services.length === 0) return '';
  return (
    `Warning: the values of another directory's .env go to ${namesText(services)}; ` +
    'the stored variables replace only the .env beside the first Compose file\n'
  );
}

/** Says where the variables are from, if they are not from `.env`. */
export function printVariables(terminal: Terminal, { fetched }: ProjectStack): void {
  if (fetched !== undefined)
    terminal.err(`Variables: ${fetched.count} from the cluster; .env is not used\n`);
}

/** Like `whole`, for files that may use stored variables, or files of other stacks. */
export async function wholeProject<T>(
  name: string,
  project: Reading & ProjectFiles,
  read: (around: FileContext) => T,
): Promise<{ readonly result: T; readonly fetched?: Fetched }> {
  try {
    const around = await withFileOwners(project, project.sources);
    return await readWithVariables({ ...project, around }, read);
  } catch (error) {
    throw invalid(subjectOf(name, project.around), error);
  }
}
