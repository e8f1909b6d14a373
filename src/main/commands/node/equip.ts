/** `skein node equip`. */
import { Flags } from '@oclif/core';
import { equipNodes } from '../../../shared/client/nodes/equip.ts';
import { COMPANION } from '../../../shared/model/nodes/companion.ts';
import { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { EquipCommand, equipFlags } from '../../cli/base-commands/equip-command.ts';
import { createFlags } from '../../cli/service/flags.ts';
import { withLogin } from '../../cli/service/registry-auth.ts';

export class NodeEquipCommand extends EquipCommand {
  static override summary = 'Install or upgrade the companion on Docker Engine nodes';
  static override description =
    'A companion adds exec, cp, port-forward, stored logs and usage to a Docker Engine node. ' +
    `A job starts it as the container ${COMPANION.name}; no other container is restarted. ` +
    'The command waits until the companions have connected.\n\nWith --all the job stays, and ' +
    'equips engines that join later. To upgrade, run the command again with the new image.';
  static override usage = 'node equip [FLAGS] --image IMAGE NODE...';
  static override examples = [
    '<%= config.bin %> <%= command.id %> --all --image registry.example.com/skein',
    '<%= config.bin %> <%= command.id %> db1 --image registry.example.com/skein',
  ];

  static override strict = false;
  static override flags = {
    ...equipFlags,
    image: Flags.string({
      description: 'Container image of Skein that the nodes can pull',
      required: true,
    }),
    'engine-socket': Flags.string({
      description: "Path of the Docker Engine's socket on the nodes' hosts",
      default: COMPANION.engineSocket,
    }),
    'with-registry-auth': createFlags['with-registry-auth'],
  };

  async run(): Promise<void> {
    const parsed = await this.parse(NodeEquipCommand);
    const { image, 'engine-socket': engineSocket } = parsed.flags;
    const registryAuth = parsed.flags['with-registry-auth'] ? this.#loginFor(image) : undefined;
    await this.change('equip', parsed, (cluster, nodes, wait) =>
      equipNodes(cluster, nodes, { image, engineSocket, registryAuth, ...wait }),
    );
  }

  #loginFor(image: string): string | undefined {
    const spec = ServiceSpec.create({ task: { runtime: { case: 'container', value: { image } } } });
    const { runtime } = withLogin(spec, (text) => this.terminal.err(text)).task;
    return runtime?.case === 'container' ? runtime.value.pullOptions?.registryAuth : undefined;
  }
}
