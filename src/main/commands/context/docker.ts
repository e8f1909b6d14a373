/** `skein context docker`: points the Docker CLI at this node. */
import { resolve } from 'node:path';
import { Flags } from '@oclif/core';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { ClientCommand } from '../../cli/base-commands/client-command.ts';
import {
  requireDockerApi,
  saveDockerContext,
  useDockerContext,
} from '../../cli/docker/docker-context.ts';
import { dockerSocketBeside } from '../../cli/places.ts';
import { remoteDockerHost } from '../../cli/remote/docker-host.ts';
import { isRemoteSocket } from '../../cli/remote/selection.ts';

async function localDockerHost(socket: string, dockerSocket: string | undefined): Promise<string> {
  const path = resolve(dockerSocket ?? dockerSocketBeside(socket));
  await requireDockerApi(path);
  return `unix://${path}`;
}

export class ContextDockerCommand extends ClientCommand {
  static override summary = 'Point the Docker CLI at this cluster';
  static override description =
    'Creates a Docker context for the socket on which this node serves the Docker API, and makes ' +
    'it the current context. Commands such as "docker service ls" and "docker stack deploy" then ' +
    'act on this cluster, and commands for containers, images and volumes still reach the ' +
    "Docker Engine of the node's host. For a remote cluster, the context is an ssh:// address of " +
    'one manager. To switch back, run "docker context use default".';

  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --env',
  ];

  static override flags = {
    name: Flags.string({ description: 'Name of the Docker context', default: 'skein' }),
    'docker-socket': Flags.string({
      description: "The node's --listen-docker-api (default: the socket beside the control socket)",
    }),
    'no-use': Flags.boolean({
      description: 'Create the context without making it the current one',
    }),
    env: Flags.boolean({
      description: 'Print a shell command that sets DOCKER_HOST, and create no context',
    }),
  };

  async run(): Promise<void> {
    const { flags } = await this.parse(ContextDockerCommand);
    const { name } = flags;
    const findHost = isRemoteSocket(flags.socket) ? remoteDockerHost : localDockerHost;
    const host = await findHost(flags.socket, flags['docker-socket']);
    if (flags.env) return this.print(`export DOCKER_HOST=${shellQuote(host)}`);
    await saveDockerContext(name, host);
    if (flags['no-use']) return this.print(`The Docker context ${name} points at ${host}.`);
    await useDockerContext(name);
    this.print(`The Docker CLI now uses the context ${name} (${host}).`);
    this.print('To switch back, run "docker context use default".');
    for (const variable of ['DOCKER_HOST', 'DOCKER_CONTEXT']) {
      if ((process.env[variable] ?? '') === '') continue;
      this.terminal.err(`warning: ${variable} is set and overrides the context; unset it\n`);
    }
  }
}
