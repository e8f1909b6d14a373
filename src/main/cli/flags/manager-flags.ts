/**
 * How a node's manager runs, as flags: `skein manager` has them, and so has `skein worker`, for the day
 * it is promoted.
 */
import { Flags } from '@oclif/core';
import { ADDRESS_POOL_FLAG, addressPoolsOf } from './address-pool-flag.ts';
import type { ManagerSettings } from '../../runtime/node/manager-part.ts';
import { advertiseAddrOf } from './address-flags.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { type ConsoleFlags, consoleFlags, consoleSettingsOf } from './console-flags.ts';
import { type DockerApiFlags, dockerApiFlags, dockerApiSettingsOf } from './docker-api-flags.ts';
import { advertised, DEFAULT_PORT, hostPort, listenerFor } from './node-flags.ts';
import { Places } from '../places.ts';

export const managerFlags = {
  'listen-remote-api': Flags.string({
    description: 'HOST:PORT on which the manager listens for other nodes',
    default: `0.0.0.0:${DEFAULT_PORT}`,
    helpGroup: 'MANAGER',
  }),
  'advertise-remote-api': Flags.string({
    description:
      'HOST:PORT at which other nodes reach the manager (default: --advertise-addr, the listen address, or the ' +
      "host's first IPv4 address if that is 0.0.0.0)",
    helpGroup: 'MANAGER',
  }),
  'listen-control-api': Flags.string({
    description: 'Path of the control socket that the node creates',
    default: () => Promise.resolve(new Places().socket),
    helpGroup: 'MANAGER',
  }),
  ...dockerApiFlags,
  ...consoleFlags,
  'default-addr-pool': Flags.string({ ...ADDRESS_POOL_FLAG, helpGroup: 'MANAGER' }),
  'plugin-dir': Flags.string({
    description:
      'Directory with secret driver plugins (NAME.sock or NAME.spec); repeatable (default: ' +
      "Docker Engine's plugin directories)",
    multiple: true,
    multipleNonGreedy: true,
    helpGroup: 'MANAGER',
  }),
  'heartbeat-tick': Flags.integer({
    description: "Number of raft ticks between the leader's heartbeats",
    default: 1,
    min: 1,
    max: 1000,
    helpGroup: 'MANAGER',
  }),
  'election-tick': Flags.integer({
    description: 'Number of raft ticks without a heartbeat before a manager starts an election',
    default: 10,
    min: 2,
    max: 10_000,
    helpGroup: 'MANAGER',
  }),
  'raft-tick': Flags.integer({
    description: 'Length of a raft tick in milliseconds; use the same value on all managers',
    default: 100,
    min: 10,
    helpGroup: 'MANAGER',
  }),
};

/** @throws CommandError that names the flag */
export function managerSettingsOf(
  flags: DockerApiFlags &
    ConsoleFlags & {
      readonly 'listen-remote-api': string;
      readonly 'advertise-addr'?: string | undefined;
      readonly 'advertise-remote-api'?: string | undefined;
      readonly 'default-addr-pool'?: readonly string[] | undefined;
      readonly 'plugin-dir'?: readonly string[] | undefined;
      readonly 'heartbeat-tick': number;
      readonly 'election-tick': number;
      readonly 'raft-tick': number;
    },
): ManagerSettings {
  const host = advertiseAddrOf(flags['advertise-addr']);
  const listen = listenerFor(
    host,
    hostPort('listen-remote-api', flags['listen-remote-api'], DEFAULT_PORT),
  );
  const ofNode = host === undefined ? undefined : { ...listen, host };
  const given = flags['advertise-remote-api'];
  return {
    listen,
    advertise: advertised(
      given === undefined ? ofNode : hostPort('advertise-remote-api', given, listen.port),
      listen,
    ),
    controlSocket: flags['listen-control-api'],
    dockerApi: dockerApiSettingsOf(flags),
    console: consoleSettingsOf(flags),
    tickMs: flags['raft-tick'],
    raft: raftTicks(flags['heartbeat-tick'], flags['election-tick']),
    pluginDirectories: flags['plugin-dir'],
    addressPools: addressPoolsOf(flags['default-addr-pool']),
  };
}

function raftTicks(
  heartbeatTicks: number,
  electionTicks: number,
): { heartbeatTicks: number; electionTicks: number } {
  if (electionTicks <= heartbeatTicks) {
    throw new CommandError(
      `--election-tick ${electionTicks}: must be greater than --heartbeat-tick ` +
        `${heartbeatTicks}, e.g. 10 and 1`,
      ExitCode.USAGE,
    );
  }
  return { heartbeatTicks, electionTicks };
}
