/**
 * The shape of a cluster file: which keys there are and what kind of value each takes. What the values
 * mean is read later, by the same parsers as the command line's.
 */
import { VOLUME_MODES } from '../model/data/volumes.ts';
import { choiceSchema } from './source/json-schema.ts';
import {
  amount,
  either,
  flag,
  keys,
  list,
  matching,
  names,
  notPair,
  orNothing,
  type Output,
  something,
  text,
  word,
} from './source/shapes.ts';
import { needsQuotes } from './source/syntax.ts';

/** A text with `: ` in it has to stand in quotes. */
const texts = list(notPair(text(), (key, value) => needsQuotes(`${key}: ${value}`)));
/** Texts that have a colon of their own, such as `8080:80`. */
const joined = (key: string, value: string): string => `use "${key}:${value}"`;
const words = either({ text: text(), list: texts }, 'a string or a list of strings');

const pair = notPair(
  matching(/=|^[^:]*$/, 'KEY=VALUE'),
  (key, value) =>
    `remove the dash before "${key}" on this and the other lines, or use ${key}=${value}`,
);

/** `{ A: 1 }` or `[A=1]`. */
const pairs = either(
  { list: list(pair), entries: names(orNothing(text())) },
  'KEY: VALUE pairs or a list of KEY=VALUE',
);
export type Pairs = Output<typeof pairs>;

const portKeys = keys(
  {
    target: amount,
    published: amount,
    protocol: text(),
    mode: text(),
    name: text(),
    host_ip: text(),
    balance: text(),
    hold: text(),
    proxy_protocol: flag,
  },
  ['target'],
);
export type PortKeys = Output<typeof portKeys>;
const port = either(
  { text: text(), entries: portKeys },
  'a port such as "8080:80", or target, published, protocol, mode, name, host_ip, balance, hold, proxy_protocol',
);

const referenceKeys = keys(
  { source: text(), target: text(), uid: text(), gid: text(), mode: text() },
  ['source'],
);
export type ReferenceKeys = Output<typeof referenceKeys>;
const reference = either(
  { text: text(), entries: referenceKeys },
  'a name, or source, target, uid, gid, mode',
);

const mountKeys = keys(
  {
    type: text(),
    source: text(),
    target: text(),
    read_only: flag,
    propagation: text(),
    create_host_path: flag,
    recursive: text(),
    nocopy: flag,
    subpath: text(),
    driver: text(),
    driver_opts: names(text()),
    labels: names(text()),
    size: amount,
    mode: text(),
  },
  ['target'],
);
export type MountKeys = Output<typeof mountKeys>;
const mount = either(
  { text: text(), entries: mountKeys },
  'a mount such as "data:/data:ro", or type, source, target, read_only',
);

/** `required: false` for one that may be missing, `format: raw` for one whose values stand as they are. */
const variableFiles = either(
  {
    text: text(),
    list: list(
      either(
        {
          text: text(),
          entries: keys({ path: text(), required: flag, format: word('raw') }, ['path']),
        },
        'the path of a file, or path, required, format',
      ),
    ),
  },
  'a file, or a list of files',
);

const attachmentKeys = keys({ aliases: texts, driver_opts: names(text()) });
export type AttachmentKeys = Output<typeof attachmentKeys>;
const attachments = either(
  { list: texts, entries: names(attachmentKeys) },
  'a list of networks, or NETWORK: { aliases: [...] }',
);

const needs = either(
  {
    list: list(
      notPair(
        text(),
        (key) => `use "- ${key}", or remove the dash and use ${key}: { condition: ... }`,
      ),
    ),
    entries: names(keys({ condition: text(), required: flag, restart: flag })),
  },
  'a list of services, or SERVICE: { condition: service_healthy }',
);

const updates = keys({
  parallelism: amount,
  delay: text(),
  monitor: text(),
  failure_action: text(),
  max_failure_ratio: amount,
  order: text(),
});

const amounts = { cpus: amount, memory: amount };

const restart = either(
  {
    text: text(),
    entries: keys({ condition: text(), delay: text(), max_attempts: amount, window: text() }),
  },
  'none, on-failure or any, or condition, delay, max_attempts, window',
);

const ulimit = either(
  { text: amount, entries: keys({ soft: amount, hard: amount }, ['soft', 'hard']) },
  'a number, or soft and hard',
);
export type UlimitShape = Output<typeof ulimit>;

