/** `skein volume rm`. */
import { directoryVolumeName, mountedText } from '../../../shared/model/data/volumes.ts';
import { keptDataTitles } from '../../../shared/model/data/volume-titles.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { confirm, yesFlag } from '../../cli/confirm.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { withCluster } from '../../cli/connection.ts';
import { eachReference } from '../../cli/base-commands/each-reference.ts';
import { findVolume, listVolumes } from '../../cli/volume/lookup.ts';
import { keptRows } from '../../cli/volume/present.ts';

export class VolumeRmCommand extends ClientCommand {
  static override summary = 'Remove volumes and delete their data';
  static override description =
    'Standby copies and data that was set aside are deleted too; backups are not. To delete only data that ' +
    'was set aside, give its name from "skein volume ls --all". To delete only an unused separate volume, give NAME@NODE. ' +
    'A volume that a service mounts cannot be removed. On a Docker Engine, and on a node that is down, the ' +
    'data is kept; the command prints how to delete it. A new volume of that name does not use the data of a node that was down.';
  static override examples = ['<%= config.bin %> <%= command.id %> shop_data'];

  static override usage = 'volume rm [FLAGS] VOLUME...';
  static override names = { '...': 'volume' } as const;
  static override strict = false;
  static override flags = yesFlag;

  async run(): Promise<void> {
    const { argv, flags } = await this.parse(VolumeRmCommand);
    await withCluster(flags.socket, (cluster) =>
      eachReference('volume', argv, async (reference) => {
        if (await this.#removeSetAside(cluster, reference, flags)) return;
        if (await this.#removeSeparate(cluster, reference, flags)) return;
        const volume = await findVolume(cluster, reference);
        const { name, hostname, usedBy, record } = volume;
        // The leader checks this too; here it spares the user a question that leads nowhere.
        if (usedBy.length > 0) throw new CommandError(mountedText(name, usedBy));
        const kept = keptRows(volume).length;
        // Data that a node has yet to set aside stays there.
        const setAside = record?.setAside.filter(({ pending }) => !pending) ?? [];
        const titles = record === undefined ? [] : keptDataTitles({ ...record, setAside });
        const also =
          titles.length === 0
            ? ''
            : ` So will its standby copies and the data that was set aside: ${titles.join(', ')}.`;
        if (hostname !== '' || kept > 0)
          await confirm(
            flags,
            `The data of volume ${name}${hostname === '' ? '' : ` on node ${hostname}`} will be deleted.${also}`,
          );
        await this.#remove(cluster, volume);
        this.print(reference);
      }),
    );
  }

  /** Returns false if the reference does not name a separate volume. */
  async #removeSeparate(
    cluster: Cluster,
    reference: string,
    flags: { readonly yes: boolean },
  ): Promise<boolean> {
    const [name = '', node] = reference.split('@');
    if (node === undefined) return false;
    const separate = (await listVolumes(cluster))
      .flatMap((volume) => (volume.name === name ? (volume.split?.volumes ?? []) : []))
      .find(({ hostname, nodeId }) => hostname === node || nodeId === node);
    if (separate === undefined) return false;
    if (separate.usedBy.length > 0) throw new CommandError(mountedText(reference, separate.usedBy));
    await confirm(flags, `The separate data of volume ${name} on node ${node} will be deleted.`);
    const { keptBecause } = await cluster.volumes.Remove({ name, nodeId: separate.nodeId });
    if (keptBecause !== '')
      throw new CommandError(`cannot remove volume ${reference}: ${keptBecause}`);
    this.print(reference);
    return true;
  }

  /** Returns false if the reference does not name a directory of a volume. */
  async #removeSetAside(
    cluster: Cluster,
    reference: string,
    flags: { readonly yes: boolean },
  ): Promise<boolean> {
    if (!reference.includes('.skein-')) return false;
    for (const { id, name, record } of await listVolumes(cluster)) {
      const isMeant = ({ directory }: { readonly directory: string }): boolean =>
        directoryVolumeName(name, directory) === reference;
      if (record?.standbys.some(isMeant) === true) {
        throw new CommandError(
          `cannot remove volume ${reference}: it is a standby copy. To delete the copies: skein volume update --copies 0 ${name}`,
        );
      }
      const data = record?.setAside.find(isMeant);
      if (data === undefined) continue;
      await confirm(
        flags,
        `The data of volume ${name} that was set aside on node ${data.place?.hostname ?? ''} will be deleted.`,
      );
      await cluster.volumes.RemoveSetAside({ id, directory: data.directory });
      this.print(reference);
      return true;
    }
    return false;
  }

  async #remove({ volumes }: Cluster, { id, name, hostname, record }: NamedVolume): Promise<void> {
    const { keptBecause, failed } = await volumes.Remove({ id, name });
    const how = `run "docker volume rm ${name}" there`;
    const warn = (text: string): void => this.terminal.err(`${text}\n`);
    const wasSetAside =
      record?.setAside.flatMap(({ place, pending }) => (pending ? [] : [place?.hostname])) ?? [];
    const former = [...new Set(record?.formerHomes.map((place) => place.hostname))].filter(
      (each) => each !== hostname && !wasSetAside.includes(each),
    );
    if (record === undefined)
      warn(`Note: only the mode of volume ${name} was removed. If a node has data for it, ${how}`);
    if (former.length > 0)
      warn(
        `Note: older data of volume ${name} may remain on ${former.join(', ')}. To delete it, ${how}`,
      );
    if (failed) {
      throw new CommandError(
        `cannot delete the data of volume ${name} on node ${hostname}: ${keptBecause}. Its record was removed; ${how}`,
      );
    }
    if (keptBecause !== '')
      warn(
        `Warning: the data of volume ${name} stays on node ${hostname}: ${keptBecause}. To delete it, ${how}`,
      );
  }
}
