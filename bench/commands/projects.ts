/** The rows of `commands`, by the project that they need. Scripts get `$STACK`, and `$ROUND` from 0. */
import type { Script } from './sides.ts';

export type Row = {
  readonly title: string;
  /** The timed command. */
  readonly run: Script;
  /** What it must print. */
  readonly prints?: RegExp;
  readonly before?: Script;
  /** Checks the command's effect, and reverses it. */
  readonly after?: Script;
  readonly rounds?: number;
};

export type Project = {
  readonly files: Readonly<Record<string, object>>;
  /** Runs on all sides at once. */
  readonly setUp: Script;
  /** Then runs on one side after the other. */
  readonly warmUp?: Script;
  readonly rows: Readonly<Record<string, Row>>;
};

const service = (script = '', more: object = {}): object => ({
  image: 'busybox:latest',
  pull_policy: 'never',
  restart: 'always',
  stop_signal: 'SIGKILL',
  command: ['sh', '-c', `${script}\nexec sleep 1d`],
  ...more,
});

const several = (count: number, each: object): object =>
  Object.fromEntries(Array.from({ length: count }, (_, i) => [`app${i}`, each]));

const project = (services: object, more: object = {}): Project['files'] => ({
  'compose.yaml': { services, ...more },
});

const NO_REPLICAS = service('', { deploy: { replicas: 0 } });
const UP: Script = ['skein stack deploy', 'compose up --detach'];
const DETACHED: Script = ['skein stack deploy --detach', 'compose up --detach'];
export const DOWN: Script = ['skein stack rm $STACK', 'compose down'];

const both = (
  template: (text: string) => string,
  [skein, peer]: readonly [string, string],
): Script => [template(skein), template(peer)];

/** The commands that change nothing, for a project that has a service `app0`. */
const readers = (suffix: string, size: string): Project['rows'] => ({
  [`ls${suffix}`]: { title: `service ls, ${size}`, run: ['skein service ls', 'compose ps'] },
  [`problems${suffix}`]: { title: `problems, ${size}`, run: ['skein problems'] },
  [`config${suffix}`]: {
    title: `stack config, ${size}`,
    run: ['skein stack config', 'compose config'],
    prints: /app0/,
  },
  [`diff${suffix}`]: {
    title: `stack diff, ${size}`,
    run: ['skein stack diff', 'compose --dry-run up --detach'],
  },
  [`unchanged${suffix}`]: { title: `unchanged deploy, ${size}`, run: UP },
  [`history${suffix}`]: { title: `stack history, ${size}`, run: ['skein stack history'] },
});

const importing = (count: number): Row => ({
  title: `env import, ${count} variables`,
  before: `seq ${count} | sed "s/.*/NAME&=$ROUND/" >variables`,
  run: ['skein env import --yes variables'],
});

/** `make` writes to `source`. `measure` must print the same for the source and the copy. */
const copying = (size: string, make: string, measure: string): Row => ({
  title: `cp to a task, ${size}`,
  before: `mkdir source; cd source; ${make}`,
  run: ['skein cp source small_worker:/copy', 'docker cp source small-worker-1:/copy'],
  after: `[ "$(inside sh -c 'cd /copy; ${measure}')" = "$(cd source; ${measure})" ]
    inside rm -r /copy; rm -r source`,
});

const scale = (replicas: number): readonly [string, string] => [
  `skein service scale small_app0=${replicas}`,
  `compose up --detach --no-deps --scale app0=${replicas} app0`,
];

const scaling = (replicas: number): Row => ({
  title: `service scale, 1 to ${replicas}`,
  run: scale(replicas),
  after: both(
    (back) => `[ $(docker ps --quiet --filter name=app0 | wc -l) = ${replicas} ]; ${back}`,
    scale(1),
  ),
});

const restarting = (name: string, title: string): Row => ({
  title: `service restart, ${title}`,
  run: [`skein service restart small_${name}`, `compose restart ${name}`],
});

const BULK = 200 * 2 ** 20;
const ROUTE = { 'x-skein': { routes: [{ host: 'shop.test', port: 80, tls: 'off' }] } };

