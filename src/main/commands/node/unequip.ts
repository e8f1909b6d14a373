/** `skein node unequip`. */
import { unequipNodes } from '../../../shared/client/nodes/equip.ts';
import { EquipCommand, equipFlags } from '../../cli/base-commands/equip-command.ts';

export class NodeUnequipCommand extends EquipCommand {
  static override summary = 'Remove the companion from Docker Engine nodes';
  static override description =
    "Removes the companion's container and deletes the logs that it has stored. Tasks keep " +
    'running. With --all, also removes the job that equips new engines.';
  static override usage = 'node unequip [FLAGS] NODE...';
  static override examples = [
    '<%= config.bin %> <%= command.id %> db1',
    '<%= config.bin %> <%= command.id %> --all',
  ];

  static override strict = false;
  static override flags = equipFlags;

  async run(): Promise<void> {
    await this.change('unequip', await this.parse(NodeUnequipCommand), unequipNodes);
  }
}
