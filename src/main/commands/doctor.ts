/** `skein doctor`: whether this machine has what a node needs, or whether the cluster survives the loss of a host. */
import { Command, Flags } from '@oclif/core';
import { listCompanions } from '../../shared/client/nodes/companions.ts';
import { meshAddress } from '../../shared/model/nodes/engines.ts';
import { RpcError } from '../../shared/rpc/errors.ts';
import { NodeStatusState } from '../../shared/wire/gen/types.ts';
import type { NodeVolumeAbilities } from '../../shared/wire/gen/volumes.ts';
import {
  clock,
  controlGroups,
  descriptors,
  diskSync,
  engine,
  type Finding,
  kernelModules,
  port,
  stateDirectory,
} from '../cli/doctor/checks.ts';
import { type Endpoint, nodePorts } from '../cli/doctor/node-ports.ts';
import { readFacts } from '../cli/doctor/production/facts.ts';
import { findingJson, findingsOf, losesData, reportText } from '../cli/doctor/production/report.ts';
import { programs, thisHost, triedPrograms, user, wireGuard } from '../cli/doctor/programs.ts';
import { socketFlag } from '../cli/base-commands/client-command.ts';
import { CommandError } from '../cli/command-error.ts';
import { withCluster } from '../cli/connection.ts';
import { DEFAULT_PORT, hostPort, nodeFlags } from '../cli/flags/node-flags.ts';
import { type Column, tableOf } from '../cli/present/table.ts';
import {
  contextFlag,
  type Given,
  givenIn,
  isClusterChosen,
  requireLocal,
  select,
} from '../cli/remote/selection.ts';
import { ShortNames } from '../cli/short-names.ts';
import { processTerminal, type Terminal } from '../cli/terminal/terminal.ts';
import { realEnv } from '../env.ts';
import { programStatus } from '../base/kit/programs/status.ts';

const COLUMNS: readonly Column<Finding>[] = [
  { title: 'check', cell: ({ check }) => check },
  { title: 'state', cell: ({ state }) => state },
  { title: 'seen', cell: ({ text }) => text },
  { title: 'what to do', wraps: 'below', cell: ({ advice }) => advice },
];

const MANAGER_TIMEOUT_MS = 5000;

type Addresses = { readonly own: string; readonly others: readonly Endpoint[] };

/** Where this host's manager and the other ready nodes take connections; undefined if no manager here can list them. */
async function clusterAddresses(socket: string): Promise<Addresses | undefined> {
  const options = { timeoutMs: MANAGER_TIMEOUT_MS };
  try {
    return await withCluster(socket, async (cluster) => {
      const { control, operations } = cluster;
      const [{ nodes }, { manager }] = await Promise.all([
        control.ListNodes({}, options),
        operations.Status({}, options),
      ]);
      const companions = await listCompanions(cluster, nodes, options);
      const others = nodes
        .filter(({ id, status }) => id !== manager.nodeId && status.state === NodeStatusState.READY)
        .flatMap((node) => [
          meshAddress(node) ?? companions.get(node.id)?.meshAddress ?? '',
          node.managerStatus?.addr ?? '',
        ])
        .filter((address) => address !== '')
        .map((address) => hostPort('listen-mesh', address, 0));
      const own = nodes.find(({ id }) => id === manager.nodeId)?.managerStatus?.addr ?? '';
      return { own, others };
    });
  } catch (error) {
    if (error instanceof CommandError || error instanceof RpcError) return undefined;
    throw error;
  }
}

/** Empty if no manager on this host can list them. */
async function volumeAbilities(socket: string): Promise<readonly NodeVolumeAbilities[]> {
  try {
    const { nodes } = await withCluster(socket, ({ volumes }) =>
      volumes.ListNamedVolumes({ withAbilities: true }, { timeoutMs: MANAGER_TIMEOUT_MS }),
    );
    return nodes;
  } catch (error) {
    if (error instanceof CommandError || error instanceof RpcError) return [];
    throw error;
  }
}

