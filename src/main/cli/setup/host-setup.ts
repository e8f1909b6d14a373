/** The steps that `cluster init` and `node add` share. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Flags, type Interfaces } from '@oclif/core';
import manifest from '../../../../package.json' with { type: 'json' };
import type { Control } from '../../../shared/client/cluster.ts';
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import {
  detectedLabels,
  PUBLIC_ADDRESS_LABEL,
  publicAddresses,
} from '../../../shared/model/networks/public-addresses.ts';
import { RpcError, retryingConflicts } from '../../../shared/rpc/errors.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState, RaftMemberStatusReachability } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { type SshAddress, sshAddress } from '../../cluster/ssh/address.ts';
import { lastLines } from '../../cluster/ssh/failures.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { advertiseAddrOf, publicAddrChange, publicAddrFlag } from '../flags/address-flags.ts';
import { addressPoolsOf } from '../flags/address-pool-flag.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { NoManagerError } from '../connection.ts';
import { flagMap } from '../flags/flag-map.ts';
import { timeoutMsOf } from '../rollout/wait.ts';
import { advertises, natAddress } from './address-choice.ts';
import { type AddressChoice, addressOptions, addressVariable } from './address-options.ts';
import type { Host } from './host-network.ts';
import { Paths } from './paths.ts';
import {
  type Facts,
  type Identity,
  identityIn,
  inspectHost,
  PRINT_CERTIFICATE,
  valuesOf,
} from './facts.ts';
import { Builds } from './builds.ts';
import { installPackage, type Package } from './install.ts';
import { obstacles, ofPlatform } from './obstacles.ts';
import { installRequirements, programWarnings } from './requirements.ts';
import { DOCKER_SCRIPT } from './system-packages.ts';
import {
  configureScript,
  environmentLines,
  removeTokenScript,
  type Role,
  startScript,
  unitName,
} from './units.ts';
import { wireGuardKey } from '../../../shared/model/nodes/engines.ts';
import { hasPublicTunnels } from '../../../shared/model/networks/network-encryption.ts';

const POLL_MS = 500;
const CALL = { timeoutMs: 10_000 } as const;
const RESTARTS_MAX = 2;
const LOG_LINES = 8;

export const setupFlags = {
  package: Flags.string({
    description:
      "Skein's Debian package, archive or binary to install, or a directory with a release (default: the host's own Skein, or else this command's version)",
  }),
  'install-docker': Flags.boolean({
    description:
      "Install and start the distribution's Docker Engine package if the host has no engine",
  }),
  'install-programs': Flags.boolean({
    description: "Install the distribution's packages that networks, volumes and backups need",
    default: true,
    allowNo: true,
  }),
  'advertise-addr': Flags.string({
    description:
      'IP address at which other nodes reach the host; restarts a node that has another one (default: on a private network that the hosts share, or else the public one)',
  }),
  ...publicAddrFlag,
  'open-ufw': Flags.boolean({
    description: "Allow the cluster's ports between the nodes where ufw blocks them",
    default: true,
    allowNo: true,
  }),
  label: Flags.string({
    description: 'Node label, e.g. zone=north for node.labels.zone==north; repeatable',
    multiple: true,
    multipleNonGreedy: true,
  }),
  executor: Flags.string({
    description: 'How the node runs tasks',
    options: ['docker', 'process'],
    default: 'docker',
  }),
  timeout: Flags.string({
    description: 'Maximum time to wait until the node is ready; 0 waits indefinitely',
    default: '2m',
  }),
  format: Flags.string({
    description: 'Output format',
    options: ['text', 'json'],
    default: 'text',
  }),
};

type SetupFlags = Omit<Interfaces.InferredFlags<typeof setupFlags>, 'json' | 'format'> & {
  /** The address that a plan has shown. With it, set-up chooses none, and moves no other node. */
  readonly plannedAddress?: string | undefined;
  readonly 'default-addr-pool'?: readonly string[] | undefined;
};

export type Join = { readonly address: string; readonly token: string };

/** A script that runs in one session with the unit's start, so that a lost client cannot separate them. */
export type Prelude = {
  readonly action: string;
  readonly script: string;
  /** Lines that the script must read from its standard input. */
  readonly input: string;
  /** What to report, given the standard output. */
  readonly summary: (output: string) => string;
};

