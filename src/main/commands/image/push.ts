/** `skein image push`. */
import { Flags } from '@oclif/core';
import { requireFeature } from '../../../shared/client/features.ts';
import { parseImageReference } from '../../../shared/model/images/image-reference.ts';
import { storedNameProblem } from '../../../shared/model/images/stored-images.ts';
import { argument } from '../../cli/flags/arguments.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { withCluster } from '../../cli/connection.ts';
import { DockerCli, explained } from '../../cli/images/docker-cli.ts';
import { platformFlag } from '../../cli/images/flags.ts';
import {
  commonPlatforms,
  type ImagePlatform,
  nodePlatforms,
  parsePlatform,
  platformsText,
} from '../../cli/images/platforms.ts';
import { waitFlags } from '../../cli/service/flags.ts';

/** `--name`, or the image's own name without its registry. @throws CommandError */
function storedName(image: string, given: string | undefined): { name: string; tag: string } {
  if (given !== undefined) {
    const [, name = '', tag = 'latest'] = /^(.*?)(?::([^/]*))?$/s.exec(given) ?? [];
    const problem = storedNameProblem(name, tag);
    if (problem === undefined) return { name, tag };
    throw new CommandError(`--name ${given}: ${problem}`, ExitCode.USAGE);
  }
  const reference = /^sha256:|^[\da-f]{12,}$/.test(image) ? undefined : parseImageReference(image);
  if (reference === undefined) {
    const message = `cannot push image ${image}: it is not an image name; for an image ID, add --name`;
    throw new CommandError(message, ExitCode.USAGE);
  }
  const { domain, path, tag } = reference;
  const name = domain === 'docker.io' ? path.replace(/^library\//, '') : path;
  return { name, tag: tag || 'latest' };
}

export class ImagePushCommand extends ClientCommand {
  static override summary = "Send an image from the local Docker Engine to the cluster's store";
  static override description =
    'Sends only the layers that the cluster lacks, and prints the name to use in "skein service ' +
    'create" or a Compose file. The nodes fetch the image from the managers.';
  static override examples = [
    '<%= config.bin %> <%= command.id %> shop/web:1.4',
    '<%= config.bin %> <%= command.id %> --name shop/web:1.4 0a1b2c3d4e5f',
  ];

  static override args = { image: argument('Name or ID of a local image') };
  static override flags = {
    name: Flags.string({
      description: "NAME[:TAG] in the cluster (default: the image's name without its registry)",
    }),
    platform: platformFlag('Platform to send of a multi-platform image (needs Docker 28)'),
    quiet: waitFlags.quiet,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(ImagePushCommand);
    const name = storedName(args.image, flags.name);
    const options = { terminal: this.terminal, isQuiet: flags.quiet };
    const docker = new DockerCli(options);
    const image = await explained(`push image ${args.image}`, () => docker.inspect(args.image));
    if (image === undefined) {
      throw new CommandError(
        `cannot push image ${args.image}: the local Docker Engine does not have it; build or pull it first`,
      );
    }
    const selected = flags.platform.map(parsePlatform);
    const sources =
      selected.length === 0 ? [{ image }] : selected.map((platform) => ({ image, platform }));
    await withCluster(flags.socket, async (cluster) => {
      await requireFeature(cluster, 'images', 'managers');
      const ofNodes = nodePlatforms((await cluster.control.ListNodes({})).nodes);
      this.#checkPlatforms(
        args.image,
        selected.length === 0 ? [image.platform] : selected,
        ofNodes,
      );
      const { Sender } = await import('../../cli/images/send.ts');
      this.print(await new Sender(cluster, { ...options, docker }).send({ ...name, sources }));
    });
  }

  #checkPlatforms(
    image: string,
    platforms: readonly ImagePlatform[],
    ofNodes: readonly ImagePlatform[],
  ): void {
    const served = commonPlatforms(ofNodes, platforms);
    const others = platformsText(ofNodes.filter((platform) => !served.includes(platform)));
    if (others === '') return;
    if (served.length === 0) {
      throw new CommandError(
        `cannot push image ${image}: it is for ${platformsText(platforms)}, but the nodes are ${others}; ` +
          'build or pull it with --platform',
      );
    }
    this.terminal.err(
      `Warning: image ${image} does not run on the nodes that are ${others}; constrain its services with node.platform.arch\n`,
    );
  }
}
