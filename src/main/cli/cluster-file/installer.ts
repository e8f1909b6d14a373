/** Sets up the file's servers with the steps of `node add`. */
import { whyOf } from '../../../shared/kit/why.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { asCommandError, combined, CommandError } from '../command-error.ts';
import { addHost } from '../hosts/add-host.ts';
import { UNFINISHED_FILE } from '../setup/facts.ts';
import { HostSetup } from '../setup/host-setup.ts';
import type { Package } from '../setup/install.ts';
import { listed } from '../setup/node-addresses.ts';
import { findOffers, installRequirements, type Offers } from '../setup/requirements.ts';
import { type Role, unitName } from '../setup/units.ts';
import { chooseAddresses, type PlannedAddress } from './addresses.ts';
import { withKeys } from './checks.ts';
import type { ClusterFile, Server } from './file.ts';
import { PortCheck } from './ports.ts';
import { type ProgramPlan, programPlan } from './programs.ts';
import type { Reachable, Survey } from './survey.ts';

export type InstallFlags = { readonly package: string | undefined; readonly timeout: string };

const NOT_INSTALLED: Offers = { versions: new Map(), whyNot: 'its installation failed' };

/** Waits for all, so that no server is still changing when the command ends. @throws CommandError with every failure */
async function sideBySide(work: readonly Promise<void>[]): Promise<void> {
  const failures = (await Promise.allSettled(work))
    .filter((result) => result.status === 'rejected')
    .map(({ reason }) => asCommandError(reason) ?? new CommandError(whyOf(reason)));
  if (failures.length === 0) return;
  const { lines, exitCode } = combined(failures);
  throw new CommandError(lines.map(withKeys), exitCode);
}

function refuse({ address }: Server, obstacles: readonly string[]): void {
  if (obstacles.length > 0) throw listed(`cannot set up a node on ${address.text}:`, obstacles);
}

export class Installer {
  readonly flags: InstallFlags;
  readonly ports: PortCheck;
  readonly #file: ClusterFile;
  readonly #err: (text: string) => void;
  /** By address. */
  readonly #uploads = new Map<string, Package | undefined>();
  readonly #offers = new Map<string, Offers>();
  readonly #addresses = new Map<string, PlannedAddress>();
  readonly #installed = new Set<string>();

  constructor(file: ClusterFile, flags: InstallFlags, err: (text: string) => void) {
    this.flags = flags;
    this.ports = new PortCheck(file.open_ufw ?? true, err);
    this.#file = file;
    this.#err = err;
  }

  setupOf(
    server: Server,
    more: { package?: string | undefined; pools?: readonly string[] | undefined } = {},
  ): HostSetup {
    const flags = {
      package: more.package,
      'default-addr-pool': more.pools,
      'install-docker': this.#file.install_docker ?? false,
      'install-programs': this.#file.install_programs ?? true,
      'open-ufw': this.#file.open_ufw ?? true,
      'advertise-addr': server.advertise_addr,
      plannedAddress: this.addressOf(server)?.ip,
      'public-addr': server.public_addr?.value,
      label: Object.entries(server.labels).map(([key, value]) => `${key}=${value}`),
      executor: 'docker',
      timeout: this.flags.timeout,
    };
    return new HostSetup(server.address.text, flags, this.#err);
  }

  /** Changes nothing. @throws CommandError with everything that the blank servers lack */
  check({ blank, members }: Survey): Promise<void> {
    const check = async (server: Reachable): Promise<void> => {
      const { address, facts, role } = server;
      const isNew = facts.identity === undefined;
      const upload = isNew ? await this.setupOf(server, this.flags).check(facts, role) : undefined;
      const offers = await findOffers(address, facts, {
        upload,
        installsDocker: isNew && this.#file.install_docker === true,
        installsPrograms: this.#file.install_programs ?? true,
      });
      this.#offers.set(address.text, offers);
      if (isNew) refuse(server, [...offers.obstacles, ...this.programsOf(server).obstacles]);
      this.#uploads.set(address.text, upload);
    };
    return sideBySide(
      [...blank, ...members].filter(({ address }) => !this.#uploads.has(address.text)).map(check),
    );
  }

  /** Each server keeps the address of the first plan that has it. */
  async chooseAddresses(survey: Survey, nodes: readonly Node[]): Promise<void> {
    const blank = survey.blank.filter((server) => this.addressOf(server) === undefined);
    const leader = nodes.find(({ managerStatus }) => managerStatus?.leader === true);
    if (leader === undefined && nodes.length > 0 && blank.length > 0)
      throw new CommandError('cannot choose addresses: the cluster reports no leader; apply again');
    for (const [text, planned] of await chooseAddresses({ ...survey, blank }, leader))
      this.#addresses.set(text, planned);
  }

  addressOf({ address }: Server): PlannedAddress | undefined {
    return this.#addresses.get(address.text);
  }

  programsOf(server: Reachable): ProgramPlan {
    return programPlan(this.#file, server, this.#offers.get(server.address.text) ?? NOT_INSTALLED);
  }

  /** For a node. A failure is a warning here, and an obstacle in the next plan. */
  async installPrograms(server: Reachable): Promise<void> {
    const { address, facts, role } = server;
    const setup = this.setupOf(server);
    await installRequirements(address, facts, undefined, (line) => setup.report(line));
    this.#offers.delete(address.text);
    if (facts.missing.includes('wg'))
      setup.report(
        `warning: the node uses WireGuard only after "systemctl restart ${unitName(facts.activeUnits[0] ?? role)}" there`,
      );
  }

  /** Installs Docker and Skein on checked servers, which stay blank. */
  install(blank: readonly Reachable[]): Promise<void> {
    const install = async (server: Reachable): Promise<void> => {
      const facts = await this.setupOf(server).install(
        server.facts,
        this.#uploads.get(server.address.text),
      );
      refuse(server, programPlan(this.#file, { ...server, facts }, NOT_INSTALLED).obstacles);
      this.#installed.add(server.address.text);
    };
    return sideBySide(
      blank.filter(({ address }) => !this.#installed.has(address.text)).map(install),
    );
  }

  /** Call it for one server at a time: only the ports of nodes that have joined can be tested and opened. */
  async join(socket: string, server: Server, role: Role): Promise<void> {
    const setup = this.setupOf(server);
    await markUnfinished(server, true);
    const { report } = await addHost(socket, setup, role, this.#err);
    if (report.closedPorts.length > 0)
      throw listed(
        `${server.address.host} has joined, but traffic between the nodes will fail:`,
        report.closedPorts,
      );
    await markUnfinished(server, false);
    setup.report(`ready, as ${report.role} ${report.hostname}`);
  }
}

export async function markUnfinished({ address }: Server, isUnfinished: boolean): Promise<void> {
  const script = `${isUnfinished ? 'touch' : 'rm -f'} ${UNFINISHED_FILE}`;
  await runScript(address, script, { action: 'record the state of the set-up', asRoot: true });
}
