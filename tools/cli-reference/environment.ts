/** The exit codes and environment variables of the CLI reference. */
import type { ExitCode } from '../../src/main/cli/command-error.ts';

export const EXIT_CODES: Readonly<Record<0 | ExitCode, string>> = {
  0: 'Success. For a command that waits, the services have converged',
  1: 'The command failed. During a wait: a replica failed three times, cannot be restarted, or depends on a failed service',
  2: 'Usage error, such as an unknown command, an unknown flag or a missing argument',
  3: '`--timeout` passed, or the update is stalled. The change continues in the cluster',
  4: 'The update was paused after failures',
  5: 'The update was rolled back',
  125: '`skein exec` could not run the command, or lost the connection. Otherwise it exits with the code of the command',
  130: 'The wait was interrupted with Ctrl-C. The change continues in the cluster',
};

export const VARIABLES: Readonly<Record<string, string>> = {
  SKEIN_SOCKET: 'Default for `--socket`',
  SKEIN_CONTEXT:
    'Default for `--context`. See [Remote operation](access-rules.md#which-cluster-a-command-uses)',
  SKEIN_JOIN_TOKEN: 'Default for `--join-token`',
  SKEIN_ADVERTISE_ADDR: 'Default for `--advertise-addr` of `skein manager` and `skein worker`',
  SKEIN_OPTIONS:
    "Flags that a node's systemd unit passes to it, from its file in `/etc/default`. See [systemd](../install.md#systemd)",
  SKEIN_LISTEN_HTTP: 'Default for `--listen-http`, also for the manager of `skein up`',
  SKEIN_LISTEN_HTTPS: 'Default for `--listen-https`, also for the manager of `skein up`',
  SKEIN_DOWNLOAD_URL:
    'Address of a directory with a release, from which hosts get [their build](../operate/nodes.md#which-build-a-host-gets)',
  SKEIN_DEBUG: 'If set, errors are followed by a stack trace',
  SKEIN_HOLD_ON_RESTART:
    'Set to `0` on a node to run no traffic process, so that its ports, routes and DNS stop with the daemon. See [The traffic process](../networking/published-ports.md#the-traffic-process)',
  SKEIN_DEFAULT_ACME:
    "Set to `0` on managers so that they order no certificates from Let's Encrypt. See [HTTPS](../networking/https.md)",
  SKEIN_DNS_PROGRAMS:
    "A manager's directory of programs for DNS providers (default: `/etc/skein/dns`). See [DNS](../networking/dns-records.md#a-command)",
  SKEIN_CONTAINER_SOCKETS:
    'Directory for the Docker API sockets that a manager gives to containers (default: `/var/lib/skein-sockets`). See [Docker tools](docker-api-rules.md#when-the-manager-restarts)',
  SKEIN_COMPANION_CONTAINER:
    'Set to `1` by `skein node equip` in the container of a [companion](../operate/swarm.md#the-companion), which then removes itself on `skein node unequip`',
  SKEIN_IGNORE_ROUTES:
    "Comma-separated routes of a node's host that cluster networks may overlap. See [Networks](../networking/networks.md)",
  COMPOSE_PROFILES: 'Comma-separated Compose profiles to enable when `--profile` is not given',
  COMPOSE_PROJECT_NAME: 'Name of the cluster and stack that `skein up` creates from a Compose file',
  DOCKER_HOST: 'Docker Engine to use when `--engine-addr` is not given. Only Unix sockets are used',
  DOCKER_CONTEXT: 'Docker context whose engine is used when `DOCKER_HOST` is not set',
  DOCKER_CONFIG: "Directory with Docker's contexts and registry credentials. Default: `~/.docker`",
  DOCKER_CERT_PATH:
    'Directory with `ca.pem`, `cert.pem` and `key.pem` for a TLS connection of `skein takeover`',
  DOCKER_TLS_VERIFY: 'If not empty, `skein takeover` connects to a `tcp://` engine with TLS',
  DOCKER_SERVICE_PREFER_OFFLINE_IMAGE:
    'Set to `1` to pull images only when they are missing, and not to resolve tags by default. See [Images](../deploy/images.md)',
  XDG_CACHE_HOME:
    'Parent of `skein`, which has downloaded builds, the configs of sent images and the times of failed deploys. Default: `~/.cache`',
  XDG_CONFIG_HOME: 'Parent of `skein/contexts.yaml`. Default: `~/.config`',
  XDG_STATE_HOME:
    'Parent of the state directory for a user who cannot write to `/var/lib/skein`, and of the state of `skein up`. Default: `~/.local/state`',
  XDG_RUNTIME_DIR:
    "Searched for a rootless Docker Engine's socket. A node that cannot write to `/run` keeps its tasks' secrets here, and a client its shared SSH connections",
  NO_COLOR: 'If not empty, disables colored output',
  TERM: '`dumb` disables colors and progress bars',
};