export const SERVICE = keys(
  {
    image: text('the name of an image'),
    command: words,
    entrypoint: words,
    mode: text(),
    replicas: amount,
    max_concurrent: amount,
    environment: pairs,
    env_file: variableFiles,
    label_file: variableFiles,
    labels: pairs,
    container_labels: pairs,
    ports: list(notPair(port, joined, Object.keys(portKeys.parts))),
    networks: attachments,
    secrets: list(reference),
    configs: list(reference),
    volumes: list(notPair(mount, joined, Object.keys(mountKeys.parts))),
    constraints: texts,
    spread: words,
    prefer: words,
    max_replicas_per_node: amount,
    depends_on: needs,
    schedule: text(),
    memswap_limit: amount,
    mem_swappiness: amount,
    resources: keys({
      limits: keys({ ...amounts, pids: amount }),
      reservations: keys({ ...amounts, generic: names(amount) }),
    }),
    restart,
    update: updates,
    rollback: updates,
    healthcheck: keys({
      test: words,
      disable: flag,
      interval: text(),
      timeout: text(),
      retries: amount,
      start_period: text(),
      start_interval: text(),
    }),
    logging: keys({ driver: text(), options: names(text()) }),
    endpoint_mode: text(),
    hostname: text(),
    user: text(),
    group_add: texts,
    working_dir: text(),
    stop_signal: text(),
    stop_grace_period: text(),
    tty: flag,
    stdin_open: flag,
    read_only: flag,
    init: flag,
    isolation: text(),
    no_new_privileges: flag,
    security_opt: texts,
    credential_spec: keys({ config: text(), file: text(), registry: text() }),
    oom_score_adj: amount,
    cap_add: texts,
    cap_drop: texts,
    ulimits: names(ulimit),
    sysctls: pairs,
    dns: words,
    dns_search: words,
    dns_opt: words,
    extra_hosts: list(notPair(text(), joined)),
  },
  ['image'],
);
export type ServiceShape = Output<typeof SERVICE>;

const offered = either({ text: amount, list: texts }, 'a number or a list of names');

const worker = {
  executor: text(),
  labels: pairs,
  engine_labels: pairs,
  resources: keys({
    ...amounts,
    generic: names(offered),
  }),
};

const WORKER = keys({ name: text(), ...worker });
export type WorkerShape = Output<typeof WORKER>;

/** Nothing is no answer: it would stop those that run. */
const workers = something(
  either(
    {
      text: amount,
      list: list(WORKER),
      entries: keys({ count: amount, ...worker }, ['count']),
    },
    'a number of workers, count, executor, labels, or a list of workers',
  ),
  'a number of workers',
);

const payload = {
  file: text(),
  content: text(),
  environment: text(),
  template_driver: text(),
  labels: pairs,
  external: flag,
};
const CONFIG = keys(payload);
const SECRET = keys({ ...payload, driver: text(), driver_opts: names(text()) });
export type SecretShape = Output<typeof SECRET>;
export type PayloadShape = Output<typeof CONFIG> | SecretShape;

const NETWORK = keys({
  driver: text(),
  driver_opts: names(text()),
  subnet: text(),
  gateway: text(),
  ip_range: text(),
  internal: flag,
  attachable: flag,
  labels: pairs,
  external: flag,
});
export type NetworkShape = Output<typeof NETWORK>;

const copyKeys = keys({
  count: amount,
  every: text(),
  failover: word('manual', 'auto'),
  after: text(),
  max_loss: text(),
  pause: flag,
});
const copies = either({ text: amount, entries: copyKeys }, 'a number, or count and every');
/** The keys of a backup that do not depend on a service. */
const commonBackupKeys = {
  to: text(),
  schedule: text(),
  timezone: text(),
  keep: keys({
    last: amount,
    hourly: amount,
    daily: amount,
    weekly: amount,
    monthly: amount,
    yearly: amount,
  }),
  pause: flag,
  exclude: texts,
};
const backupKeys = keys(
  {
    ...commonBackupKeys,
    before: words,
    after: words,
    after_restore: words,
    service: text(),
    drill: keys({ schedule: text(), timeout: text(), check: words }),
  },
  ['to'],
);
const FALSE = /^(?:false|False|FALSE)$/;
export const NO_BACKUP = {
  ...matching(FALSE, 'false, or keys such as to and schedule'),
  schema: choiceSchema([false], FALSE),
};
const backup = either(
  { text: NO_BACKUP, entries: backupKeys },
  'false, or keys such as to and schedule',
);

export const VOLUME = keys({ mode: word(...VOLUME_MODES), copies, max_pause: text(), backup });
export type VolumeShape = Output<typeof VOLUME>;

/** The keys of a Compose file's top-level `x-skein` that concern the stack's data. */
export const STACK_DATA = keys({
  backup: keys({ ...commonBackupKeys, skip: texts }, ['to']),
  copies,
  max_pause: text(),
  expendable: flag,
});

export const CLUSTER = keys({
  name: matching(
    /^[a-z0-9][a-z0-9_-]{0,40}$/,
    'a name of lower-case letters, digits, - and _, e.g. hello',
  ),
  manager: keys({
    listen: text(),
    advertise: text(),
    availability: word('active', 'pause', 'drain'),
    executor: text(),
  }),
  workers,
  networks: names(NETWORK, 'NAME: { ... }'),
  volumes: names(VOLUME, 'NAME: { mode: ... }'),
  secrets: names(SECRET, 'NAME: { file: ... }'),
  configs: names(CONFIG, 'NAME: { file: ... }'),
  services: names(SERVICE, 'NAME: { image: ... }'),
});
export type ClusterShape = Output<typeof CLUSTER>;
