/** Generates services and top-level objects in every form that Compose has for their keys. */
import { Document, isNode, type Node } from 'yaml';
import type { Dice, Mapping } from './dice.ts';
import { INCLUDED_NAMES, template, word } from './variables.ts';

const NETWORKS = ['front', 'back', 'default'];
const VOLUMES = ['data', 'cache'];
const SECRETS = ['key', 'token'];
const CONFIGS = ['site', 'rules'];
/** An external object of each kind. */
const OUTSIDE = 'outside';
export const PROFILES = ['debug', 'mail', 'live'];

/** What a file can refer to. */
export type Scope = {
  readonly dice: Dice;
  readonly variables: readonly string[];
  /** The services that this one may depend on. */
  readonly others: readonly string[];
  /** Whether the file is merged over something, and so may have nulls and tags. */
  readonly overrides: boolean;
  /** The path of a file of variables of this kind. */
  readonly file: (kind: 'env' | 'raw' | 'labels') => string;
};

type Makers = Readonly<Record<string, () => unknown>>;

function tagged(tag: string, value: unknown): Node {
  const node = new Document().createNode(value, { aliasDuplicateObjects: false });
  node.tag = tag;
  return node;
}

const hasTag = (value: unknown): boolean =>
  isNode(value) ||
  (typeof value === 'object' && value !== null && Object.values(value).some(hasTag));

/** In an overriding file, some of the keys are reset, overridden or null. */
function part({ dice, overrides }: Scope, probability: number, makers: Makers): Mapping {
  const entries = Object.entries(dice.keys(probability, makers)).map(([key, value]) => {
    if (!overrides || !dice.chance(0.12)) return [key, value];
    if (['command', 'entrypoint'].includes(key) && dice.chance(0.5)) return [key, null];
    // Compose does not read tags below `!override`.
    if (typeof value === 'object' && !hasTag(value) && dice.chance(0.5)) {
      return [key, tagged('!override', value)];
    }
    return [key, tagged('!reset', dice.pick([null, [], {}]))];
  });
  return Object.fromEntries(entries);
}

const text = ({ dice, variables }: Scope): string => template(dice, variables);

/** A value as it is, or as the default of a variable that is never set. */
const typed = ({ dice }: Scope, ...values: readonly (string | number | boolean)[]): unknown => {
  const value = dice.pick(values);
  return dice.chance(0.15) ? `\${NEVER:-${value}}` : value;
};

const flag = (scope: Scope): unknown =>
  typed(scope, true, false, true, false, 'yes', 'off', 'True');
const duration = (scope: Scope): unknown => typed(scope, '5s', '1m30s', '1.5s', '500ms', '2h');
const bytes = (scope: Scope): unknown =>
  typed(scope, '64m', '1g', '1.5G', '512MB', '8192k', '67108864');

/** `KEY=VALUE` items or a mapping. */
function pairs(scope: Scope, names: readonly string[]): unknown {
  const { dice } = scope;
  const value = (): unknown =>
    dice.chance(0.3)
      ? dice.pick([null, null, '', 8080, true, '012', 'a\nb\n', ' a '])
      : text(scope);
  const chosen = dice.some(names);
  if (dice.chance(0.5)) {
    // No `!reset` for one name: Compose ignores it if an earlier file has written the pairs as a list.
    // Nor null for a variable of an included `.env`, which Compose looks up only for a name in a list.
    return Object.fromEntries(
      chosen.map((name) => [name, value() ?? (INCLUDED_NAMES.includes(name) ? '' : null)]),
    );
  }
  return chosen.map((name) => (dice.chance(0.2) ? name : `${name}=${text(scope)}`));
}

const labels = (scope: Scope): unknown =>
  pairs(scope, ['team', 'com.example.tier', 'command', 'A']);

function command(scope: Scope): unknown {
  const { dice } = scope;
  const words = [
    'serve',
    '--port=80',
    '"a b"',
    "'c d'",
    'e\\ f',
    '""',
    '$$HOME',
    '"a\\"b"',
    'a"b c"d',
    'a\u00A0b',
    '`a  "b"`',
    '$$(a \\b; c)',
  ];
  const escape = (): string => `\\${dice.pick(['n', 't', 'd', ' ', '\n', '\\', '"', ';', '$$'])}`;
  const quoted = (quote: string): string =>
    `${quote}a${dice.times(1, 3, escape).join(dice.pick(['', ' b']))}${quote}`;
  const argument = (): string =>
    dice.chance(0.5) ? dice.pick(words) : quoted(dice.pick(['', '"', "'"]));
  const ending = (): string[] =>
    dice.chance(0.2) ? [dice.pick(['&& b', '; b', '| b', '2>&1', 'a2>b', '< b'])] : [];
  return dice.oneOf<unknown>(
    () => [...dice.times(1, 4, argument), ...ending()].join(dice.pick([' ', '  ', '\n', '\t'])),
    () => dice.times(0, 3, () => text(scope)),
  );
}

