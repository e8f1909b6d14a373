/** What `cluster init` and `node add` find out about a host before they change it. */
import { X509Certificate } from 'node:crypto';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { versionIn, versionProblem } from '../../../shared/model/nodes/programs.ts';
import type { SshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { subjectField } from '../../base/x509/chains.ts';
import { CommandError } from '../command-error.ts';
import {
  ARCHIVERS,
  LIBRARIES,
  PACKAGE_MANAGERS,
  type PackageManager,
  PROGRAMS,
} from './system-packages.ts';
import { JOINING_NOTE, ROLES, type Role } from './units.ts';

const CLOUD_INIT_MINUTES = 10;

export const STATE_DIR = '/var/lib/skein';

/** Exists from the start of a node's set-up by `cluster apply` until its ports have passed their test. */
export const UNFINISHED_FILE = `${STATE_DIR}.unfinished`;

/** Prints the node's certificate, if there is one. */
export const PRINT_CERTIFICATE = `echo "certificate=$(cat ${STATE_DIR}/certificates/swarm-node.crt 2>/dev/null | base64 | tr -d '\\n')"`;

export type Identity = { readonly clusterId: string; readonly nodeId: string; readonly role: Role };

export type Facts = {
  readonly os: string;
  /** As Node.js names it, such as `x64`. */
  readonly arch: string;
  readonly hostname: string;
  /** By the host's clock; 0 if it printed no time. */
  readonly nowMs: number;
  /** Such as `2.36`; empty with another C library. */
  readonly glibc: string;
  readonly hasSystemd: boolean;
  /** Empty if Skein is not installed. */
  readonly skeinPath: string;
  readonly skeinVersion: string;
  readonly docker: 'absent' | 'stopped' | 'running';
  /** The engine of the Docker snap runs, or starts at boot. */
  readonly hasSnapDocker: boolean;
  readonly isInSwarm: boolean;
  readonly certificate: X509Certificate | undefined;
  readonly identity: Identity | undefined;
  /** The roles whose unit is running or restarting. */
  readonly activeUnits: readonly Role[];
  readonly enabledUnits: readonly Role[];
  /** Also one that was started by hand. Open ports prove nothing, because a traffic process keeps them. */
  readonly hasDaemon: boolean;
  /** An earlier `node add` did not finish. */
  readonly isJoining: boolean;
  readonly hasUnfinishedFile: boolean;
  readonly listeningPorts: readonly number[];
  readonly packageManager: PackageManager | undefined;
  /** The file names of programs and libraries. */
  readonly missing: readonly string[];
  /** For rsync and restic, if they are installed but too old: why, and the fix. */
  readonly outdatedPrograms: ReadonlyMap<string, string>;
  readonly isCloudInitRunning: boolean;
};

/** A daemon listens on the lock of its state directory. */
export const findDaemonScript = (stateDir: string): string =>
  `for lock in ${shellQuote(stateDir)}/lock-*; do
  if grep -qsF "/\${lock##*/}" /proc/net/unix; then echo daemon=yes; fi
done`;

const SCRIPT = `set +e
has() { command -v "$1" >/dev/null; }
has cloud-init && [ ! -e /run/cloud-init/result.json ] && echo "cloud-init=$(timeout 20 cloud-init status 2>/dev/null | grep status:)"
echo "os=$(uname -s)"; echo "arch=$(uname -m)"; echo "hostname=$(uname -n)"
echo "now=$(date +%s)"
echo "glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null)"
[ -d /run/systemd/system ] && echo systemd=yes
has skein && echo "skein=$(readlink -f "$(command -v skein)")" && echo "version=$(skein --version 2>/dev/null)"
has dockerd && echo docker=stopped
if [ -S /var/run/docker.sock ] && has docker; then
  swarm=$(timeout 20 docker -H unix:///var/run/docker.sock info --format '{{.Swarm.LocalNodeState}}' 2>/dev/null)
  [ -n "$swarm" ] && echo docker=running && echo "swarm=$swarm"
elif [ -S /var/run/docker.sock ]; then echo docker=running; fi
[ -z "$swarm" ] && [ -s /var/lib/docker/swarm/docker-state.json ] && echo swarm=active
for question in is-active is-enabled; do echo "snap=$(systemctl $question snap.docker.dockerd.service 2>/dev/null)"; done
${PRINT_CERTIFICATE}
${findDaemonScript(STATE_DIR)}
for role in ${ROLES.join(' ')}; do
  case $(systemctl is-active skein-$role 2>/dev/null) in active|activating) echo "active=$role";; esac
  systemctl is-enabled --quiet skein-$role 2>/dev/null && echo "enabled=$role"
  grep -qsxF ${shellQuote(JOINING_NOTE)} /etc/default/skein-$role && echo joining=yes
done
[ -e ${UNFINISHED_FILE} ] && echo unfinished=yes
cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | sed -n 's/^ *[0-9]*: [0-9A-F]*:\\([0-9A-F]*\\) [0-9A-F:]* 0A .*/listening=\\1/p'
for program in ${PACKAGE_MANAGERS.join(' ')}; do has $program && echo "packages=$program"; done
for program in ${[...PROGRAMS, ...ARCHIVERS].map(({ file }) => file).join(' ')}; do has $program || echo "missing=$program"; done
libraries=$(ldconfig -p 2>/dev/null)
for library in ${LIBRARIES.map(({ file }) => file).join(' ')}; do
  case $libraries in ''|*"$library (libc6,"*) ;; *) echo "missing=$library";; esac
done
has rsync && echo "rsync=$(timeout 20 rsync --version 2>/dev/null | head -n 1)"
has restic && echo "restic=$(timeout 20 restic version 2>/dev/null | head -n 1)"
true`;

/** The values of lines such as `key=value`. */
export const valuesOf = (output: string, key: string): readonly string[] =>
  output
    .split('\n')
    .flatMap((line) => (line.startsWith(`${key}=`) ? line.slice(key.length + 1) : []));

/** @throws CommandError for a certificate that cannot be read: the state directory is not empty */
function certificateIn(output: string): X509Certificate | undefined {
  const [encoded = ''] = valuesOf(output, 'certificate');
  if (encoded === '') return undefined;
  try {
    return new X509Certificate(Buffer.from(encoded, 'base64'));
  } catch {
    throw new CommandError(
      `cannot read the node certificate in the host's ${STATE_DIR}; the state directory is damaged`,
    );
  }
}

export function identityIn(output: string): Identity | undefined {
  const certificate = certificateIn(output);
  if (certificate === undefined) return undefined;
  const field = (name: string): string => subjectField(certificate, name)[0] ?? '';
  const role = field('OU') === 'swarm-manager' ? 'manager' : 'worker';
  return { clusterId: field('O'), nodeId: field('CN'), role };
}

const ARCHITECTURES: Readonly<Record<string, string>> = { x86_64: 'x64', aarch64: 'arm64' };

export function factsIn(output: string): Facts {
  const all = (key: string): readonly string[] => valuesOf(output, key);
  const last = (key: string): string => all(key).at(-1) ?? '';
  const docker = last('docker');
  return {
    os: last('os'),
    arch: ARCHITECTURES[last('arch')] ?? last('arch'),
    hostname: last('hostname'),
    nowMs: 1000 * (Number(last('now')) || 0),
    glibc: /^glibc (\S+)/.exec(last('glibc'))?.[1] ?? '',
    hasSystemd: last('systemd') !== '',
    skeinPath: last('skein'),
    skeinVersion: /^skein\/(\S+)/.exec(last('version'))?.[1] ?? '',
    docker: docker === 'running' || docker === 'stopped' ? docker : 'absent',
    hasSnapDocker: all('snap').some((state) => state === 'active' || state === 'enabled'),
    isInSwarm: !['', 'inactive'].includes(last('swarm')),
    certificate: certificateIn(output),
    identity: identityIn(output),
    activeUnits: ROLES.filter((role) => all('active').includes(role)),
    enabledUnits: ROLES.filter((role) => all('enabled').includes(role)),
    hasDaemon: last('daemon') !== '',
    isJoining: last('joining') !== '',
    hasUnfinishedFile: last('unfinished') !== '',
    listeningPorts: all('listening').map((hex) => Number.parseInt(hex, 16)),
    packageManager: PACKAGE_MANAGERS.find((name) => all('packages').includes(name)),
    missing: all('missing'),
    outdatedPrograms: new Map(
      (['rsync', 'restic'] as const)
        .flatMap((name) =>
          all(name).map((text) => [name, versionProblem(name, versionIn(text))] as const),
        )
        .filter(([, problem]) => problem !== ''),
    ),
    isCloudInitRunning: last('cloud-init').endsWith('running'),
  };
}

/** Changes nothing. */
export async function inspectHost(address: SshAddress): Promise<Facts> {
  return factsIn(await runScript(address, SCRIPT, { action: 'run commands', asRoot: true }));
}

/** Waits for cloud-init, which may still change the package sources and the firewall, or install Docker (SET43). */
export async function inspectBootedHost(
  address: SshAddress,
  report: (line: string) => void,
): Promise<Facts> {
  const early = await inspectHost(address);
  if (!early.isCloudInitRunning) return early;
  report(`waiting up to ${CLOUD_INIT_MINUTES} minutes for cloud-init to finish`);
  // Its exit code is also set by failed modules that do not concern Skein.
  const script = `timeout ${CLOUD_INIT_MINUTES}m cloud-init status --wait >/dev/null || true`;
  await runScript(address, script, { action: 'wait for cloud-init', asRoot: true });
  const facts = await inspectHost(address);
  if (facts.isCloudInitRunning) report('warning: cloud-init has not finished; continuing');
  return facts;
}
