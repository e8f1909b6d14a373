/** `skein stack diff`: what a deployment would change. */
import { Flags } from '@oclif/core';
import { argument } from '../../cli/arguments.ts';
import { ClientCommand } from '../../cli/client-command.ts';
import { withCluster } from '../../cli/connection.ts';
import { resolveImageFlag, withDigests } from '../../cli/service/image-digests.ts';
import { stackWish, stackWishFlags } from '../../cli/stack-files.ts';
import { Application } from '../../config/apply.ts';
import { planOf } from '../../config/changes.ts';
import { rehearsalOf } from '../../config/rehearsal.ts';
import { withVolumeModes } from '../../config/volume-modes.ts';

export class StackDiffCommand extends ClientCommand {
  static override summary = 'Say what "skein stack deploy" would change';
  static override description =
    'Nothing is changed. Values of environment variables are not shown.';

  static override examples = [
    '<%= config.bin %> <%= command.id %> -c compose.yaml shop',
    '<%= config.bin %> <%= command.id %> -c compose.yaml --prune --format json shop',
  ];

  static override args = { name: argument('name of the stack') };
  static override flags = {
    ...stackWishFlags,
    'resolve-image': resolveImageFlag,
    format: Flags.string({
      description: 'text for people, or json for programs (one change a line)',
      options: ['text', 'json'],
      default: 'text',
    }),
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(StackDiffCommand);
    const written = await stackWish(args.name, flags, this.terminal);
    const warn = (text: string): void => this.terminal.err(text);
    await withCluster(flags.socket, async (cluster) => {
      const { control } = cluster;
      const options = { which: flags['resolve-image'], warn };
      const wish = { ...written, services: await withDigests(control, written.services, options) };
      const rehearsal = new Application(await rehearsalOf(control), wish, flags.prune);
      const applied = await withVolumeModes(cluster, { volumes: wish.volumes, dryRun: true }, () =>
        rehearsal.run(),
      );
      if (flags.format === 'text') this.terminal.out(planOf(applied));
      for (const change of flags.format === 'json' ? applied.changes : []) {
        if (change.action !== 'unchanged') this.print(JSON.stringify(change));
      }
    });
  }
}
