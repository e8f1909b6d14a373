/**
 * What a deployer may put into a service's spec. Every field is classified: a table that lacks one does not compile,
 * and a test fails for any new field of the schema, also inside a message that is allowed as a whole.
 */
import { isSocketMount, labelledSocketMode } from '../../../../shared/model/tasks/docker-socket.ts';
import type { ReferenceKind } from '../../../../shared/model/services/spec-references.ts';
import { isLocalVolume } from '../../../../shared/model/data/volumes.ts';
import { isDefaultCapability } from '../../../../shared/model/placement/host-refusals.ts';
import { LOG_ROTATION } from '../../../../shared/model/tasks/log-rotation.ts';
import { parseBytes } from '../../../../shared/model/quantities.ts';
import { declaringStackOf } from '../../../../shared/stack/labels.ts';
import type { ContainerSpec, ServiceSpec, TaskSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  type Mount,
  MountType,
  type NetworkAttachmentConfig,
  type Privileges,
  type Resources,
} from '../../../../shared/wire/gen/types.ts';
import { portFindings } from './addresses.ts';
import {
  type Checking,
  type Finding,
  hostAccess,
  unlessAllowed,
  unlessOwn,
  withFix,
} from './finding.ts';
import { containerLabelFindings, labelFindings, serviceLabelFindings } from './labels.ts';

type Check<T> = (value: T, checking: Checking) => readonly Finding[];

const ALLOWED: Check<unknown> = () => [];

const isUnset = (value: unknown): boolean =>
  typeof value === 'object' && value !== null ? Object.values(value).every(isUnset) : !value;

const adminOnly =
  (text: string): Check<unknown> =>
  (value) =>
    unlessAllowed(isUnset(value), text, value);

const each =
  <T>(check: Check<T>): Check<readonly T[]> =>
  (items, checking) =>
    items.flatMap((item) => check(item, checking));

const fixedBy =
  <T>(fix: string, check: Check<T>): Check<T> =>
  (value, checking) =>
    withFix(fix, check(value, checking));

const fields =
  <T>(checks: { readonly [K in keyof T]: Check<T[K]> }): Check<T | undefined> =>
  (message, checking) => {
    if (message === undefined || message === null) return [];
    const found: (readonly Finding[])[] = [];
    for (const key in checks) found.push(checks[key](message[key], checking));
    return found.flat();
  };

function reference(
  kind: ReferenceKind,
  id: string,
  { own, isPlanned }: Checking,
  value?: unknown,
): readonly Finding[] {
  const object = own.object(kind, id);
  const name = object?.spec.annotations.name ?? id;
  const text = `the ${kind} ${name}`;
  const isOwn = object === undefined ? isPlanned : own.has(object);
  return kind === 'network' && name === 'host'
    ? withFix('network_mode: !reset null', unlessAllowed(isOwn, text, value))
    : unlessOwn(isOwn, text, value);
}

const attachment: Check<NetworkAttachmentConfig> = (config, checking) => {
  const { runtime } = checking.spec.task;
  // Aliases and the host name are DNS names on that network.
  const names = [
    config,
    runtime?.case === 'container' && expanding(runtime.value.hostname, checking.spec),
  ];
  return [
    ...reference('network', config.target, checking, names),
    ...adminOnly('addresses or driver options on a network')(
      [config.addresses, config.driverAttachmentOpts],
      checking,
    ),
  ];
};

const FIXED_TEMPLATES = /\{\{ *\.(?:Task\.\w+|Node\.\w+|Service\.(?:ID|Name)) *\}\}/g;

/** A template can read the service's labels, so keeping it means keeping them. */
const expanding = (value: unknown, { annotations }: ServiceSpec): unknown =>
  JSON.stringify(value).replaceAll(FIXED_TEMPLATES, '').includes('{{')
    ? [value, annotations.labels]
    : value;

const mount: Check<Mount> = (value, { own, spec }) => {
  const { type, source, volumeOptions } = value;
  if (type === MountType.TMPFS) return [];
  const kept = expanding(value, spec);
  if (isSocketMount(value))
    return hostAccess(
      'the Docker socket',
      [kept, labelledSocketMode(spec.annotations.labels)],
      spec,
    );
  if (type !== MountType.VOLUME) return hostAccess(`the bind mount ${source}`, kept, spec);
  if (!isLocalVolume({ ...value, source: source || 'anonymous' })) {
    return hostAccess(`a volume driver or its options at ${value.target}`, kept, spec);
  }
  // The removal of a preview would leave an external volume behind.
  const isExternal = source !== '' && own.isPreview && declaringStackOf(value) === undefined;
  if (isExternal) return [{ text: `the external volume ${source}`, isShared: true }];
  return [
    ...unlessOwn(source === '' || own.hasVolume(source), `the volume ${source}`, kept),
    ...labelFindings('volume', volumeOptions?.labels ?? {}, own.token.stack),
  ];
};

