/** A container's inspection as a flat table, in which two spellings of the same setting are equal. */
import type Docker from 'dockerode';
import { cleanPath } from '../../../src/shared/model/tasks/docker-socket.ts';
import { ANONYMOUS } from '../../../src/shared/model/data/node-data.ts';
import { storedName } from '../../../src/shared/model/stack-names.ts';
import type { Inspection, Served } from './recording.ts';

type Container = Docker.ContainerInspectInfo;
export type Fields = ReadonlyMap<string, string>;
export type Context = Inspection & {
  readonly stack: string;
  readonly served?: Served | undefined;
  /** The files that Compose has copied into the container. */
  readonly copied?: readonly string[];
};

export const COPIED = 'copied file';

const UNSET: ReadonlySet<unknown> = new Set([undefined, null, '', false, 0]);

function* flattened(path: string, value: unknown): Iterable<readonly [string, string]> {
  if (UNSET.has(value)) return;
  if (typeof value === 'string') yield [path, value];
  else if (typeof value === 'object' && !Array.isArray(value)) {
    for (const [key, each] of Object.entries(value ?? {}))
      yield* flattened(path === '' ? key : `${path}.${key}`, each);
  } else if (!Array.isArray(value) || value.length > 0) yield [path, JSON.stringify(value)];
}

/** For a list whose order means nothing, so that each item is a field. */
const setOf = (items: readonly string[] | undefined): Record<string, true> =>
  Object.fromEntries((items ?? []).map((item) => [item, true]));

/** An empty value differs from none. */
const quoted = (entries: readonly (readonly string[])[]): Record<string, string | undefined> =>
  Object.fromEntries(entries.map(([key = '', value]) => [key, JSON.stringify(value)]));

export const serviceOf = ({ Config: { Labels } }: Container, stack: string): string =>
  Labels['com.docker.swarm.service.name']?.slice(stack.length + 1) ??
  Labels['com.docker.compose.service'] ??
  '';

const TMPFS_DEFAULT = /^(?:rw|noexec|nosuid|nodev|size=0|mode=0)?$/;

function tmpfsOption(option: string): string {
  const [, count, unit = ''] = /^size=(\d+)([kmg])b?$/i.exec(option) ?? [];
  if (count === undefined) return option.replace(/^mode=0+/, 'mode=');
  return `size=${Number(count) * 1024 ** ' kmg'.indexOf(unit.toLowerCase())}`;
}

const tmpfsText = (options: readonly string[]): string =>
  [
    'tmpfs',
    ...options
      .filter((option) => !TMPFS_DEFAULT.test(option))
      .map(tmpfsOption)
      .toSorted(),
  ].join(' ');

/** By target, as `TYPE ACCESS SOURCE OPTIONS`. */
function mountsOf(
  { Mounts, HostConfig }: Container,
  { volumes, copied = [] }: Context,
): Record<string, string> {
  const mounts = new Map([['/dev/shm', tmpfsText([`size=${HostConfig.ShmSize}`])]]);
  for (const path of copied) mounts.set(path, COPIED);
  for (const [target, options] of Object.entries(HostConfig.Tmpfs ?? {}))
    mounts.set(cleanPath(target), tmpfsText(options.split(',')));
  for (const { Type, Name = '', Source, Destination, RW, Propagation, Mode } of Mounts) {
    const asked = HostConfig.Mounts?.find(({ Target }) => cleanPath(Target) === Destination);
    const access = RW ? 'rw' : 'ro';
    if (Type === 'tmpfs') {
      const { SizeBytes = 0, Mode: mode = 0 } = asked?.TmpfsOptions ?? {};
      mounts.set(Destination, tmpfsText([access, `size=${SizeBytes}`, `mode=${mode.toString(8)}`]));
      continue;
    }
    const volume = volumes.find((each) => each.Name === Name);
    const words = [
      Type,
      access,
      Type === 'volume' ? Name.replace(ANONYMOUS, 'anonymous') : Source,
      Propagation,
      volume?.Driver,
      ...Object.entries(volume?.Options ?? {}).map((option) => option.join('=')),
      (asked?.VolumeOptions?.NoCopy === true || Mode.includes('nocopy')) && 'nocopy',
      asked?.VolumeOptions?.Subpath,
    ];
    mounts.set(Destination, words.filter(Boolean).join(' '));
  }
  return Object.fromEntries(mounts);
}

