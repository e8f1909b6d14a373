/** Why a host cannot become a new node. All reasons are reported at once, before anything is changed (SET1). */
import type { Facts } from './facts.ts';
import { BINARY_PATH, type Package } from './install.ts';
import { ARCHITECTURES } from './release-files.ts';
import { missingEssentials } from './requirements.ts';
import type { Role } from './units.ts';

export const MANAGER_PORT = 2377;
export const MESH_PORT = 7947;
const GLIBC_MINOR_MIN = 34;

export type Wanted = {
  readonly role: Role;
  readonly executor: string;
  readonly installsDocker: boolean;
  readonly installsPrograms: boolean;
  /** Why there is no build for the host. */
  readonly whyNoUpload?: string | undefined;
  /** What would be installed; undefined to use the host's own Skein. */
  readonly upload: Package | undefined;
};

export function ofPlatform({ os, arch, glibc, hasSystemd }: Facts): readonly string[] {
  if (os !== 'Linux') return [`the host runs ${os}, and a node needs Linux`];
  const [major = 0, minor = 0] = glibc.split('.').map(Number);
  const hasGlibc = major > 2 || minor >= GLIBC_MINOR_MIN;
  return [
    ...(ARCHITECTURES.includes(arch)
      ? []
      : [`the processor is ${arch}, and Skein needs x64 or arm64`]),
    ...(hasGlibc
      ? []
      : [
          `Skein needs glibc 2.${GLIBC_MINOR_MIN} or newer, and the host has ${glibc || 'another C library'}`,
        ]),
    ...(hasSystemd
      ? []
      : ['systemd is not running; start the node by hand, as in docs/install.md']),
  ];
}

function ofDocker(facts: Facts, wanted: Wanted): readonly string[] {
  const { docker, hasSnapDocker, isInSwarm, packageManager } = facts;
  if (isInSwarm) {
    return [
      "the host's Docker Engine is in a swarm. If a panel or another program manages that swarm, use another server " +
        "(docs/reference/from-other-tools.md): a takeover ends the engine's swarm API, and leaving removes the services. " +
        'If you manage it yourself, keep its services with "skein takeover" (docs/guides/from-swarm.md), ' +
        'or run "docker swarm leave" there',
    ];
  }
  const needsEngine = wanted.executor === 'docker' || wanted.installsDocker;
  if (needsEngine && hasSnapDocker)
    return [
      "Docker Engine is installed as a snap, which cannot mount all of the host's paths and has no docker.service. " +
        'Save any data in it, run "snap remove docker" there, which deletes its containers and volumes, and add --install-docker',
    ];
  if (needsEngine && docker === 'absent' && packageManager === undefined)
    return [
      'Docker Engine is not installed, and the host has none of apt-get, dnf and zypper; install it by hand',
    ];
  if (wanted.executor !== 'docker' || docker === 'running' || wanted.installsDocker) return [];
  return [
    docker === 'stopped'
      ? 'Docker Engine is installed but not running; run "systemctl enable --now docker" there'
      : "Docker Engine is not installed; install it, or add --install-docker to use the distribution's package",
  ];
}

function ofEssentials(facts: Facts, { upload, installsPrograms }: Wanted): readonly string[] {
  if (installsPrograms && facts.packageManager !== undefined) return [];
  return missingEssentials(facts, upload).map(
    (name) => `the package ${name} is missing; install it there`,
  );
}

function ofPackage(
  { skeinPath, skeinVersion, packageManager }: Facts,
  { upload, whyNoUpload }: Wanted,
): readonly string[] {
  if (whyNoUpload !== undefined) {
    const state = skeinPath === '' ? 'Skein is not installed' : `${skeinPath} does not run`;
    return [skeinVersion === '' ? `${state}; ${whyNoUpload}` : whyNoUpload];
  }
  if (upload === undefined) return [];
  if (upload.kind === 'deb' && packageManager !== 'apt-get')
    return ['the host has no apt-get; use the .tar.gz archive'];
  const target = upload.kind === 'deb' ? '/usr/bin/skein' : BINARY_PATH;
  return skeinPath === '' || skeinPath === target
    ? []
    : [
        `the package would install ${target} beside the host's ${skeinPath}; remove that, or omit --package to use it`,
      ];
}

function ofPorts({ listeningPorts, activeUnits }: Facts, { role }: Wanted): readonly string[] {
  // The unit of an earlier attempt is about to be restarted.
  if (activeUnits.length > 0) return [];
  return [...(role === 'manager' ? [MANAGER_PORT] : []), MESH_PORT]
    .filter((port) => listeningPorts.includes(port))
    .map((port) => `TCP port ${port} is in use, perhaps by a node with another state directory`);
}

export const obstacles = (facts: Facts, wanted: Wanted): readonly string[] => [
  ...ofPlatform(facts),
  ...ofDocker(facts, wanted),
  ...ofPackage(facts, wanted),
  ...ofEssentials(facts, wanted),
  // A swarm explains its own ports.
  ...(facts.isInSwarm ? [] : ofPorts(facts, wanted)),
];
