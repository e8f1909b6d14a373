/** Notices when the host no longer has an address that the node listens on or advertises (NODE44). */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { isIP } from 'node:net';
import { readText, writeFileAtomic } from '../../../shared/host/files.ts';
import { codeOf } from '../../../shared/kit/why.ts';
import type { Component } from '../../base/kit/components.ts';
import type { Log } from '../../log.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import type { NodeOptions } from './options.ts';

const PERIOD_MS = 10_000;
const ALWAYS_PRESENT = /^(0\.0\.0\.0$|::1?$|127\.)/;

export type UsedAddress = {
  readonly host: string;
  readonly flag: string;
  /** It may belong to a NAT gateway, so it is lost only if the host has had it. */
  readonly mayBeForwarded?: boolean;
};

export const listenAddress = ({ manager }: NodeOptions): UsedAddress => ({
  host: manager.listen.host,
  flag: '--listen-remote-api',
});

export function usedAddresses(options: NodeOptions, role: Role): readonly UsedAddress[] {
  const { manager, mesh } = options;
  const ofMesh: UsedAddress[] =
    mesh === undefined ? [] : [{ host: mesh.listen.host, flag: '--listen-mesh' }];
  if (mesh?.advertise !== undefined)
    ofMesh.push({
      host: mesh.advertise,
      flag: '--advertise-addr or SKEIN_ADVERTISE_ADDR',
      mayBeForwarded: true,
    });
  if (role !== Role.MANAGER) return ofMesh;
  const advertised = { host: manager.advertise.host, flag: '--advertise-remote-api' };
  return [listenAddress(options), { ...advertised, mayBeForwarded: true }, ...ofMesh];
}

export type AddressWatchOptions = {
  readonly addresses: () => readonly UsedAddress[];
  /** Lists the advertised addresses that the host has had, because an address often changes at a reboot. */
  readonly file: string;
  /** The file with the flags of the packaged service. */
  readonly optionsFile: string | undefined;
  readonly onChange: () => void;
  readonly log: Log;
  readonly isMissing?: (host: string) => Promise<boolean>;
};

/** Binds the address, because `os.networkInterfaces()` omits an interface without a carrier. */
async function cannotBind(address: string): Promise<boolean> {
  await using socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4');
  try {
    await once(socket.bind({ address }), 'listening');
    return false;
  } catch (error) {
    return codeOf(error) === 'EADDRNOTAVAIL';
  }
}

export class AddressWatch implements Component {
  readonly name = 'address watch';
  /** Says which address is lost, and what to do. */
  problem: string | undefined;
  readonly #options: AddressWatchOptions;
  /** For each address that was checked, whether the host has ever had it. */
  readonly #wasPresent = new Map<string, boolean>();
  #saved = '';
  #timer: NodeJS.Timeout | undefined;

  constructor(options: AddressWatchOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const { file, log } = this.#options;
    const saved = await readText(file).catch((error: unknown) =>
      log.warn({ error }, "cannot read this host's earlier addresses"),
    );
    this.#saved = saved ?? '';
    for (const host of this.#saved.split('\n')) this.#wasPresent.set(host, true);
    this.#timer = setInterval(() => void this.check(), PERIOD_MS).unref();
    return this.check();
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** Replaces a listener's error if it means that the address is lost. */
  explain(error: unknown, address: UsedAddress): unknown {
    if (codeOf(error) !== 'EADDRNOTAVAIL') return error;
    return new Error(this.#text(address), { cause: error });
  }

  async check(): Promise<void> {
    const { addresses, onChange, log } = this.#options;
    let problem: string | undefined;
    for (const address of addresses()) {
      if (await this.#isLost(address)) problem ??= this.#text(address);
    }
    await this.#save();
    if (problem === this.problem) return;
    this.problem = problem;
    if (problem === undefined) log.info({}, 'this host has the addresses of its node again');
    else log.error({}, problem);
    onChange();
  }

  async #save(): Promise<void> {
    const { addresses, file, log } = this.#options;
    const text = addresses()
      .filter(({ host, mayBeForwarded }) => mayBeForwarded && this.#wasPresent.get(host))
      .map(({ host }) => host)
      .join('\n');
    if (text === this.#saved) return;
    this.#saved = text;
    await writeFileAtomic(file, text).catch((error: unknown) =>
      log.warn({ error }, "cannot save this host's addresses"),
    );
  }

  async #isLost({ host, flag, mayBeForwarded = false }: UsedAddress): Promise<boolean> {
    const { isMissing = cannotBind, log } = this.#options;
    if (isIP(host) === 0 || ALWAYS_PRESENT.test(host)) return false;
    const [isGone, wasPresent] = [await isMissing(host), this.#wasPresent.get(host)];
    this.#wasPresent.set(host, wasPresent === true || !isGone);
    if (isGone && mayBeForwarded && wasPresent === undefined) {
      const text = `this host does not have the advertised address ${host}`;
      log.warn({}, `${text}; unless it is forwarded to this host, ${this.#fix(flag)}`);
    }
    return isGone && (!mayBeForwarded || wasPresent === true);
  }

  #text({ host, flag }: UsedAddress): string {
    return `cannot use ${host}: this host no longer has that address; restore it, or ${this.#fix(flag)}`;
  }

  #fix(flag: string): string {
    const { optionsFile } = this.#options;
    const where = optionsFile === undefined ? '' : ` (for the systemd service, in ${optionsFile})`;
    return `set ${flag} to a current address${where} and restart Skein`;
  }
}
