/** The IPv4 addresses of Docker's bridges on this host. Node's own list leaves out a bridge without a running container. */
import { contains, parseAddress, parseSubnet, type Subnet } from '../model/addresses.ts';
import { isDockerBridge } from '../model/networks/tunnels.ts';
import {
  findAttribute,
  netlinkRequest,
  NLM_F_DUMP,
  openSocket,
  PROTOCOLS,
  RoutingChanges,
} from './netlink.ts';

const RTM_NEWADDR = 20;
const RTM_GETADDR = 22;
const IFA_LOCAL = 2;
const IFA_LABEL = 3;
/** An `ifaddrmsg` for AF_INET. */
const HEADER = Buffer.of(2, 0, 0, 0, 0, 0, 0, 0);
/** Limits the work on a host whose routes change all the time. */
const REREAD_MS = 100;

type BridgeAddress = { readonly device: string; readonly address: string; readonly prefix: number };

function decode(body: Buffer): BridgeAddress {
  const attributes = body.subarray(HEADER.length);
  return {
    device: findAttribute(attributes, IFA_LABEL)?.subarray(0, -1).toString() ?? '',
    address: findAttribute(attributes, IFA_LOCAL)?.join('.') ?? '',
    prefix: body.readUInt8(1),
  };
}

/** Without the virtual IPs. Undefined where netlink is unavailable. */
export function bridgeAddresses(): readonly BridgeAddress[] | undefined {
  const socket = openSocket(PROTOCOLS.route);
  if (socket === undefined) return undefined;
  try {
    if (!socket.send(netlinkRequest(RTM_GETADDR, NLM_F_DUMP, HEADER))) return undefined;
    const all: BridgeAddress[] = [];
    for (let messages = socket.receive(); messages.length > 0; messages = socket.receive()) {
      all.push(...messages.flatMap(({ type, body }) => (type === RTM_NEWADDR ? decode(body) : [])));
    }
    return all.filter(({ device, prefix }) => isDockerBridge(device) && prefix < 32);
  } finally {
    socket.close();
  }
}

/** Follows the subnets of those bridges. */
export class BridgeSubnets {
  readonly #changes = new RoutingChanges();
  #subnets: readonly Subnet[] | undefined;
  #readAtMs = 0;

  has(text: string): boolean {
    this.#refresh();
    const address = parseAddress(text);
    return address !== undefined && (this.#subnets ?? []).some((each) => contains(each, address));
  }

  close(): void {
    this.#readAtMs = Infinity;
    this.#changes.close();
  }

  #refresh(): void {
    if (performance.now() < this.#readAtMs) return;
    if (!this.#changes.take() && this.#subnets !== undefined) return;
    this.#subnets = bridgeAddresses()?.flatMap(
      ({ address, prefix }) => parseSubnet(`${address}/${prefix}`) ?? [],
    );
    this.#readAtMs = performance.now() + REREAD_MS;
  }
}