export const isReadyAs = ({ status, managerStatus }: Node, role: Role): boolean =>
  status.state === NodeStatusState.READY &&
  (role === 'worker' || managerStatus?.reachability === RaftMemberStatusReachability.REACHABLE);

/** For `untilReady`. */
export function readyAt(
  node: Node | undefined,
  role: Role,
  ip: string | undefined,
): Node | string | undefined {
  if (node === undefined || !isReadyAs(node, role)) return undefined;
  return ip === undefined || advertises(node, ip)
    ? node
    : `the cluster does not list it at ${ip}; an older Skein on the host must be upgraded first`;
}

export async function nodeById(control: Control, nodeId: string): Promise<Node | undefined> {
  return (await control.ListNodes({ filters: { idPrefixes: [nodeId] } }, CALL)).nodes[0];
}

/** For the errors of a node that is still starting. */
export function reasonOf(error: unknown): string {
  if (error instanceof RpcError || error instanceof NoManagerError) return error.message;
  throw error;
}

export class HostSetup {
  readonly address: SshAddress;
  /** From `--advertise-addr`. */
  readonly givenAddress: string | undefined;
  readonly plannedAddress: string | undefined;
  readonly paths: Paths;
  readonly #withPublicAddr: ReturnType<typeof publicAddrChange>;
  readonly addressPools: readonly string[];
  readonly #flags: SetupFlags;
  readonly #labels: Readonly<Record<string, string>>;
  readonly #timeoutMs: number;
  readonly #err: (text: string) => void;
  #suspicion: string | undefined;

  /** @throws CommandError for an invalid flag */
  constructor(address: string, flags: SetupFlags, err: (text: string) => void) {
    this.address = sshAddress(address);
    this.addressPools = addressPoolsOf(flags['default-addr-pool']);
    this.#flags = flags;
    this.#labels = flagMap('label', flags.label ?? []);
    this.#timeoutMs = timeoutMsOf(flags.timeout);
    this.#err = err;
    this.givenAddress = advertiseAddrOf(flags['advertise-addr']);
    this.plannedAddress = flags.plannedAddress;
    this.#withPublicAddr = publicAddrChange(flags['public-addr']);
    this.paths = new Paths(flags['open-ufw'], (line) => this.report(line));
    if (this.address.socket !== undefined) {
      throw new CommandError(
        `${address}: a new node uses the default socket; omit the path`,
        ExitCode.USAGE,
      );
    }
  }

  /** The same command's steps on another host. */
  on({ text }: SshAddress): HostSetup {
    return new HostSetup(text, this.#flags, this.#err);
  }

  /** The given or planned address, or else `found`. Undefined if it is left to the node. */
  choose({ own }: Host, found?: string): AddressChoice | undefined {
    const ip = this.givenAddress ?? this.plannedAddress ?? found;
    const isGiven = this.givenAddress !== undefined;
    return ip === undefined ? undefined : { ip, isGiven, isOwn: own.includes(ip) };
  }

  report(line: string): void {
    this.#err(`${this.address.host}: ${line}\n`);
  }

  /** Warns now, and repeats it if the node does not become ready. */
  suspect(cause: string): void {
    this.#suspicion = cause;
    this.report(`warning: ${cause}`);
  }

  /** Returns what `install` should upload. @throws CommandError with everything that the host lacks */
  async check(facts: Facts, role: Role): Promise<Package | undefined> {
    const { package: given, executor, 'install-docker': installsDocker } = this.#flags;
    const needsUpload = given !== undefined || facts.skeinVersion === '';
    let upload: Package | undefined;
    let whyNoUpload: string | undefined;
    try {
      if (needsUpload && ofPlatform(facts).length === 0) {
        const target = { arch: facts.arch, isDeb: facts.skeinPath === '/usr/bin/skein' };
        upload = await new Builds(given, (line) => this.report(line)).for(target);
      }
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      whyNoUpload = error.message;
    }
    const installsPrograms = this.#flags['install-programs'];
    const wanted = { role, executor, installsDocker, installsPrograms, upload, whyNoUpload };
    const found = obstacles(facts, wanted);
    if (found.length === 0) return upload;
    throw new CommandError([
      `cannot set up a node on ${this.address.text}:`,
      ...found.map((line) => `  ${line}`),
    ]);
  }

  /** Returns the host's facts afterwards. */
  async install(before: Facts, upload: Package | undefined): Promise<Facts> {
    if (this.#flags['install-docker'] && before.docker !== 'running') {
      this.report('installing Docker Engine');
      await runScript(this.address, DOCKER_SCRIPT, {
        action: 'install Docker Engine',
        asRoot: true,
        report: (line) => this.report(line),
      });
    }
    const facts = await this.#complete(before, upload);
    if (facts.skeinVersion !== manifest.version) {
      this.report(
        `warning: the host has Skein ${facts.skeinVersion}, and this command is ${manifest.version}`,
      );
    }
    return facts;
  }

  /** Installs missing programs and then the upload, and warns about what is still missing. */
  async #complete(before: Facts, upload?: Package): Promise<Facts> {
    const report = (line: string): void => this.report(line);
    const hasTried =
      this.#flags['install-programs'] &&
      (await installRequirements(this.address, before, upload, report));
    if (upload !== undefined) {
      report(`installing ${upload.path} (${Math.ceil(upload.bytes / 2 ** 20)} MiB)`);
      await installPackage(this.address, upload, report);
    }
    const isChanged = hasTried || upload !== undefined || this.#flags['install-docker'];
    const facts = isChanged ? await inspectHost(this.address) : before;
    for (const warning of programWarnings(facts)) report(warning);
    return facts;
  }

