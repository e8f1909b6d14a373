/**
 * How this host reaches a container's ingress ports (DOC12). It uses the container's address if the
 * engine's bridges are in this network namespace. Otherwise, as with Docker Desktop and rootless engines, the
 * engine publishes the ports on 127.0.0.1.
 */
import { existsSync, readFileSync } from 'node:fs';
import type Docker from 'dockerode';
import type { TaskAddress } from '../../lanes/edge.ts';
import type { LocalPort, ReturnPath } from '../../lanes/mesh.ts';
import { portOptionsOf, protocolWord } from '../../model/networks/port-options.ts';
import { routedPorts } from '../../model/routes/routed-ports.ts';
import type { Task } from '../../wire/gen/objects.ts';
import { ingressPorts } from '../tasks/ingress-ports.ts';
import { call } from './calls.ts';
import { bridgeName, networkSettings } from './network-settings.ts';

const LOOPBACK = '127.0.0.1';

type PortBindings = Record<string, { HostIp?: string; HostPort: string }[]>;

/** The port bindings for creating the container; empty if its address is reachable. */
export async function ingressBindings(
  task: Task,
  inspectNetwork: (name: string) => Promise<Bridge | undefined>,
): Promise<PortBindings> {
  const ports = [
    ...ingressPorts(task).map(
      ({ targetPort, protocol }) => `${targetPort}/${protocolWord(protocol)}`,
    ),
    ...routedPorts(task.serviceAnnotations.labels).map((port) => `${port}/tcp`),
  ];
  const { mode } = networkSettings(task);
  if (ports.length === 0 || mode === 'host' || mode === 'none') return {};
  const found = await inspectNetwork(mode === 'default' ? 'bridge' : mode);
  if (found === undefined || isHere(found)) return {};
  return Object.fromEntries(ports.map((port) => [port, [{ HostIp: LOOPBACK, HostPort: '' }]]));
}

type Bridge = Pick<Docker.NetworkInspectInfo, 'Id' | 'Options'>;

const BRIDGE_NAME_OPTION = 'com.docker.network.bridge.name';

/** The name of a bridge's network interface. */
export const bridgeInterface = ({ Id, Options }: Bridge): string =>
  Options?.[BRIDGE_NAME_OPTION] ?? `br-${Id.slice(0, 12)}`;

/** Whether the engine's bridges are in this network namespace. */
export async function hasBridgesHere(docker: Docker): Promise<boolean> {
  const bridges = await call(() => docker.listNetworks({ filters: { driver: ['bridge'] } }));
  return bridges.length === 0 || bridges.some(isHere);
}

/** `os.networkInterfaces()` omits a bridge until it has a container. */
const INTERFACES = '/proc/net/dev';

export function hasInterface(device: string): boolean {
  const text = existsSync(INTERFACES) ? readFileSync(INTERFACES, 'utf8') : '';
  return Array.from(text.matchAll(/^\s*([^\s:]+):/gm), ([, name]) => name).includes(device);
}

const isHere = (bridge: Bridge): boolean => hasInterface(bridgeInterface(bridge));

type Endpoint = {
  readonly IPAddress: string;
  readonly IPPrefixLen?: number;
  readonly Gateway?: string;
  readonly IPv6Gateway?: string;
};

/** The fields of a container inspection that are used here. */
type Inspected = {
  readonly Id?: string;
  readonly State?: { readonly Pid: number };
  readonly HostConfig: { readonly NetworkMode?: string | undefined };
  readonly NetworkSettings: {
    readonly Networks: Readonly<Record<string, Endpoint>>;
    readonly Ports?: Readonly<
      Record<string, readonly { readonly HostIp: string; readonly HostPort: string }[] | null>
    >;
  };
};

/** Empty for a container without a network. */
function hostOf({ NetworkSettings: settings, HostConfig }: Inspected): string {
  if (HostConfig.NetworkMode === 'host') return LOOPBACK;
  return Object.values(settings.Networks).find((n) => n.IPAddress)?.IPAddress ?? '';
}

/** The address of a running container, for any TCP port. */
export function containerAddress(found: Inspected): TaskAddress {
  const mapped = Object.entries(found.NetworkSettings.Ports ?? {}).flatMap(([key, bindings]) => {
    const local = bindings?.find(({ HostIp }) => HostIp === LOOPBACK);
    if (local === undefined || !key.endsWith('/tcp')) return [];
    return { target: Number.parseInt(key), host: LOOPBACK, port: Number(local.HostPort) };
  });
  const { Id: id, State: state } = found;
  return { host: hostOf(found), mapped, ...(id && state && { container: { id, pid: state.Pid } }) };
}

/** Docker gives the default route to the first network by name that is not internal, and prefers one with IPv6. */
function returnPathOf(task: Task, { NetworkSettings }: Inspected): ReturnPath | undefined {
  const internal = task.networks.filter(({ network }) => network?.spec.internal).map(bridgeName);
  const all = Object.entries(NetworkSettings.Networks).filter(([, { IPAddress }]) => IPAddress);
  const routed = all
    .filter(([name, { Gateway }]) => Gateway && !internal.includes(name))
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([, endpoint]) => endpoint);
  const chosen = routed.find(({ IPv6Gateway }) => IPv6Gateway) ?? routed[0];
  if (chosen?.Gateway === undefined) return undefined;
  const subnets = all.map(([, { IPAddress, IPPrefixLen = 32 }]) => `${IPAddress}/${IPPrefixLen}`);
  return { host: chosen.IPAddress, gateway: chosen.Gateway, subnets };
}

/** The local addresses of a running container's ingress ports. */
export function containerPorts(task: Task, found: Inspected): LocalPort[] {
  const { NetworkSettings: settings } = found;
  const host = hostOf(found);
  const returnPath = returnPathOf(task, found);
  return ingressPorts(task).flatMap((config) => {
    const { targetPort: target, publishedPort: published, protocol } = config;
    const options = portOptionsOf(task.serviceAnnotations.labels, config);
    const brought = settings.Ports?.[`${target}/${protocolWord(protocol)}`];
    const local = brought?.find(({ HostIp }) => HostIp === LOOPBACK);
    const common = { target, protocol, published, options };
    if (local !== undefined) return [{ ...common, host: LOOPBACK, port: Number(local.HostPort) }];
    return host === ''
      ? []
      : [{ ...common, host, port: target, ...(returnPath && { returnPath }) }];
  });
}