function portsOf({ HostConfig }: Container, { served }: Context): readonly string[] {
  const bindings: Docker.PortMap = HostConfig.PortBindings ?? {};
  const ofEngine = Object.entries(bindings).flatMap(([target, hosts]) =>
    hosts.map(({ HostIp = '', HostPort = '' }) => `${HostIp}:${HostPort}:${target}`),
  );
  return [...ofEngine, ...(served?.ports ?? [])];
}

function networksOf(container: Container, { networks, served, stack }: Context): object {
  // Each platform also has a name of its own for the container or its service.
  const ownName = new RegExp(
    `^${stack}[-_]${RegExp.escape(serviceOf(container, stack))}(?:-\\d+)?$`,
  );
  const entries = Object.entries(container.NetworkSettings.Networks).map(([bridge, endpoint]) => {
    const network = networks.find(({ Name }) => Name === bridge);
    const ofSkein = served?.networks[bridge];
    const aliases: readonly string[] = ofSkein?.aliases ?? endpoint.Aliases ?? [];
    const fields = {
      Driver: network?.Driver ?? 'missing',
      Internal: network?.Internal,
      EnableIPv6: network?.EnableIPv6,
      Aliases: setOf(aliases.filter((alias) => !ownName.test(alias))),
      // Skein chooses an address for every container.
      FixedAddress: ofSkein === undefined ? endpoint.IPAMConfig?.IPv4Address : undefined,
    };
    return [ofSkein?.name ?? storedName(bridge), fields] as const;
  });
  return Object.fromEntries(entries);
}

const capabilitiesOf = (names: readonly string[] | undefined): object =>
  setOf(names?.map((name) => name.toUpperCase().replace(/^CAP_/, '')));

function hostConfigOf({ HostConfig }: Container, { containers, stack }: Context): object {
  const joined = (mode = ''): string | undefined => {
    const other = containers.find(({ Id, Name }) =>
      [Id, Name.slice(1)].includes(mode.replace(/^container:/, '')),
    );
    return other && mode.startsWith('container:')
      ? `service:${serviceOf(other, stack)}`
      : undefined;
  };
  const security: readonly string[] = HostConfig.SecurityOpt ?? [];
  const devices: readonly Docker.DeviceMapping[] = HostConfig.Devices ?? [];
  const ulimits: readonly Docker.Ulimit[] = HostConfig.Ulimits ?? [];
  return {
    ...HostConfig,
    NetworkMode: joined(HostConfig.NetworkMode),
    PidMode: joined(HostConfig.PidMode) ?? HostConfig.PidMode,
    IpcMode: joined(HostConfig.IpcMode) ?? HostConfig.IpcMode,
    CapAdd: capabilitiesOf(HostConfig.CapAdd),
    CapDrop: capabilitiesOf(HostConfig.CapDrop),
    Devices: setOf(devices.map((device) => Object.values(device).join(':'))),
    ExtraHosts: setOf(HostConfig.ExtraHosts),
    SecurityOpt: setOf(security.map((option) => option.replace(/[:=]/, '=').replace(/=true$/, ''))),
    Ulimits: Object.fromEntries(
      ulimits.map(({ Name = '', Soft, Hard }) => [Name, `${Soft}:${Hard}`]),
    ),
    // These are compared as Mounts and Ports.
    Binds: undefined,
    Mounts: undefined,
    Tmpfs: undefined,
    ShmSize: undefined,
    VolumesFrom: undefined,
    PortBindings: undefined,
  };
}

/** Every field of `Config` and `HostConfig` is included, also one that this file does not know. */
export function fieldsOf(container: Container, context: Context): Fields {
  const { Config, Path, Args } = container;
  const isDefaultName = context.containers.some((each) => each.Id.slice(0, 12) === Config.Hostname);
  const all = {
    StopTimeout: 10,
    ...Config,
    ...hostConfigOf(container, context),
    Hostname: isDefaultName ? undefined : Config.Hostname,
    Image: container.Image,
    Env: quoted(Config.Env.map((text) => text.split(/=(.*)/s))),
    Labels: quoted(Object.entries(Config.Labels)),
    ExposedPorts: setOf(Object.keys(Config.ExposedPorts ?? {})),
    Command: [Path, ...Args],
    Entrypoint: undefined,
    Cmd: undefined,
    Mounts: mountsOf(container, context),
    Ports: setOf(portsOf(container, context)),
    Networks: networksOf(container, context),
  };
  return new Map(flattened('', all));
}
