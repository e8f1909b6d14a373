/** Scripts that install packages from the distribution's own repositories. They add no repository and download no script. */
import { PROGRESS } from '../../cluster/ssh/script.ts';

export const PACKAGE_MANAGERS = ['apt-get', 'dnf', 'zypper'] as const;
export type PackageManager = (typeof PACKAGE_MANAGERS)[number];

export type Requirement = {
  /** A program on the PATH, or a shared library. */
  readonly file: string;
  /** Debian's package. Other distributions have the same name, unless it is given. */
  readonly name: string;
  readonly renamed?: Partial<Record<PackageManager, string>>;
};

/** The binary does not start without these. */
export const LIBRARIES: readonly Requirement[] = [
  { file: 'libatomic.so.1', name: 'libatomic1', renamed: { dnf: 'libatomic' } },
  { file: 'libstdc++.so.6', name: 'libstdc++6', renamed: { dnf: 'libstdc++' } },
];

/** Minimal images of some distributions cannot unpack an archive. */
export const ARCHIVERS: readonly Requirement[] = [
  { file: 'tar', name: 'tar' },
  { file: 'gzip', name: 'gzip' },
];

export const PROGRAMS: readonly (Requirement & { readonly feature: string })[] = [
  { file: 'ip', name: 'iproute2', renamed: { dnf: 'iproute' }, feature: 'overlay networks' },
  { file: 'nft', name: 'nftables', feature: 'virtual IPs and the filter on tunnel ports' },
  {
    file: 'conntrack',
    name: 'conntrack',
    renamed: { dnf: 'conntrack-tools', zypper: 'conntrack-tools' },
    feature: 'UDP flows to virtual IPs',
  },
  { file: 'wg', name: 'wireguard-tools', feature: 'encrypted networks' },
  { file: 'rsync', name: 'rsync', feature: 'moves and copies of volumes' },
  { file: 'restic', name: 'restic', feature: 'backups of volumes' },
  {
    file: 'btrfs',
    name: 'btrfs-progs',
    renamed: { zypper: 'btrfsprogs' },
    feature: 'volume pools',
  },
];

export const packageName = (
  { name, renamed }: Requirement,
  manager: PackageManager = 'apt-get',
): string => renamed?.[manager] ?? name;

const LOCK_SECONDS = 600;

/**
 * Defines `fail` and `apt_get`. A new host often still runs its first unattended upgrade, and apt's own lock timeout
 * does not cover its lists (SET41). needrestart would restart the host's other services after the installation.
 */
export const SHELL_FUNCTIONS = `fail() { echo "$1" >&2; exit 1; }
waited=0
apt_get() {
  until said=$(DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq -y -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confold "$@" 2>&1 </dev/null); do
    case $said in
      *'Could not get lock'*|*'locked by another process'*) ;;
      *) printf '%s\\n' "$said" >&2; return 1;;
    esac
    [ $waited -lt ${LOCK_SECONDS} ] || fail "apt is still locked after ${LOCK_SECONDS / 60} minutes: $said"
    [ $waited != 0 ] || echo '${PROGRESS}waiting for another run of apt to finish'
    sleep 3; waited=$((waited + 3))
  done
}`;

/** One broken repository fails the update, but rarely the installation, which reports its own error. */
export const APT_UPDATE = 'apt_get update || true';
const ZYPPER = `env ZYPP_LOCK_TIMEOUT=${LOCK_SECONDS} zypper --quiet --non-interactive install`;

const INSTALL: Readonly<Record<PackageManager, string>> = {
  // wireguard-tools recommends a kernel.
  'apt-get': 'apt_get install --no-install-recommends --no-remove',
  dnf: 'dnf -q -y install',
  zypper: `${ZYPPER} --no-recommends`,
};

/** A package that the distribution lacks, as RHEL lacks restic, does not keep the others out. */
export const packagesScript = (manager: PackageManager, names: readonly string[]): string =>
  `${SHELL_FUNCTIONS}
${manager === 'apt-get' ? APT_UPDATE : ''}
set -- ${names.join(' ')}
${INSTALL[manager]} "$@" && exit
[ $# -gt 1 ]
code=0
for name; do ${INSTALL[manager]} $name || code=1; done
exit $code`;

/** Each defines `offer NAME`, which fails if the package cannot be installed, and may print its version. */
const OFFER: Readonly<Record<PackageManager, string>> = {
  'apt-get': `mkdir -p "$cache/lists/partial" "$cache/archives/partial"
query() { apt-get -o Dir::State::lists="$cache/lists" -o Dir::Cache="$cache" -o Dir::Log="$cache" "$@"; }
query -qq update 2>&1 | sed -n 's/^E: /error=/p; s/^W: \\(Failed to fetch\\|The repository\\)/error=\\1/p'
offer() { said=$(query -s install --no-install-recommends --no-remove "$1") && echo "$said" | sed -n "s/^Inst $1 //p"; }`,
  dnf: `query() { dnf -q -y --setopt=cachedir="$cache" "$@"; }
said=$(query makecache 2>&1) || echo "error=$(echo "$said" | tail -n 1)"
offer() { said=$(query info "$1") && echo "$said" | sed -n 's/^Version *: //p' | sort -V | tail -n 1; }`,
  zypper: `offer() { ${ZYPPER} --dry-run --no-recommends "$1" >/dev/null; }`,
};

/**
 * Installs nothing. A new host has no package lists, so apt and dnf fetch them into a temporary directory. It is not in
 * /tmp, which newer distributions keep in memory.
 */
export const offersScript = (manager: PackageManager, names: readonly string[]): string =>
  `cache=$(mktemp -d -p /var/tmp); trap 'rm -rf "$cache"' EXIT; chmod 755 "$cache"
${OFFER[manager]}
for name in ${names.join(' ')}; do if version=$(offer $name); then echo "offer $name=$version"; fi; done`;

/** `DOCKER_SCRIPT` installs the first that is offered. */
export const DOCKER_PACKAGES: Readonly<Record<PackageManager, readonly string[]>> = {
  'apt-get': ['docker.io'],
  dnf: ['moby-engine', 'docker'],
  zypper: ['docker'],
};

/** Debian only recommends AppArmor and, since version 13, the docker command. Some cloud images turn recommendations off. */
export const DOCKER_SCRIPT = `${SHELL_FUNCTIONS}
has() { command -v "$1" >/dev/null; }
if has dockerd; then :
elif has apt-get; then ${APT_UPDATE}; apt_get install --install-recommends --no-remove docker.io ||
  fail 'apt cannot install docker.io; if it conflicts with docker-ce-cli or containerd.io, install docker-ce by hand'
elif has dnf; then
  if dnf -q info moby-engine >/dev/null 2>&1; then dnf -q -y install moby-engine >&2
  elif dnf -q info docker >/dev/null 2>&1; then dnf -q -y install docker >&2; fi
else ${ZYPPER} docker >&2; fi
has dockerd || fail 'the distribution has no package of Docker Engine; install it by hand'
systemctl enable --quiet --now docker`;