/** Each target has its own published ports, so that two items are the same port or do not collide. */
function port({ dice }: Scope): unknown {
  const target = dice.pick([80, 90, 100]);
  const published = 8000 + target;
  const protocol = dice.pick(['', '', '/tcp', '/udp', '/UDP']);
  const address = {
    80: dice.pick(['', '0.0.0.0:']),
    90: '127.0.0.1:',
    100: dice.pick(['[::1]:', '::1:']),
  }[target];
  return dice.oneOf<unknown>(
    () => target,
    () => `${dice.pick(['', '0:', ':'])}${target}${protocol}`,
    () => `${address}${published}:${target}${protocol}`,
    () => `${address}${published}-${published + 1}:${target}-${target + 1}${protocol}`,
    () => `${published + 5}-${published + 7}:${target}${protocol}`,
    () => ({
      target: 70,
      ...dice.keys(0.5, {
        published: () => dice.pick([8070, '8070', '8071-8072']),
        protocol: () => dice.pick(['tcp', 'udp']),
        mode: () => dice.pick(['host', 'ingress']),
        name: () => 'web',
        app_protocol: () => 'http',
      }),
    }),
  );
}

function mount(scope: Scope, target: string): unknown {
  const { dice } = scope;
  const path = dice.pick([
    './src',
    '.',
    '../up',
    '/var/log',
    '~/home',
    './a/../b/',
    '.hidden',
    '/srv/${COMPOSE_PROJECT_NAME}',
  ]);
  const volume = dice.pick([...VOLUMES, OUTSIDE]);
  const readOnly = dice.keys(0.4, { read_only: () => flag(scope) });
  const written = dice.chance(0.1) ? `${target}/` : target;
  return dice.oneOf<unknown>(
    () => written,
    () => `${path}:${written}${dice.pick(['', ':ro', ':rw', ':ro,rshared', ':ro,rw', ':cached'])}`,
    () => `${volume}:${written}${dice.pick(['', ':ro', ':nocopy', ':ro,nocopy'])}`,
    () => ({ type: 'bind', source: dice.pick([path, 'plain/dir']), target, ...readOnly }),
    () => ({ type: 'bind', source: path, target, bind: { propagation: 'rslave' } }),
    () => ({
      type: 'volume',
      source: volume,
      target,
      ...readOnly,
      volume: dice.keys(0.5, { nocopy: () => true, subpath: () => 'sub' }),
    }),
    () => ({
      type: 'tmpfs',
      target,
      tmpfs: dice.keys(0.5, {
        size: () => bytes(scope),
        mode: () => dice.pick([0o1777, 0o700, 0o770]),
      }),
    }),
  );
}

const references = ({ dice }: Scope, names: readonly string[]): unknown =>
  dice.some(names).map((source) =>
    dice.chance(0.5)
      ? source
      : {
          source,
          ...dice.keys(0.4, {
            target: () => dice.pick([`/etc/${source}`, `${source}.txt`]),
            uid: () => '103',
            gid: () => '104',
            mode: () => dice.pick([0o440, '0400']),
          }),
        },
  );

function deploy(scope: Scope): Mapping {
  const { dice } = scope;
  const rollout = (): Mapping =>
    part(scope, 0.4, {
      parallelism: () => typed(scope, 0, 2),
      delay: () => duration(scope),
      monitor: () => duration(scope),
      order: () => dice.pick(['start-first', 'stop-first']),
      failure_action: () => dice.pick(['pause', 'continue']),
      max_failure_ratio: () => typed(scope, 0.25, 0.5),
    });
  return part(scope, 0.3, {
    replicas: () => typed(scope, 0, 1, 3),
    labels: () => labels(scope),
    endpoint_mode: () => 'vip',
    placement: () =>
      part(scope, 0.5, {
        constraints: () =>
          dice.some(['node.role==worker', 'node.labels.a != b', 'node.labels.c==d']),
        preferences: () =>
          dice.some(['node.labels.zone', 'node.labels.rack']).map((spread) => ({ spread })),
        max_replicas_per_node: () => typed(scope, 1, 2),
      }),
    resources: () =>
      part(scope, 0.6, {
        limits: () =>
          part(scope, 0.6, {
            cpus: () => typed(scope, 0.5, '1.25', 2),
            memory: () => bytes(scope),
            pids: () => 50,
          }),
        reservations: () =>
          part(scope, 0.6, { cpus: () => typed(scope, 0.25, '0.1'), memory: () => '6m' }),
      }),
    restart_policy: () =>
      part(scope, 0.5, {
        condition: () => dice.pick(['any', 'none', 'on-failure']),
        delay: () => duration(scope),
        max_attempts: () => typed(scope, 0, 3),
        window: () => duration(scope),
      }),
    update_config: rollout,
    rollback_config: rollout,
  });
}

