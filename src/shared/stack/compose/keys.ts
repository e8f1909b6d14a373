/**
 * Every key of a Compose file's service, and how Skein supports it. A test checks the table in
 * `docs/reference/compose.md` against this one.
 */
import { FIELD_KEYS } from '../../model/labels/field-keys.ts';
import { STACK_DATA } from '../schema.ts';
import { DIRECT_KEYS } from './direct-keys.ts';

/** What the manual says about a key that has an effect. */
type Documented = {
  readonly note?: string;
  /** Set if the effect is not the one that the Compose specification describes. */
  readonly differs?: true;
};

export type KeySupport =
  /** It is read as this key of a cluster file's service. */
  | ({ readonly kind: 'same'; readonly key: string } & Documented)
  /** It is read by a rule of its own. */
  | ({ readonly kind: 'rule' } & Documented)
  /** It is ignored without a warning, because a cluster does not need it. */
  | { readonly kind: 'needless'; readonly why: string }
  /** It is ignored with a warning, which ends with `instead`. */
  | { readonly kind: 'lost'; readonly instead: string }
  /** Ignoring it would give a wrong result, so it is an error, which ends with `instead`. */
  | { readonly kind: 'refused'; readonly instead: string; readonly except?: readonly string[] };

const same = (key: string, documented: Documented = {}): KeySupport => ({
  kind: 'same',
  key,
  ...documented,
});
const rule = (documented: Documented = {}): KeySupport => ({ kind: 'rule', ...documented });
const needless = (why: string): KeySupport => ({ kind: 'needless', why });
const lost = (instead: string): KeySupport => ({ kind: 'lost', instead });

const see = (title: string, page: string): Documented => ({ note: `See [${title}](${page})` });
const differs = (note: string): Documented => ({ note, differs: true });

/** Keys that are the same in both kinds of file, including the keys below them. */
const SHARED = [
  'environment',
  'user',
  'group_add',
  'working_dir',
  'stop_signal',
  'stop_grace_period',
  'tty',
  'stdin_open',
  'read_only',
  'init',
  'isolation',
  'oom_score_adj',
  'cap_add',
  'cap_drop',
  'ulimits',
  'sysctls',
  'dns',
  'dns_search',
  'dns_opt',
  'logging',
];

const HOST_ACCESS = [
  'cpuset',
  'deploy.resources.reservations.devices',
  'devices',
  'gpus',
  'privileged',
  'userns_mode',
];
const ON_WORKERS = 'Not on Docker Engine nodes. See [host access](compose.md#host-access)';
const JOIN = '[`service:NAME`](compose.md#services-that-need-one-host)';
const WORDS = { note: 'A string is [split into words](compose.md#command-strings) as by Compose' };
const SWAP = { note: 'Older Docker Engines in swarm mode ignore it' };
const RESOURCES = see('resources', '../deploy/placement.md#reserve-and-limit-cpu-and-memory');
const UPDATES = see('update settings', 'deploy-rules.md#defaults-of-update_config');

const USE_RESOURCES = 'use the CPU and memory limits and reservations of deploy.resources';
const USE_DAEMON = "set it in each Docker Engine's configuration";

const LOST: Readonly<Record<string, string>> = {
  annotations: 'use labels',
  blkio_config: USE_RESOURCES,
  cgroup: USE_RESOURCES,
  cgroup_parent: USE_RESOURCES,
  cgroupns_mode: USE_DAEMON,
  cpu_count: USE_RESOURCES,
  cpu_percent: USE_RESOURCES,
  cpu_rt_period: USE_RESOURCES,
  cpu_rt_runtime: USE_RESOURCES,
  device_cgroup_rules: 'list the devices under devices',
  external_links: "join the other service's network",
  mac_address: 'each task gets its own address',
  models: 'run the model as a service',
  oom_kill_disable: USE_RESOURCES,
  provider: 'run it as a service',
  pull_refresh_after: 'each deploy checks whether the tag has moved',
  runtime:
    "make it Docker's default runtime on some nodes, and constrain the service to them. Values other than runc and nvidia are refused",
  storage_opt: USE_DAEMON,
  use_api_socket: 'mount the Docker socket under volumes',
  uts: 'use hostname',
};

