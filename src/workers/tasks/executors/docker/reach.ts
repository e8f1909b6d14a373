/**
 * How this machine reaches a container for the ports that the whole cluster answers on (SPEC.md, rule
 * DOC12). Where the engine's bridges are this machine's, the container's own address does. Behind a
 * virtual machine or another user's namespace, as with Docker Desktop and rootless engines, the engine is
 * asked to bring such ports to 127.0.0.1.
 */
import { existsSync, readFileSync } from 'node:fs';
import type Docker from 'dockerode';
import type { LocalPort } from '../../../../shared/lanes/mesh.ts';
import { portOptionsOf, protocolWord } from '../../../../shared/model/port-options.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import type { Cancellation } from '../cancellation.ts';
import { ingressPorts } from '../ingress-ports.ts';
import { call, callOptional } from './calls.ts';
import { networkSettings } from './network-settings.ts';

const LOOPBACK = '127.0.0.1';

type PortBindings = Record<string, { HostIp?: string; HostPort: string }[]>;

/** What the container's creation has to say of such ports; nothing where its own address does. */
export async function ingressBindings(
  docker: Docker,
  task: Task,
  cancellation: Cancellation,
): Promise<PortBindings> {
  const ports = ingressPorts(task);
  const { mode } = networkSettings(task);
  if (ports.length === 0 || mode === 'host' || mode === 'none') return {};
  const network = docker.getNetwork(mode === 'default' ? 'bridge' : mode);
  const found = await callOptional(async () => network.inspect(), cancellation);
  if (found === undefined || isHere(found)) return {};
  return Object.fromEntries(
    ports.map(({ targetPort, protocol }) => [
      `${targetPort}/${protocolWord(protocol)}`,
      [{ HostIp: LOOPBACK, HostPort: '' }],
    ]),
  );
}

/** What is asked of a network of the engine. */
type Bridge = Pick<Docker.NetworkInspectInfo, 'Id' | 'Options'>;

const BRIDGE_NAME_OPTION = 'com.docker.network.bridge.name';

/** The interface that the engine makes for a bridge. */
export const bridgeInterface = ({ Id, Options }: Bridge): string =>
  Options?.[BRIDGE_NAME_OPTION] ?? `br-${Id.slice(0, 12)}`;

/** Whether the engine's bridges are this machine's. */
export async function hasBridgesHere(docker: Docker): Promise<boolean> {
  const bridges = await call(() => docker.listNetworks({ filters: { driver: ['bridge'] } }));
  return bridges.length === 0 || bridges.some(isHere);
}

/** Node's own list lacks bridges before their first container. */
const INTERFACES = '/proc/net/dev';

export function hasInterface(device: string): boolean {
  const text = existsSync(INTERFACES) ? readFileSync(INTERFACES, 'utf8') : '';
  return Array.from(text.matchAll(/^\s*([^\s:]+):/gm), ([, name]) => name).includes(device);
}

const isHere = (bridge: Bridge): boolean => hasInterface(bridgeInterface(bridge));

/** The part of the engine's word on a container that is used. */
type Inspected = {
  readonly HostConfig: { readonly NetworkMode?: string | undefined };
  readonly NetworkSettings: {
    readonly Networks: Readonly<Record<string, { readonly IPAddress: string }>>;
    readonly Ports?: Readonly<
      Record<string, readonly { readonly HostIp: string; readonly HostPort: string }[] | null>
    >;
  };
};

/** Where the running container answers. */
export function containerPorts(task: Task, found: Inspected): LocalPort[] {
  const { NetworkSettings: settings, HostConfig } = found;
  const networks = Object.values(settings.Networks);
  const address = HostConfig.NetworkMode === 'host' ? LOOPBACK : networks.find((n) => n.IPAddress);
  const host = typeof address === 'string' ? address : address?.IPAddress;
  return ingressPorts(task).flatMap((config) => {
    const { targetPort: target, publishedPort: published, protocol } = config;
    const options = portOptionsOf(task.serviceAnnotations.labels, config);
    const brought = settings.Ports?.[`${target}/${protocolWord(protocol)}`];
    const local = brought?.find(({ HostIp }) => HostIp === LOOPBACK);
    const common = { target, protocol, published, options };
    if (local !== undefined) return [{ ...common, host: LOOPBACK, port: Number(local.HostPort) }];
    return host === undefined || host === '' ? [] : [{ ...common, host, port: target }];
  });
}