function relations(scope: Scope): Makers {
  const { dice, others } = scope;
  const named = (names: readonly string[], make: () => unknown): unknown => {
    const chosen = dice.some(names, 2);
    return dice.chance(0.5) ? chosen : Object.fromEntries(chosen.map((name) => [name, make()]));
  };
  const conditions = ['service_started', 'service_healthy', 'service_completed_successfully'];
  const need = (): Mapping => ({
    condition: dice.pick(conditions),
    ...dice.keys(0.3, { required: () => flag(scope) }),
  });
  return {
    networks: () =>
      named([...NETWORKS, OUTSIDE], () =>
        dice.pick([null, {}, { aliases: dice.some(['www', 'api']) }]),
      ),
    secrets: () => references(scope, [...SECRETS, OUTSIDE]),
    configs: () => references(scope, [...CONFIGS, OUTSIDE]),
    ports: () => dice.times(1, 3, () => port(scope)),
    volumes: () => dice.some(['/a', '/b', '/c/d']).map((target) => mount(scope, target)),
    ...(others.length > 0 && { depends_on: () => named(others, need) }),
  };
}

const oneOrSome = (dice: Dice, ...choices: readonly string[]): unknown =>
  dice.chance(0.3) ? dice.pick(choices) : dice.some(choices);

function settings(scope: Scope): Makers {
  const { dice } = scope;
  return {
    entrypoint: () => command(scope),
    user: () => dice.pick(['app', '1000:1000', text(scope)]),
    working_dir: () => `/${text(scope)}`,
    hostname: () => dice.pick(['host', '${NEVER:-other}']),
    stop_signal: () => dice.pick(['SIGINT', 'SIGUSR1']),
    stop_grace_period: () => duration(scope),
    tty: () => flag(scope),
    init: () => flag(scope),
    read_only: () => flag(scope),
    stdin_open: () => flag(scope),
    restart: () => dice.pick(['no', 'always', 'unless-stopped', 'on-failure', 'on-failure:3']),
    cap_add: () => dice.some(['NET_ADMIN', 'SYS_TIME', 'CHOWN']),
    cap_drop: () => dice.some(['MKNOD', 'NET_RAW']),
    group_add: () => dice.some(['audio', '44', 'video']),
    dns: () => oneOrSome(dice, '10.0.0.2', '10.0.0.3', '10.0.0.4'),
    dns_search: () => oneOrSome(dice, 'a.example', 'b.example'),
    dns_opt: () => dice.some(['ndots:2', 'use-vc']),
    tmpfs: () => oneOrSome(dice, '/run', '/tmp:size=1m', '/scratch:mode=1777,size=2m'),
    shm_size: () => bytes(scope),
    cpu_shares: () => typed(scope, 0, 2, 512, 2048),
    oom_score_adj: () => typed(scope, -500, 100),
    security_opt: () => dice.some(['no-new-privileges:true', 'apparmor=unconfined']),
    pull_policy: () => dice.pick(['always', 'missing', 'if_not_present']),
    // Values differ, because Compose picks the middle one of three layers if the outer two agree.
    sysctls: () =>
      dice.pick([
        { 'net.core.somaxconn': typed(scope, dice.between(1, 60_000)) },
        [`net.core.somaxconn=${dice.between(1, 60_000)}`],
        ['net.ipv4.ip_forward=1'],
      ]),
  };
}

function nestedSettings(scope: Scope): Makers {
  const { dice } = scope;
  const addresses = ['10.0.0.5', '10.0.0.6', 'fd00::7', '[fd00::8]', 'host-gateway'];
  const hosts = (): readonly string[] => dice.some(['db', 'files.example']);
  const limit = (): unknown =>
    dice.pick([typed(scope, 1024, -1), { soft: 10, hard: typed(scope, 20, 30) }]);
  return {
    ulimits: () => part(scope, 0.6, { nofile: limit, nproc: limit }),
    extra_hosts: () =>
      dice.chance(0.5)
        ? hosts().map(
            (host) =>
              `${host}${dice.pick([':', '='])}${dice.pick([...addresses, '10.0.0.7,10.0.0.8'])}`,
          )
        : Object.fromEntries(hosts().map((host) => [host, oneOrSome(dice, ...addresses)])),
    logging: () =>
      part(scope, 0.7, {
        driver: () => dice.pick(['json-file', 'local']),
        options: () =>
          dice.keys(0.6, {
            'max-size': () => '1m',
            'max-file': () => typed(scope, '3', '5'),
            tag: () => text(scope),
          }),
      }),
    healthcheck: () =>
      part(scope, 0.5, {
        test: () =>
          dice.pick([
            `check ${text(scope)}`,
            ['CMD', 'check', word(dice)],
            ['CMD-SHELL', 'a || b'],
            ['NONE'],
          ]),
        interval: () => duration(scope),
        timeout: () => duration(scope),
        start_period: () => duration(scope),
        retries: () => typed(scope, 1, 5),
      }),
  };
}

