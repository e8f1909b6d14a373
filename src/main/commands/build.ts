/** `skein build`. */
import { Flags } from '@oclif/core';
import type { Build } from '../../shared/stack/build.ts';
import { readBuilds } from '../../shared/stack/compose/compose-file.ts';
import { problemLines } from '../../shared/stack/problems.ts';
import { ClientCommand } from '../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../cli/command-error.ts';
import { Builder, tagsOf } from '../cli/images/builder.ts';
import { platformFlag } from '../cli/images/flags.ts';
import { Origins } from '../cli/images/origins.ts';
import { parsePlatform } from '../cli/images/platforms.ts';
import { refuseUnnamedOverride, stackFiles, stackSources } from '../cli/project-sources.ts';
import { waitFlags } from '../cli/service/flags.ts';
import { stackFileFlags, wholeProject } from '../cli/stack-files.ts';

function selected(builds: readonly Build[], names: readonly string[]): readonly Build[] {
  if (builds.length === 0) throw new CommandError('cannot build: no service has a "build" key');
  const unknown = names.find((name) => !builds.some(({ key }) => key === name));
  if (unknown === undefined)
    return builds.filter(({ key }) => names.length === 0 || names.includes(key));
  const known = builds.map(({ key }) => key).join(', ');
  throw new CommandError(
    `cannot build service ${unknown}: the services with a "build" key are ${known}`,
    ExitCode.USAGE,
  );
}

function withValue(arg: string): readonly string[] {
  if (arg.includes('=')) return [arg];
  return process.env[arg] === undefined ? [] : [`${arg}=${process.env[arg]}`];
}

export class BuildCommand extends ClientCommand {
  static override summary = 'Build the images of Compose services';
  static override description =
    'Runs "docker build" for each service that has a "build" key, and prints the name of each ' +
    'image. It needs a cluster only if a build uses a stored variable. "skein up" and "skein stack deploy" build by themselves.';
  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> -c compose.yaml --pull --platform linux/amd64 web',
  ];

  static override usage = 'build [FLAGS] [SERVICE...]';
  static override strict = false;
  static override flags = {
    ...stackFileFlags,
    stack: Flags.string({
      description:
        "Stack name, which is part of the images' names (default: the file's name key, or its directory)",
    }),
    platform: platformFlag(
      "Platform to build for (default: build.platforms, platform, or the engine's own)",
    ),
    'build-arg': Flags.string({
      description:
        'Build argument as NAME=VALUE, or NAME for the value of that variable; repeatable',
      multiple: true,
      multipleNonGreedy: true,
    }),
    'no-cache': Flags.boolean({ description: 'Do not use the build cache' }),
    pull: Flags.boolean({ description: 'Pull newer versions of the base images' }),
    push: Flags.boolean({ description: 'Push the services that have "image" to their registries' }),
    quiet: waitFlags.quiet,
  };

  protected override readonly scope = 'later';

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(BuildCommand);
    refuseUnnamedOverride(flags, ['build'], this.argv);
    const { terminal } = this;
    const files = await stackFiles(flags, flags.stack, terminal, ExitCode.FAILED);
    const sources = await stackSources(files.paths, terminal);
    const options = {
      ...(flags.stack !== undefined && { name: flags.stack }),
      profiles: flags.profile,
    };
    const cluster = (ofFile?: string) => this.selectCluster(ofFile);
    const { result: written } = await wholeProject(
      sources[0].path,
      { ...files, sources, name: flags.stack, cluster, fetch: 'needed' },
      (around) => readBuilds(sources, around, options),
    );
    for (const line of problemLines(written.notes)) terminal.err(`${line}\n`);
    const args = (flags['build-arg'] ?? []).flatMap(withValue);
    const builds = written.builds.map(({ recipe, ...build }) => ({
      ...build,
      recipe: {
        ...recipe,
        args: [...recipe.args, ...args],
        noCache: recipe.noCache || flags['no-cache'],
        pull: recipe.pull || flags.pull,
      },
    }));
    const builder = new Builder({ terminal, isQuiet: flags.quiet }, builds);
    const origins = new Origins(terminal);
    const wanted = selected(builds, argv.map(String));
    await builder.requireNoKeys(wanted);
    if (flags.pull) await builder.pullBases(wanted);
    for (const build of wanted) {
      const lists = [flags.platform, build.platforms, [build.platform ?? []].flat()];
      const platforms = (lists.find((list) => list.length > 0) ?? []).map(parsePlatform);
      if (flags.push && build.hasImageKey) this.print(await builder.publish(build, platforms));
      else {
        await origins.recording(build, () => builder.build(build, platforms));
        for (const tag of tagsOf(build, platforms)) this.print(tag);
      }
    }
  }
}