const small: Project = {
  files: project({
    ...several(2, service()),
    worker: service(),
    web: service('echo ok >/tmp/index.html; httpd -h /tmp', ROUTE),
  }),
  setUp: UP,
  rows: {
    ...readers('', '4 services'),
    exec: {
      title: 'exec true',
      run: ['skein exec small_worker -- true', 'compose exec -T worker true'],
    },
    run: {
      title: 'run true',
      run: ['skein run small_worker -- true', 'compose run -T --rm worker true'],
    },
    cat: {
      title: 'exec cat, 200 MiB',
      before: `inside sh -c 'head -c ${BULK} /dev/urandom >/dump'`,
      run: 'inside cat /dump | wc -c',
      prints: new RegExp(`^${BULK}$`, 'm'),
      after: 'inside rm /dump',
    },
    cp: copying('1 KB', 'head -c 1000 /dev/urandom >file', 'md5sum file'),
    'cp-large': copying('200 MiB', `head -c ${BULK} /dev/urandom >file`, 'md5sum file'),
    'cp-files': copying(
      '10,000 files',
      'head -c 10000000 /dev/urandom | split -a4 -b1000',
      'ls | wc -l',
    ),
    restart: restarting('worker', 'a worker'),
    'restart-routed': restarting('web', 'with a route'),
    scale: scaling(2),
    'scale-large': scaling(20),
  },
};

const release = (number: number): object => ({
  services: { worker: service('', { environment: { RELEASE: String(number) } }) },
});

/** Releases alternate between two files, so each round returns to the release before the current one. */
const releases: Project = {
  files: { 'compose.yaml': release(0), '0.yaml': release(0), '1.yaml': release(1) },
  setUp: both(
    (up) => `${up}; cp 1.yaml compose.yaml; ${up}`,
    ['skein stack deploy', 'compose up --detach'],
  ),
  rows: {
    rollback: {
      title: 'rollback of a worker',
      run: [
        'skein rollback --yes $STACK $((ROUND + 1))',
        'compose -f $((ROUND % 2)).yaml up --detach',
      ],
      after: `[ "$(inside sh -c 'echo $RELEASE')" = $((ROUND % 2)) ]`,
    },
  },
};

/** Its rows deploy further stacks. */
const empty: Project = {
  files: {
    ...project({ app0: NO_REPLICAS }),
    'four.yaml': { services: several(4, service()) },
    'twenty.yaml': { services: { app0: service('', { deploy: { replicas: 20 } }) } },
  },
  setUp: DETACHED,
  rows: {
    help: { title: '--help', run: ['skein --help', 'docker --help'], prints: /usage/i },
    env: importing(10),
    'env-large': importing(1000),
    'no-replicas': {
      title: 'first deploy, no replicas',
      run: ['skein stack deploy other', 'compose -p other up --detach'],
      after: ['skein stack rm other', 'compose -p other down'],
    },
    first: {
      title: 'first deploy, 4 services',
      run: ['skein stack deploy -c four.yaml other', 'compose -f four.yaml -p other up --detach'],
      after: ['skein stack rm other', 'compose -p other down'],
    },
    rm: {
      title: 'stack rm, 20 tasks',
      before: both(
        (up) => `${up}; ${until('[ $(docker ps --quiet | wc -l) = 20 ]')}`,
        [
          'skein stack deploy --detach -c twenty.yaml other',
          'compose -f twenty.yaml -p other up --detach',
        ],
      ),
      run: ['skein stack rm other', 'compose -p other down'],
      after: '[ -z "$(docker ps --quiet)" ]',
    },
  },
};

function until(condition: string): string {
  return `until ${condition}; do [ $SECONDS -lt 300 ]; sleep 0.5; done`;
}

