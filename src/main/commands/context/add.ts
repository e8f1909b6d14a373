/** `skein context add`. */
import { Flags } from '@oclif/core';
import { argument } from '../../cli/flags/arguments.ts';
import { OutputCommand } from '../../cli/base-commands/client-command.ts';
import { CommandError } from '../../cli/command-error.ts';
import { withRemote } from '../../cli/connection.ts';
import { checkContextName, readContexts, updateContexts } from '../../cli/remote/contexts.ts';
import { followManagers } from '../../cli/remote/follow-managers.ts';
import { remoteOf, socketOfContext } from '../../cli/remote/selection.ts';
import { type SshAddress, sshAddress } from '../../cluster/ssh/address.ts';

const LIST_TIMEOUT_MS = 5000;

export class ContextAddCommand extends OutputCommand {
  static override summary = 'Add a context for a remote cluster';
  static override description =
    'Give the ssh:// address of one or more managers; commands try them in order. Connects to ' +
    "each and stores the cluster's ID, so that the context never leads to another cluster. " +
    'The context then learns of the other managers.';

  static override usage = 'context add [FLAGS] NAME ADDRESS...';
  static override examples = [
    '<%= config.bin %> <%= command.id %> prod ssh://root@203.0.113.1 ssh://root@203.0.113.2 --use',
  ];

  static override strict = false;
  static override args = {
    name: argument('Name of the context'),
    address: argument('Address of a manager, as ssh://[USER@]HOST[:PORT]; repeatable'),
  };

  static override flags = {
    use: Flags.boolean({ description: 'Also make it the current context' }),
    force: Flags.boolean({ description: 'Replace an existing context of this name' }),
    'no-check': Flags.boolean({ description: 'Do not connect, and store no cluster ID' }),
  };

  async run(): Promise<void> {
    const { args, argv, flags } = await this.parse(ContextAddCommand);
    const { name } = args;
    checkContextName(name);
    const addresses = [...new Set(argv.slice(1).map(String))];
    const parsed = addresses.map(sshAddress);
    if (!flags.force && (await readContexts()).all.has(name)) {
      throw new CommandError(`context "${name}" already exists; use --force to replace it`);
    }
    const cluster = flags['no-check'] ? undefined : await commonCluster(parsed);
    await updateContexts(({ current, all }) => ({
      current: flags.use ? name : current,
      all: new Map(all).set(name, {
        ...(cluster !== undefined && all.get(name)?.cluster === cluster && all.get(name)),
        addresses,
        cluster,
      }),
    }));
    if (cluster !== undefined) {
      const socket = socketOfContext(name);
      await withRemote(await remoteOf(socket), (clients, reached) =>
        followManagers(socket, clients, reached(), AbortSignal.timeout(LIST_TIMEOUT_MS)),
      );
    }
    this.print(name);
  }
}

async function commonCluster(addresses: readonly SshAddress[]): Promise<string | undefined> {
  let clusterId: string | undefined;
  for (const address of addresses) {
    clusterId = await withRemote({ addresses: [address], clusterId }, async (_, reached) => {
      const found = reached();
      if (found.canServe) return found.clusterId;
      const why =
        found.clusterId === undefined ? 'locked; unlock it first' : 'a worker, not a manager';
      throw new CommandError(`cannot add ${address.text}: the node is ${why}`);
    });
  }
  return clusterId;
}
