/** `skein stack rm`. */
import { RemovalCommand } from '../../cli/base-commands/removal-command.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { removeStack } from '../../../shared/client/deploy/remove.ts';
import { resuming } from '../../../shared/client/deploy/apply/resume.ts';
import { specDataUses } from '../../../shared/model/data/data.ts';
import { ofStack } from '../../../shared/stack/labels.ts';
import { singleLine } from '../../cli/terminal/terminal-text.ts';
import { namesText, warnOn } from '../../cli/present/plan.ts';
import { lockOptions } from '../../cli/deploy/stack-release.ts';

export class StackRmCommand extends RemovalCommand {
  static override summary = 'Remove stacks with their services, networks, secrets and configs';
  static override description =
    'Named volumes stay on the nodes, as do anonymous volumes with the data of a Compose service. Other anonymous volumes are deleted, and so are the releases.';
  static override usage = 'stack rm [FLAGS] STACK...';
  static override examples = ['<%= config.bin %> <%= command.id %> shop'];
  protected override readonly kind = 'stack';

  protected override async remove(cluster: Cluster, reference: string): Promise<void> {
    const { services } = await resuming(cluster, () => cluster.control.ListServices({}), {});
    const volumes = ofStack(reference, services)
      .flatMap(({ spec }) => specDataUses(spec))
      .filter(({ kind }) => kind === 'volume');
    await removeStack(cluster, reference, {
      ...lockOptions(this.terminal),
      onWarnings: warnOn(this.terminal),
    });
    const kept = [...new Set(volumes.map(({ name }) => name))].toSorted();
    if (kept.length === 0) return;
    const note = `Note: these volumes stay, with their data: ${namesText(kept)}. List them with "skein volume ls", and delete one with "skein volume rm"`;
    this.terminal.err(`${singleLine(note)}\n`);
  }
}