/** The others include the priorities of the host's scheduler. */
const ULIMITS = new Set(['core', 'memlock', 'nofile', 'nproc', 'stack']);
/** The others send from the host's network. */
const LOG_DRIVERS = new Set(['', 'json-file', 'local', 'none']);

function isWithinRotation([key, value]: readonly [string, string]): boolean {
  if (key !== 'max-size' && key !== 'max-file') return value === '';
  const amount = parseBytes(value) ?? 0;
  return value === '' || (amount > 0 && amount <= (parseBytes(LOG_ROTATION[key]) ?? 0));
}

const container = fields<ContainerSpec>({
  image: (image, { own }) => unlessAllowed(own.mayRun(image), `the image ${image}`),
  labels: containerLabelFindings,
  mounts: fixedBy('volumes: !override [...]', each(mount)),
  secrets: each(({ secretId }, checking) => reference('secret', secretId, checking)),
  configs: each(({ configId }, checking) => reference('config', configId, checking)),
  privileges: fixedBy(
    'security_opt: !reset []',
    fields<Privileges>({
      credentialSpec: adminOnly('a credential spec'),
      selinuxContext: adminOnly('an SELinux label'),
      seccomp: adminOnly('a seccomp profile'),
      apparmor: adminOnly('an AppArmor profile'),
      noNewPrivileges: ALLOWED,
    }),
  ),
  capabilityAdd: fixedBy(
    'cap_add: !reset []',
    each((name, { spec }) =>
      isDefaultCapability(name) ? [] : hostAccess(`the capability ${name}`, undefined, spec),
    ),
  ),
  isolation: adminOnly('an isolation mode'),
  oomScoreAdj: (score) => unlessAllowed(score >= 0, 'a negative oom_score_adj', score),
  ulimits: each((limit) =>
    unlessAllowed(ULIMITS.has(limit.name), `the ulimit ${limit.name}`, limit),
  ),
  // An engine accepts only those of the container's own namespaces.
  sysctls: ALLOWED,
  command: ALLOWED,
  args: ALLOWED,
  hostname: ALLOWED,
  env: ALLOWED,
  dir: ALLOWED,
  user: ALLOWED,
  groups: ALLOWED,
  init: ALLOWED,
  tty: ALLOWED,
  openStdin: ALLOWED,
  readOnly: ALLOWED,
  stopSignal: ALLOWED,
  stopGracePeriod: ALLOWED,
  pullOptions: ALLOWED,
  hosts: ALLOWED,
  dnsConfig: ALLOWED,
  healthcheck: ALLOWED,
  pidsLimit: ALLOWED,
  capabilityDrop: ALLOWED,
});

const resources = fields<Resources>({
  generic: adminOnly('generic resources, such as GPUs'),
  nanoCpus: ALLOWED,
  memoryBytes: ALLOWED,
});

const task = fields<TaskSpec>({
  runtime: (runtime, checking) =>
    runtime?.case === 'container'
      ? container(runtime.value, checking)
      : [{ text: 'a task that is not a container', value: runtime }],
  resources: fields<NonNullable<TaskSpec['resources']>>({
    limits: resources,
    reservations: resources,
    swapBytes: ALLOWED,
    memorySwappiness: ALLOWED,
  }),
  logDriver: fixedBy('logging: !reset null', (driver) =>
    unlessAllowed(
      LOG_DRIVERS.has(driver?.name ?? '') &&
        Object.entries(driver?.options ?? {}).every(isWithinRotation),
      'a log driver or its options',
      driver,
    ),
  ),
  networks: fixedBy('networks: !override [...]', each(attachment)),
  resourceReferences: adminOnly('resource references'),
  restart: ALLOWED,
  placement: ALLOWED,
  forceUpdate: ALLOWED,
});

export const serviceFindings = fields<ServiceSpec>({
  annotations: fields<ServiceSpec['annotations']>({
    name: (name, { own }) => unlessAllowed(own.hasName(name), `the name ${name}`),
    labels: serviceLabelFindings,
    indices: adminOnly('custom indices'),
  }),
  task,
  networks: each(attachment),
  endpoint: fields<NonNullable<ServiceSpec['endpoint']>>({
    ports: fixedBy('ports: !reset []', portFindings),
    mode: ALLOWED,
  }),
  mode: ALLOWED,
  update: ALLOWED,
  rollback: ALLOWED,
});