/** The keys of a service, apart from `image`, `extends` and `profiles`. */
export function serviceKeys(scope: Scope): Mapping {
  const { dice } = scope;
  const envFile = (): unknown =>
    dice.oneOf<unknown>(
      () => scope.file('env'),
      () => `./${scope.file('env')}`,
      () => ({ path: scope.file('env') }),
      () => ({ path: scope.file('raw'), format: 'raw' }),
      () => ({ path: 'absent.env', required: false }),
    );
  return {
    ...part(scope, 0.4, {
      environment: () => pairs(scope, scope.variables),
      env_file: () => (dice.chance(0.3) ? scope.file('env') : dice.times(1, 3, envFile)),
      command: () => command(scope),
      labels: () => labels(scope),
      deploy: () => deploy(scope),
    }),
    ...part(scope, 0.3, relations(scope)),
    ...part(scope, dice.pick([0.05, 0.3]), {
      ...settings(scope),
      ...nestedSettings(scope),
      label_file: () => [...new Set(dice.times(1, 2, () => scope.file('labels')))],
      'x-note': () => ({ any: word(dice) }),
    }),
  };
}

/** @param isComplete whether every object that a service may use is declared, with its source */
export function objects(scope: Scope, isComplete: boolean): Mapping {
  const { dice } = scope;
  const common = (name: string): Makers => ({
    labels: () => labels(scope),
    name: () => dice.pick([`own-${name}`, `\${COMPOSE_PROJECT_NAME}-${name}`]),
  });
  const options = (): Mapping => dice.keys(0.6, { o: () => text(scope), mtu: () => 1400 });
  const range = (prefix: string): Mapping => ({
    subnet: `${prefix}.0.0/16`,
    ...dice.keys(0.4, {
      gateway: () => `${prefix}.0.${dice.between(1, 2)}`,
      ip_range: () => `${prefix}.0.0/24`,
    }),
  });
  const network = (name: string): unknown =>
    part(scope, 0.3, {
      ...common(name),
      driver: () => 'overlay',
      driver_opts: options,
      internal: () => flag(scope),
      attachable: () => flag(scope),
      ipam: () => ({ config: [range(`10.${name.length}${dice.between(0, 1)}`)] }),
    });
  const volume = (name: string): unknown =>
    part(scope, 0.3, { ...common(name), driver: () => 'local', driver_opts: options });
  // Each name has one kind of source, because two kinds cannot be merged.
  const sources: Readonly<Record<string, () => Mapping>> = {
    key: () => ({ file: dice.pick(['./payload.txt', 'payload.txt']) }),
    token: () => ({ environment: 'TOKEN' }),
    site: () => ({ file: 'payload.txt' }),
    rules: () => ({ content: `rule ${text(scope)}\n` }),
  };
  const payload = (name: string): unknown => ({
    ...sources[name]?.(),
    ...dice.keys(0.3, {
      ...common(name),
      labels: () => ({ [dice.pick(['a', 'b'])]: text(scope) }),
    }),
  });
  const external = (): Mapping => ({
    external: typed(scope, true, 'yes'),
    ...dice.keys(0.5, { name: () => '${NEVER:-shared}' }),
  });
  const section = (names: readonly string[], make: (name: string) => unknown): Mapping => ({
    ...dice.keys(
      isComplete ? 1 : 0.3,
      Object.fromEntries(names.map((name) => [name, () => make(name)])),
    ),
    ...(isComplete && { [OUTSIDE]: external() }),
  });
  const orNull = (make: (name: string) => unknown) => (name: string) =>
    dice.chance(0.3) ? null : make(name);
  return dice.keys(isComplete ? 1 : 0.4, {
    networks: () => section(NETWORKS, orNull(network)),
    volumes: () => section(VOLUMES, orNull(volume)),
    secrets: () => section(SECRETS, payload),
    configs: () => section(CONFIGS, payload),
  });
}