export const SERVICE_KEYS: Readonly<Record<string, KeySupport>> = {
  ...Object.fromEntries(SHARED.map((key) => [key, same(key)])),
  ...Object.fromEntries(Object.entries(LOST).map(([key, instead]) => [key, lost(instead)])),
  post_start: { kind: 'refused', instead: "run its commands from the container's command" },
  pre_start: {
    kind: 'refused',
    instead:
      'make each step a service that this one awaits with depends_on and service_completed_successfully',
  },
  umask: { kind: 'refused', instead: "run umask in the container's entrypoint or command" },
  pre_stop: { kind: 'refused', instead: 'handle the stop signal in the container' },
  volume_driver: {
    kind: 'refused',
    instead: 'set the driver of each volume under the top-level volumes key',
    except: ['local'],
  },
  build: rule(
    differs(
      'A service that also has `image` is built if no registry has it. See [build images](../deploy/images.md#build-images)',
    ),
  ),
  image: same('image', {
    note: 'Required without `build`. Tags are [pinned to digests](../deploy/images.md)',
  }),
  command: same('command', WORDS),
  entrypoint: same('entrypoint', WORDS),
  hostname: same('hostname', {
    note: 'May contain [templates](secret-rules.md#templates). See [the default](network-rules.md#names)',
  }),
  ...Object.fromEntries(
    FIELD_KEYS.map(({ name, page }) => [
      name,
      rule({ note: `Not on Docker Engine nodes. See [its rules](${page})` }),
    ]),
  ),
  domainname: rule({ note: "Needs Compose's defaults and a Skein node" }),
  platform: rule(
    differs(
      'Applies to an image that Skein builds. Otherwise it is ignored, with a warning if a node has another platform',
    ),
  ),
  healthcheck: same(
    'healthcheck',
    differs(
      'An unhealthy container that listens on a port is replaced. See [health checks](../deploy/health-checks.md)',
    ),
  ),
  mem_swappiness: same('mem_swappiness', SWAP),
  memswap_limit: same('memswap_limit', SWAP),
  depends_on: rule(
    differs(
      'The replacement of a crashed task also waits for a dependency that is starting, and for a migration. `restart: true` is ignored with a warning. See [dependencies](../deploy/jobs.md#dependencies)',
    ),
  ),
  env_file: rule(see('variables', 'secret-rules.md#variables-in-a-compose-file')),
  label_file: rule(),
  container_name: rule(
    differs('Becomes a network alias. Containers are named `SERVICE.SLOT.TASK_ID`'),
  ),
  credential_spec: rule({ note: 'For Windows containers' }),
  ...Object.fromEntries(HOST_ACCESS.map((key) => [key, rule({ note: ON_WORKERS })])),
  links: rule({ note: "Adds the alias and, with Compose's defaults, implies `depends_on`" }),
  pid: rule(differs(`\`host\` or ${JOIN}. ${ON_WORKERS}`)),
  ipc: rule(differs(`\`host\`, \`private\`, \`shareable\`, \`none\` or ${JOIN}. ${ON_WORKERS}`)),
  pull_policy: rule(
    differs(
      '`always`, `missing` or `never`. `build` and `if_not_present` mean `missing`, and `build` also builds the image; other values are ignored with a warning. See [local images](image-rules.md#local-images)',
    ),
  ),
  labels: rule({ note: 'Labels of the containers' }),
  ports: rule(
    differs(
      'Published on [every node](../networking/published-ports.md), unless `mode` is `host`. A host address keeps the service off Docker Engine nodes',
    ),
  ),
  networks: rule(
    differs(
      '`aliases`, `driver_opts` and [`ipv4_address`](network-rules.md#virtual-ips). Other options are ignored with a warning',
    ),
  ),
  network_mode: rule(differs(`\`host\`, \`bridge\`, \`none\` or ${JOIN}`)),
  volumes_from: rule(
    differs('Shares the mounts [that the file declares](compose.md#services-that-need-one-host)'),
  ),
  volumes: rule(
    differs(
      '[Named volumes](../data/volumes.md) and [bind mounts](../data/relative-bind-mounts.md#bind-mounts-of-a-nodes-paths) are local to a node. An [anonymous volume](../data/relative-bind-mounts.md#anonymous-volumes) is kept once a container has written to it. A remote deploy [replaces relative paths](../data/relative-bind-mounts.md). `z` and `Z` relabel a bind mount on nodes with SELinux',
    ),
  ),
  tmpfs: rule(
    differs(
      'Options besides `size`, `mode` and `ro` do not apply on Docker Engine nodes, or to services with the defaults of Swarm',
    ),
  ),
  shm_size: rule({ note: 'Mounts a tmpfs at `/dev/shm`' }),
  security_opt: rule(
    differs(
      '`no-new-privileges`, `seccomp`, `apparmor:unconfined` and SELinux `label` options. An option that only loosens, such as `systempaths=unconfined`, is ignored with a warning. Any other is refused',
    ),
  ),
  secrets: rule(see('secrets and configs', '../deploy/secrets.md')),
  configs: rule(see('secrets and configs', '../deploy/secrets.md')),
  extra_hosts: rule(),
  extends: rule(see('several files', 'stack-rules.md#use-several-files')),
  profiles: rule(see('several files', 'stack-rules.md#use-several-files')),
  restart: rule(
    differs(
      "The default is [`on-failure` for a server](health-check-rules.md#without-restart), and `unless-stopped` means `always`. See [restart policy](health-check-rules.md#restart-policy). A restart on the same node [keeps the container's files](health-check-rules.md#files-after-a-restart)",
    ),
  ),
  scale: same('replicas', { note: 'Same as `deploy.replicas`' }),
  cpus: same('resources.limits.cpus', { note: 'Same as `deploy.resources.limits.cpus`' }),
  mem_limit: same('resources.limits.memory', { note: 'Same as `deploy.resources.limits.memory`' }),
  mem_reservation: same('resources.reservations.memory', {
    note: 'Same as `deploy.resources.reservations.memory`, so it also affects placement',
  }),
  pids_limit: same('resources.limits.pids', { note: 'Same as `deploy.resources.limits.pids`' }),
  'deploy.mode': same('mode', {
    note: '`replicated`, `global`, or the [job](job-rules.md#jobs) modes `replicated-job` and `global-job`',
  }),
  'deploy.replicas': same('replicas'),
  'deploy.labels': rule({ note: 'Labels of the service' }),
  'deploy.endpoint_mode': same('endpoint_mode', {
    note: '`vip` or `dnsrr`. See [virtual IPs](network-rules.md#virtual-ips)',
  }),
  'deploy.placement.constraints': same(
    'constraints',
    see('constraints', 'placement-rules.md#constraints'),
  ),
  'deploy.placement.preferences': rule(see('preferences', 'placement-rules.md#preferences')),
  'deploy.placement.max_replicas_per_node': same('max_replicas_per_node'),
  'deploy.resources.limits.cpus': same('resources.limits.cpus', RESOURCES),
  'deploy.resources.limits.memory': same('resources.limits.memory', RESOURCES),
  'deploy.resources.limits.pids': same('resources.limits.pids', RESOURCES),
  'deploy.resources.reservations.cpus': same('resources.reservations.cpus', RESOURCES),
  'deploy.resources.reservations.memory': same('resources.reservations.memory', RESOURCES),
  'deploy.resources.reservations.generic_resources': rule(
    see('generic resources', 'placement-rules.md#generic-resources'),
  ),
  'deploy.restart_policy': same(
    'restart',
    see('restart policy', 'health-check-rules.md#restart-policy'),
  ),
  'deploy.update_config': same('update', UPDATES),
  'deploy.rollback_config': same('rollback', UPDATES),
  attach: needless('`skein service logs` shows the output'),
  develop: needless('Only `docker compose watch` uses it'),
  expose: needless(
    "Services on a shared network can reach all of each other's ports. A route takes its default port from it, and it affects the update order",
  ),
};