/** A service whose tasks each write this many lines. */
function logging(replicas: number, lines: number, rows: Project['rows']): Project {
  const write = `seq ${lines} | sed 's|.*|GET /orders/& 200 from 192.0.2.7 in 12 ms|'`;
  const kept = { driver: 'json-file', options: { 'max-size': '1g' } };
  const lastLines = 'docker ps --quiet | xargs -rn1 docker logs --tail 1';
  const written = until(`[ $(${lastLines} | grep -c '/${lines} ') = ${replicas} ]`);
  return {
    files: project({ worker: service(write, { deploy: { replicas }, logging: kept }) }),
    setUp: both(
      (up) => `${up}; ${written}`,
      ['skein stack deploy --detach', 'compose up --detach'],
    ),
    rows,
  };
}

const counting = (title: string, lines: number, commands: readonly [string, string]): Row => ({
  title,
  run: both((command) => `${command} | wc -l`, commands),
  prints: new RegExp(`^${lines}$`, 'm'),
});

const serviceLogs = (lines: number): Row =>
  counting(`service logs, ${lines.toLocaleString('en')} lines`, lines, [
    'skein service logs ${STACK}_worker',
    'docker logs $STACK-worker-1',
  ]);

/** The log store limits a task's rate, so each of these tasks writes only 10,000 lines. */
function storedLogs(suffix: string, replicas: number): Project['rows'] {
  const lines = replicas * 10_000;
  const size = `${lines.toLocaleString('en')} lines`;
  const all = 'skein logs ${STACK}_worker';
  const before: Script = [until(`[ $(${all} | wc -l) = ${lines} ]`)];
  const grep = [`${all} --grep '/77 '`, "compose logs | grep '/77 '"] as const;
  return {
    [`logs${suffix}`]: { ...counting(`logs, ${size}`, lines, [all, 'compose logs']), before },
    [`grep${suffix}`]: { ...counting(`logs --grep, ${size}`, replicas, grep), before },
  };
}

const RESTIC = 'restic --repo vault --password-file passphrase';
const BACK_UP = ['skein backup create $STACK', `${RESTIC} backup data`] as const;

/** The first backups create the repositories, prune them, and fill the retention. Each later one displaces an older one. */
function data(suffix: string, size: string, bytes: number): Project {
  const fill = `head -c ${bytes} /dev/urandom >data/file`;
  const write: Script = [`inside sh -c '${fill}'`, `mkdir -p data; ${fill}`];
  const target = 'skein backup target create $STACK "$PWD/vault" --passphrase-file passphrase';
  const volumes = { data: { 'x-skein': { backup: { to: `data${suffix}` } } } };
  const start = 'mkdir vault; echo the passphrase of a benchmark >passphrase';
  return {
    files: project({ worker: service('', { volumes: ['data:/data'] }) }, { volumes }),
    setUp: start,
    // Restic chooses the cost of a new key by measuring the CPU, so no other side may be busy.
    warmUp: [
      `${target}; skein stack deploy; ${write[0]}; for i in 1 2 3; do ${BACK_UP[0]}; done`,
      `${RESTIC} init; ${write[1]}; ${BACK_UP[1]}`,
    ],
    rows: {
      [`backup${suffix}`]: { title: `backup create, ${size}`, before: write, run: BACK_UP },
      [`restore${suffix}`]: {
        title: `backup restore, ${size}`,
        before: ['inside rm data/file', 'rm data/file'],
        run: ['skein backup restore --yes $STACK', `${RESTIC} restore latest --target .`],
        after: both(
          (count) => `[ $(${count}) = ${bytes} ]`,
          ['inside stat -c %s data/file', 'stat -c %s data/file'],
        ),
      },
    },
  };
}

/** By the name of their stack. */
export const PROJECTS: Readonly<Record<string, Project>> = {
  data: data('', '1 KB', 1000),
  'data-large': data('-large', '200 MiB', BULK),
  empty,
  small,
  large: {
    files: project(several(200, NO_REPLICAS)),
    setUp: UP,
    rows: readers('-large', '200 services'),
  },
  releases,
  lines: logging(1, 10_000, { 'service-logs': serviceLogs(10_000), ...storedLogs('', 1) }),
  'many-tasks': logging(20, 10_000, storedLogs('-large', 20)),
  million: logging(1, 1e6, { 'service-logs-large': { ...serviceLogs(1e6), rounds: 1 } }),
};