  #checkWireGuard(node: Node): void {
    if (!hasPublicTunnels(node) || wireGuardKey(node) !== undefined) return;
    this.report(
      'warning: networks on public addresses are encrypted by default, and cannot span this host and another: ' +
        'it lacks wireguard-tools or a kernel with WireGuard. "skein doctor" there says which; restart Skein after installing it',
    );
  }

  /** Writes the unit's options and the token, and starts it (SET3). */
  async start(
    facts: Facts,
    role: Role,
    choice: AddressChoice | undefined,
    { join, prelude }: { readonly join?: Join; readonly prelude?: Prelude | undefined } = {},
  ): Promise<void> {
    const options = [
      `--executor ${this.#flags.executor}`,
      ...(choice === undefined ? [] : [addressOptions(choice)]),
      ...this.addressPools.map((pool) => `--default-addr-pool ${pool}`),
      ...(join === undefined ? [] : [`--join-addr ${join.address}`]),
    ];
    this.report(`starting ${unitName(role)}`);
    const output = await runScript(
      this.address,
      `${prelude?.script ?? ''}\n${configureScript(role)}\n${startScript(role, facts.skeinPath)}`,
      {
        action: prelude?.action ?? `start ${unitName(role)}`,
        asRoot: true,
        input:
          (prelude?.input ?? '') + environmentLines(options, join?.token) + addressVariable(choice),
        report: (line) => this.report(line),
      },
    );
    if (prelude !== undefined) this.report(prelude.summary(output));
  }

  /** For a host that is already a node: installs missing programs, and starts it if it is stopped. Returns its unit. */
  async resume(facts: Facts, { role }: Identity): Promise<Role | undefined> {
    const note = this.#flags.package === undefined ? '' : '; ignoring --package';
    // `cluster apply` has started the node itself, in this run or an interrupted one.
    this.report(
      `${facts.hasUnfinishedFile ? 'finishing its set-up as' : 'already'} a ${role}${note}`,
    );
    await this.#complete(facts);
    const [active] = facts.activeUnits;
    // It may have been started by hand.
    if (active !== undefined || facts.hasDaemon) return active;
    if (facts.skeinPath === '') {
      throw new CommandError(
        `cannot start the node on ${this.address.text}: Skein is no longer installed; see docs/install.md`,
      );
    }
    const unit = facts.enabledUnits[0] ?? role;
    this.report(`starting ${unitName(unit)}`);
    await runScript(this.address, startScript(unit, facts.skeinPath), {
      action: `start ${unitName(unit)}`,
      asRoot: true,
    });
    return unit;
  }

  /**
   * @param unit undefined for a node that systemd does not run
   * @param readyNode returns the node if the cluster lists it as ready, or else may say why not
   * @throws CommandError with the end of the daemon log, if the unit keeps failing or the time is up
   */
  async untilReady(
    unit: Role | undefined,
    readyNode: (identity: Identity) => Promise<Node | string | undefined>,
  ): Promise<Node> {
    const show =
      unit === undefined ? '' : `systemctl show -p ActiveState -p NRestarts ${unitName(unit)}`;
    const beganMs = realEnv.nowMs();
    let firstRestarts: number | undefined;
    let reason = 'it has not joined';
    for (;;) {
      const output = await runScript(this.address, `${PRINT_CERTIFICATE}\n${show}`, {
        action: 'check the node',
        asRoot: true,
      });
      const identity = identityIn(output);
      const [state = 'active'] = valuesOf(output, 'ActiveState');
      const restarts = Number(valuesOf(output, 'NRestarts')[0] ?? 0);
      firstRestarts ??= restarts;
      if (identity !== undefined && state === 'active') {
        const found = await readyNode(identity).catch(reasonOf);
        if (typeof found === 'object') {
          this.#checkWireGuard(found);
          return found;
        }
        reason = found ?? 'the cluster does not list it as ready';
      }
      if (state === 'failed' || restarts - firstRestarts >= RESTARTS_MAX) {
        throw await this.#failure(unit, 'keeps exiting', ExitCode.FAILED);
      }
      if (this.#timeoutMs > 0 && realEnv.nowMs() - beganMs > this.#timeoutMs) {
        throw await this.#failure(
          unit,
          `is not ready after ${this.#flags.timeout}: ${reason}`,
          ExitCode.TIMEOUT,
        );
      }
      await sleep(POLL_MS);
    }
  }

  /** Waits until the cluster lists the node as ready, and at `ip` if that is given. */
  untilListed(control: Control, unit: Role | undefined, role: Role, ip?: string): Promise<Node> {
    return this.untilReady(unit, async ({ nodeId }) =>
      readyAt(await nodeById(control, nodeId), role, ip),
    );
  }

  async #failure(unit: Role | undefined, what: string, code: ExitCode): Promise<CommandError> {
    const heading = `the node on ${this.address.text} ${what}`;
    if (unit === undefined) return new CommandError(heading, code);
    const journal = `journalctl -u ${unitName(unit)}`;
    const log = await runScript(
      this.address,
      `${journal} -q -o cat -n ${LOG_LINES} --no-pager || true`,
      {
        action: 'read the daemon log',
        asRoot: true,
      },
    );
    return new CommandError(
      [
        `${heading}. End of "${journal}":`,
        ...lastLines(log, LOG_LINES).map((line) => `  ${line}`),
        ...(this.#suspicion === undefined ? [] : [`Likely cause: ${this.#suspicion}`]),
        'Correct the cause and run this command again',
      ],
      code,
    );
  }

  async removeToken(): Promise<void> {
    await runScript(this.address, removeTokenScript(), {
      action: 'remove the join token',
      asRoot: true,
    });
  }

  /** Applies `--label` and `--public-addr`. A new node's record still changes, so a version conflict is retried. */
  label(control: Control, nodeId: string, host: Host): Promise<Node> {
    const nat = natAddress(host);
    return retryingConflicts(async () => {
      const node = await nodeById(control, nodeId);
      if (node === undefined) throw new CommandError(`cannot label node ${nodeId}: it was removed`);
      const { annotations } = node.spec;
      const { ipv4, ipv6 } = publicAddresses(node);
      const given = { ...annotations.labels, ...this.#labels };
      const detects = nat !== undefined && ipv4.length === 0 && !(PUBLIC_ADDRESS_LABEL in given);
      const labels = this.#withPublicAddr({
        ...given,
        ...(detects && detectedLabels([nat, ...ipv6])),
      });
      if (deepEqual(labels, { ...annotations.labels })) return node;
      const spec = { ...node.spec, annotations: { ...annotations, labels } };
      await control.UpdateNode({ nodeId, nodeVersion: node.meta.version, spec }, CALL);
      return { ...node, spec };
    });
  }
}