/** Keys of `x-skein` that the cluster file's reader handles. New ones go into `direct-keys.ts`. */
export const LOWERED_OWN_KEYS = ['schedule', 'prefer'];

/** Every key of a service's `x-skein`. */
export const OWN_KEYS = [
  ...Object.keys(DIRECT_KEYS).flatMap((path) => /^x-skein\.([^.]+)/.exec(path)?.[1] ?? []),
  ...LOWERED_OWN_KEYS,
];

/** Every key of the top-level `x-skein`. */
export const TOP_OWN_KEYS = [
  ...Object.keys(STACK_DATA.parts),
  'context',
  'variables',
  'stacks',
  'manager',
  'workers',
];

/** Whether the path is a parent of a known key, as `deploy.resources` is. */
export const isAbove = (path: string): boolean =>
  Object.keys(SERVICE_KEYS).some((key) => key.startsWith(`${path}.`));

export const TOP_KEYS = [
  'version',
  'name',
  'services',
  'networks',
  'volumes',
  'secrets',
  'configs',
  'include',
  'models',
  'jobs',
  'x-skein',
];

/** The Compose path of each cluster file key that has another one: `deploy.replicas` for `replicas`. */
export const PLACES: ReadonlyMap<string, string> = new Map([
  ...Object.entries(SERVICE_KEYS).flatMap(([path, support]) =>
    support.kind === 'same' && path.startsWith('deploy.') ? [[support.key, path] as const] : [],
  ),
  ['labels', 'deploy.labels'],
  ['container_labels', 'labels'],
  ['no_new_privileges', 'security_opt'],
  ...OWN_KEYS.map((key) => [key, `x-skein.${key}`] as const),
]);
