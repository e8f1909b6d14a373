/** `skein node update`: what a node may be asked to do, and its labels. */
import { Flags } from '@oclif/core';
import { argument } from '../../cli/flags/arguments.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { retryingConflicts } from '../../../shared/rpc/errors.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { flagMap } from '../../cli/flags/flag-map.ts';
import { withCluster } from '../../cli/connection.ts';
import { findNode } from '../../../shared/client/lookup.ts';
import { activateNode, drainNode, pauseNode } from '../../../shared/client/operator.ts';
import { availabilityOf } from '../../cli/flags/availability.ts';
import { publicAddrChange, publicAddrFlag } from '../../cli/flags/address-flags.ts';
import { checkDrain, refuseDrain } from '../../cli/volume/drain.ts';

const SET_AVAILABILITY = { active: activateNode, pause: pauseNode, drain: drainNode };

const many = (description: string) =>
  Flags.string({ description, multiple: true, multipleNonGreedy: true });

export class NodeUpdateCommand extends ClientCommand {
  static override summary = "Update a node's availability, role, labels or public addresses";
  static override examples = [
    '<%= config.bin %> <%= command.id %> --availability drain worker-1',
    '<%= config.bin %> <%= command.id %> --label-add zone=north worker-1',
  ];

  static override args = { node: argument('Host name or ID of the node') };
  static override flags = {
    availability: Flags.option({
      description:
        'Node availability: active accepts tasks, pause accepts no new tasks, drain moves its ' +
        'tasks to other nodes',
      options: ['active', 'pause', 'drain'] as const,
    })(),
    role: Flags.string({ description: 'Role of the node', options: ['worker', 'manager'] }),
    'label-add': many('Add or update a node label, e.g. zone=north'),
    'label-rm': many('Remove a node label by its key'),
    ...publicAddrFlag,
  };

  async run(): Promise<void> {
    const { args, flags } = await this.parse(NodeUpdateCommand);
    const { socket, context: _context, json: _, ...changes } = flags;
    if (Object.values(changes).every((value) => value === undefined)) {
      throw new CommandError(
        'nothing to update; give at least one flag, e.g. --availability drain',
        ExitCode.USAGE,
      );
    }
    const added = flagMap('label-add', flags['label-add'] ?? []);
    const withPublicAddr = publicAddrChange(flags['public-addr']);
    await withCluster(socket, (cluster) =>
      retryingConflicts(async (attempt) => {
        const { control } = cluster;
        const { id, spec, meta } = await findNode(control, args.node);
        const { labels } = spec.annotations;
        const gone = flags['label-rm'] ?? [];
        const missing = gone.find((key) => !Object.hasOwn(labels, key));
        if (missing !== undefined) {
          throw new CommandError(`--label-rm: node ${args.node} has no label "${missing}"`);
        }
        const kept = Object.entries(labels).filter(([key]) => !gone.includes(key));
        const wanted = {
          ...spec,
          annotations: {
            ...spec.annotations,
            labels: withPublicAddr({ ...Object.fromEntries(kept), ...added }),
          },
          availability:
            flags.availability === undefined
              ? spec.availability
              : availabilityOf(flags.availability),
          desiredRole: roleOf(flags.role) ?? spec.desiredRole,
        };
        if (
          flags.availability === 'drain' &&
          spec.availability !== wanted.availability &&
          attempt === 1
        ) {
          const { lackOfRoom, notes } = await checkDrain(cluster, id);
          refuseDrain(args.node, lackOfRoom);
          this.terminal.err(notes);
        }
        if (deepEqual(wanted, spec)) this.terminal.err(`No change for node ${args.node}\n`);
        // An operator may change the availability, and nothing else.
        else if (
          flags.availability &&
          deepEqual({ ...wanted, availability: spec.availability }, spec)
        )
          await SET_AVAILABILITY[flags.availability](cluster, id);
        else await control.UpdateNode({ nodeId: id, nodeVersion: meta.version, spec: wanted });
        this.print(id);
      }),
    );
  }
}

function roleOf(word: string | undefined): NodeRole | undefined {
  if (word === undefined) return undefined;
  return word === 'manager' ? NodeRole.MANAGER : NodeRole.WORKER;
}
