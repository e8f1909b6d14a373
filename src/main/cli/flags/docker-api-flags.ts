/** `--listen-docker-api`, and the engine behind that socket. */
import { resolve } from 'node:path';
import { Flags } from '@oclif/core';
import type { DockerApiSettings } from '../../runtime/node/http/docker-api.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { engineSockets, pathOf, withoutSkeinHost } from '../docker/engine.ts';
import { dockerSocketBeside } from '../places.ts';

export const dockerApiFlags = {
  'listen-docker-api': Flags.string({
    description:
      'Path of the socket on which the node serves the Docker API, or none (default: the ' +
      'control socket with -docker in its name, e.g. /var/run/skein-docker.sock)',
    helpGroup: 'MANAGER',
  }),
};

export type DockerApiFlags = {
  readonly 'listen-control-api': string;
  readonly 'listen-docker-api'?: string | undefined;
  readonly 'engine-addr'?: string | undefined;
};

/** Undefined for `none`. @throws CommandError that names the flag */
export function dockerApiSocketOf(flags: DockerApiFlags): string | undefined {
  const { 'listen-docker-api': given, 'listen-control-api': control } = flags;
  if (given === undefined) return resolve(dockerSocketBeside(control));
  if (given === 'none') return undefined;
  const path = given.replace(/^unix:\/\//, '');
  if (path === '' || path.includes('://')) {
    throw new CommandError(
      `--listen-docker-api ${given}: expected the path of a Unix socket, or none`,
      ExitCode.USAGE,
    );
  }
  if (resolve(path) === resolve(control)) {
    throw new CommandError(
      `--listen-docker-api ${given}: must differ from --listen-control-api`,
      ExitCode.USAGE,
    );
  }
  return resolve(path);
}

/** @throws CommandError that names the flag */
export function dockerApiSettingsOf(
  flags: DockerApiFlags,
  environment = process.env,
): DockerApiSettings | undefined {
  const socket = dockerApiSocketOf(flags);
  if (socket === undefined) return undefined;
  const address = flags['engine-addr'];
  return {
    socket,
    isDefault: flags['listen-docker-api'] === undefined,
    engineSockets:
      address === undefined
        ? engineSockets(withoutSkeinHost(environment, socket))
        : [pathOf(address)].filter((path) => path !== undefined),
  };
}
