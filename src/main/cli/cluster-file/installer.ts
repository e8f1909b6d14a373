/** Sets up the file's servers with the steps of `node add`. */
import { whyOf } from '../../../shared/kit/why.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { asCommandError, combined, CommandError } from '../command-error.ts';
import { addHost } from '../hosts/add-host.ts';
import { UNFINISHED_FILE } from '../setup/facts.ts';
import { HostSetup } from '../setup/host-setup.ts';
import type { Package } from '../setup/install.ts';
import { listed } from '../setup/node-addresses.ts';
import type { Role } from '../setup/units.ts';
import type { ClusterFile, Server } from './file.ts';
import type { Reachable } from './survey.ts';

export type InstallFlags = { readonly package: string | undefined; readonly timeout: string };

/** Waits for all, so that no server is still changing when the command ends. @throws CommandError with every failure */
async function sideBySide(work: readonly Promise<void>[]): Promise<void> {
  const failures = (await Promise.allSettled(work))
    .filter((result) => result.status === 'rejected')
    .map(({ reason }) => asCommandError(reason) ?? new CommandError(whyOf(reason)));
  if (failures.length === 0) return;
  const { lines, exitCode } = combined(failures);
  throw new CommandError(
    lines.map((line) => line.replace('--install-docker', '"install_docker: true"')),
    exitCode,
  );
}

export class Installer {
  readonly flags: InstallFlags;
  readonly #file: ClusterFile;
  readonly #err: (text: string) => void;
  /** By address. */
  readonly #uploads = new Map<string, Package | undefined>();
  readonly #installed = new Set<string>();

  constructor(file: ClusterFile, flags: InstallFlags, err: (text: string) => void) {
    this.flags = flags;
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
      'public-addr': server.public_addr?.value,
      label: Object.entries(server.labels).map(([key, value]) => `${key}=${value}`),
      executor: 'docker',
      timeout: this.flags.timeout,
    };
    return new HostSetup(server.address.text, flags, this.#err);
  }

  /** Changes nothing. @throws CommandError with everything that the servers lack */
  check(blank: readonly Reachable[]): Promise<void> {
    const check = async (server: Reachable): Promise<void> => {
      const upload = await this.setupOf(server, this.flags).check(server.facts, server.role);
      this.#uploads.set(server.address.text, upload);
    };
    return sideBySide(blank.filter(({ address }) => !this.#uploads.has(address.text)).map(check));
  }

  /** Installs Docker and Skein on checked servers, which stay blank. */
  install(blank: readonly Reachable[]): Promise<void> {
    const install = async (server: Reachable): Promise<void> => {
      await this.setupOf(server).install(server.facts, this.#uploads.get(server.address.text));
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