export class DoctorCommand extends Command {
  static override summary =
    'Check whether this host can run a node, or whether the cluster is ready for production';
  static override description =
    'Changes nothing and needs no manager. Also tests the ports of the other nodes that this ' +
    'host knows. A "bad" result prevents a node from working, and the command exits with 1. A ' +
    '"weak" result disables a feature or reduces performance. With --production, it reads the selected cluster ' +
    'instead, and lists for each stack what happens if a host dies, with the fixes. It then exits with 1 if ' +
    'the loss of one host would destroy data permanently.';
  static override examples = [
    '<%= config.bin %> <%= command.id %>',
    '<%= config.bin %> <%= command.id %> --format json',
    '<%= config.bin %> <%= command.id %> --production',
  ];

  static override flags = {
    ...socketFlag,
    ...contextFlag,
    production: Flags.boolean({
      description: 'Check what the loss of any one host would do to the cluster and its stacks',
    }),
    'state-dir': nodeFlags['state-dir'],
    'engine-addr': nodeFlags['engine-addr'],
    'listen-remote-api': Flags.string({
      description: 'HOST:PORT on which a manager would listen',
      default: `0.0.0.0:${DEFAULT_PORT}`,
    }),
    format: Flags.string({
      description: 'Output format; json prints one object per line',
      options: ['table', 'json'],
      default: 'table',
    }),
  };

  terminal: Terminal = processTerminal();

  async #production(given: Given, format: string): Promise<void> {
    const selected = (ofFile?: string) => select({ ...given, ofFile });
    const project = await ShortNames.among(
      [],
      { isClusterChosen: isClusterChosen(given) },
      this.terminal,
    );
    const { socket } = await selected(await project.context({}, selected));
    const facts = await withCluster(socket, readFacts);
    const findings = findingsOf(facts);
    this.terminal.out(
      format === 'json' ? findings.map(findingJson).join('') : reportText(facts, findings),
    );
    if (losesData(findings)) process.exitCode = 1;
  }

  async run(): Promise<void> {
    const { flags, raw } = await this.parse(DoctorCommand);
    if (flags.production) return this.#production(givenIn(raw), flags.format);
    const socket = await requireLocal('doctor', givenIn(raw));
    const stateDir = flags['state-dir'];
    const { host, port: number } = hostPort(
      'listen-remote-api',
      flags['listen-remote-api'],
      DEFAULT_PORT,
    );
    const machine = thisHost();
    const [addresses, nodes, rsync, restic, nft] = await Promise.all([
      clusterAddresses(socket),
      volumeAbilities(socket),
      programStatus('rsync'),
      programStatus('restic'),
      programStatus('nft'),
    ]);
    const findings: readonly Finding[] = [
      { check: 'clock', ...clock(realEnv.nowMs()) },
      { check: 'port', ...port(host, number, addresses?.own) },
      { check: 'kernel', ...kernelModules() },
      { check: 'engine', ...(await engine(flags['engine-addr'])) },
      { check: 'state directory', ...stateDirectory(stateDir) },
      { check: 'disk', ...diskSync(stateDir, () => performance.now()) },
      { check: 'control groups', ...controlGroups() },
      { check: 'file descriptors', ...descriptors() },
      { check: 'user', ...user(machine) },
      { check: 'programs', ...programs(machine) },
      { check: 'nftables', ...triedPrograms([nft], nodes) },
      { check: 'wireguard', ...wireGuard(machine) },
      { check: 'volume programs', ...triedPrograms([rsync, restic], nodes) },
      { check: 'node ports', ...(await nodePorts(addresses?.others)) },
    ];
    this.terminal.out(
      flags.format === 'json'
        ? findings.map((finding) => `${JSON.stringify(finding)}\n`).join('')
        : tableOf(findings, COLUMNS, this.terminal.columns),
    );
    if (findings.some(({ state }) => state === 'bad')) process.exitCode = 1;
  }
}
