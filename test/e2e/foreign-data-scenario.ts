/** Data that Docker Compose has on a node, and data that has vanished, with real engines and real Compose. */
import assert from 'node:assert/strict';
import {
  chownSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, test } from 'node:test';
import { shellQuote } from '../../src/shared/kit/shell-quote.ts';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import { COMPOSE_DIRECTORY, hasCompose, NO_COMPOSE } from '../compose/docker-compose.ts';
import type { DockerEngine } from '../support/dockerd.ts';
import { longTest } from '../support/long.ts';
import { tryRun } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { until } from '../support/until.ts';
import type { UseLab, WorkerLab } from '../support/worker-lab.ts';

const LIMIT_MS = 120_000;

let lab: WorkerLab;
/** Of node a, which has all data. Node b is where a task would start without it. */
let engine: DockerEngine;
let nodeId: string;

const skein = (...args: readonly string[]): Promise<string> => lab.succeed(...args);

/** Runs a command line on node a. */
async function onNode(line: string): Promise<string> {
  const { code, stdout, stderr } = await tryRun(
    'env',
    `DOCKER_HOST=unix://${engine.socketPath}`,
    'sh',
    '-c',
    line,
  );
  assert.equal(code, 0, `${line}: ${stderr}`);
  return stdout;
}

const part = (text: string, pattern: RegExp): string =>
  pattern.exec(text)?.[1] ?? assert.fail(`${pattern} is not in: ${text}`);

const dataOf = (volume: string): string =>
  join(lab.folder('engine-a'), 'data/volumes', volume, '_data');

type Project = {
  readonly mounts: readonly unknown[];
  readonly volumes?: object;
  readonly networks?: object;
  readonly keys?: object;
  readonly service?: string;
};

function fileOf(
  name: string,
  { mounts, volumes = {}, networks, keys, service = 'db' }: Project,
): string {
  const db = {
    image: 'busybox:latest',
    command: ['sleep', '999'],
    stop_signal: 'KILL',
    volumes: mounts,
    ...keys,
  };
  const path = join(lab.folder(name), 'compose.yaml');
  writeFileSync(path, JSON.stringify({ services: { [service]: db }, volumes, networks }));
  return path;
}

function composeUp(name: string, project: Project): Promise<unknown> {
  const file = fileOf(name, { keys: { network_mode: 'none' }, ...project });
  const words = [
    join(COMPOSE_DIRECTORY, 'bin/docker-compose'),
    '-p',
    name,
    '-f',
    file,
    'up',
    '-d',
    '--pull',
    'never',
  ];
  return onNode(words.map(shellQuote).join(' '));
}

/** Deploys on node a, or else on a machine without Docker, from which no project can be stopped. */
function tryDeploy(
  name: string,
  project: Project,
  where: 'on a' | 'elsewhere',
  ...flags: string[]
) {
  const isOnNode = where === 'on a';
  return tryRun(
    'env',
    `SKEIN_SOCKET=${lab.controlSocket}`,
    'DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1',
    `DOCKER_HOST=unix://${isOnNode ? engine.socketPath : join(lab.folder(name), 'none.sock')}`,
    ...(isOnNode ? lab.worker().namespace.prefix : []),
    ...skeinCommand(),
    'stack',
    'deploy',
    '-c',
    fileOf(name, project),
    ...flags,
    name,
  );
}

async function deploy(name: string, project: Project): Promise<void> {
  const { code, stderr } = await tryDeploy(name, project, 'elsewhere');
  assert.equal(code, 0, stderr);
}

async function refusal(name: string, project: Project, expected = 1): Promise<string> {
  const { code, stderr } = await tryDeploy(name, project, 'elsewhere');
  assert.equal(code, expected, stderr);
  return stderr;
}

async function tasksOf(name: string) {
  const { services } = await lab.swarm.control.ListServices({ filters: { names: [`${name}_db`] } });
  return services[0] === undefined ? [] : await lab.swarm.tasks(services[0]);
}

/** The ID of the container of a task that runs on node a. No task has been on another node. */
async function runs(name: string, except = ''): Promise<string> {
  const id = await until(`${name} runs`, LIMIT_MS, async () =>
    (await tasksOf(name))
      .map(({ status }) =>
        status.state === TaskState.RUNNING ? status.runtimeStatus?.value.containerId : undefined,
      )
      .find((each) => each !== undefined && each !== except),
  );
  assert.deepEqual(
    (await tasksOf(name)).filter((task) => ![nodeId, ''].includes(task.nodeId)),
    [],
  );
  return id;
}

const problem = (pattern: RegExp, isListed = true): Promise<unknown> =>
  until(
    `${pattern} is listed: ${isListed}`,
    LIMIT_MS,
    async () => pattern.test((await lab.skein('problems')).stdout) === isListed,
  );

const ON_A = {
  deploy: { placement: { constraints: ['node.hostname==a'] }, restart_policy: { delay: '100ms' } },
};
const NAMED: Project = { mounts: ['data:/data'], volumes: { data: {} } };
const boundTo = (device: string): Project => ({
  ...NAMED,
  volumes: { data: { driver_opts: { type: 'none', o: 'bind', device } } },
});

const keysWithMode = (mode: string) => ({
  restart: 'always',
  environment: { MODE: mode, SAME: '1' },
});

/** Deletes the data of a stopped service, and follows the advice of its next task. */
async function vanishes(
  name: string,
  project: Project,
  path: string,
  remove: () => unknown = () => rmSync(path, { recursive: true }),
): Promise<void> {
  await deploy(name, project);
  await skein('service', 'stop', `${name}_db`);
  await remove();
  await skein('service', 'start', '-d', `${name}_db`);
  const error = await until('a task is rejected', LIMIT_MS, async () =>
    (await tasksOf(name))
      .map(({ status }) => status.err)
      .find((err) => err.includes('is missing on node a')),
  );
  assert.equal(existsSync(path), false);
  if (error.startsWith('directory')) await onNode(part(error, /: (mkdir .*)$/));
  else
    await until('the reset', LIMIT_MS, () =>
      skein(...part(error, /: skein (volume reset .*)$/).split(' '), '--yes'),
    );
  await runs(name);
}

export function describeForeignData(useLab: UseLab): void {
  const skip = !hasCompose() && NO_COMPOSE;
  describe('data that Skein did not write, or no longer finds', { skip, concurrency: 1 }, () => {
    useLab(
      (given) => {
        lab = given;
        ({ engine, nodeId } = lab.worker());
      },
      () => ({ names: ['a', 'b'] }),
    );

    test('[MOVE3] [MOVE6] [MOVE11] [MOVE15] one deploy stops a project, copies its data and frees its subnet', async () => {
      const networks = { default: { ipam: { config: [{ subnet: '172.29.4.0/24' }] } } };
      const mounts = ['data:/data', "./it's $$(up):/up", '/unnamed'];
      await composeUp('move', { ...NAMED, mounts, networks, keys: keysWithMode('old') });
      await engine.inside(
        'move-db-1',
        'sh',
        '-ec',
        `echo 1 >/data/a; echo 2 >/unnamed/.b; cd /up; echo 3 >c; ln c hard; ln -s c soft
        truncate -s 1G sparse; chown 70:71 . c; chmod 750 .`,
      );
      const project = {
        mounts: ['data:/data', 'up:/up', 'named:/unnamed'],
        volumes: { data: {}, up: {}, named: {} },
        networks,
        keys: keysWithMode('new'),
      };
      const reader = ['--name=reader', '--network=none', `-v=${lab.folder('move')}:/all:ro`];
      await engine.docker('run', '-d', ...reader, 'busybox', 'sleep', '999');
      const { code, stderr } = await tryDeploy('move', project, 'on a', '--yes');
      await engine.docker('rm', '-f', 'reader');
      assert.equal(code, 0, stderr);
      assert.match(
        stderr,
        /container reader keeps reading \S+, but new data goes to volume move_up/,
      );
      assert.match(stderr, /replaces Compose's move-db-1/);
      assert.match(stderr, /copy \S+it's \$\(up\) \(\S+\) into volume move_up/);
      assert.match(stderr, /variables that differ: MODE\n/);
      const files = 'cat /data/a /unnamed/.b /up/soft; stat -c %u:%g:%a /up; stat -c %u:%h /up/c';
      assert.equal(
        await engine.inside(await runs('move'), 'sh', '-ec', files),
        '1\n2\n3\n70:71:750\n70:2',
      );
      assert.equal(statSync(join(dataOf('move_up'), 'sparse')).blocks, 0);
      assert.equal(readFileSync(join(lab.folder('move'), "it's $(up)/c"), 'utf8'), '3\n');
      const state = '--format={{.State.Running}} {{.HostConfig.RestartPolicy.Name}}';
      assert.equal(await engine.docker('inspect', state, 'move-db-1'), 'false no');
    });

    longTest(
      '[FOR1] [FOR3] [FOR4] [MOVE5] a project that still runs is refused; started again later, it is a problem and blocks no restart',
      async () => {
        await composeUp('wiki', NAMED);
        const text = await refusal('wiki', NAMED);
        assert.match(text, /container wiki-db-1 on node a is writing to volume wiki_data/);
        assert.match(text, /must run as root on node a/);
        const unasked = await tryDeploy('wiki', NAMED, 'on a');
        assert.equal(unasked.code, 1);
        assert.match(unasked.stderr, /nothing was changed[^]*stops wiki-db-1/);
        assert.equal(
          await engine.docker('ps', '--format={{.Names}}', '-f', 'name=wiki'),
          'wiki-db-1',
        );
        const created = await lab.skein(
          'service',
          'create',
          '-d',
          '--name=db',
          '--mount=src=wiki_data,dst=/data',
          'busybox',
        );
        assert.equal(created.code, 1);
        assert.match(created.stderr, /docker stop wiki-db-1/);
        await onNode(part(text, /(docker stop \S+)/));
        await deploy('wiki', NAMED);
        const first = await runs('wiki');
        await engine.docker('start', 'wiki-db-1');
        await engine.docker('kill', first);
        await runs('wiki', first);
        await problem(/container wiki-db-1 on node a/);
        await engine.docker('stop', 'wiki-db-1');
        await problem(/wiki-db-1/, false);
      },
    );

    longTest('[GONE1] a deleted directory is not created again', () => {
      const source = join(lab.folder('made'), 'my data');
      const mounts = [{ type: 'bind', source, target: '/data', bind: { create_host_path: true } }];
      return vanishes('made', { mounts, keys: ON_A }, source);
    });

    longTest(
      '[FOR1] [FOR2] a task that no plan has stopped waits on the node of the data, for each kind',
      async () => {
        const [outer, device] = [lab.folder('outer'), lab.folder('device')];
        const link = join(lab.folder('links'), 'outer');
        mkdirSync(join(outer, 'inner'));
        symlinkSync(outer, link);
        for (const [name, old, project] of [
          ['named', NAMED, NAMED],
          ['nested', { mounts: [`${link}:/data`] }, { mounts: [`${outer}/inner:/data`] }],
          ['bound', boundTo(device), { mounts: [`${device}:/data`] }],
        ] as const) {
          await deploy(name, { ...project, keys: { deploy: { replicas: 0 } } });
          await composeUp(name, old);
          // The release is rolled back to no replicas.
          const text = await refusal(name, project, 5);
          assert.match(
            text,
            new RegExp(`waiting for Docker Compose: container ${name}-db-1 on node a`),
          );
          assert.doesNotMatch(text, /timed out/);
          assert.equal(await engine.docker('ps', '-aq', '-f', `name=${name}_db`), '');
          await onNode(part(text, /(docker stop [\w-]+)/));
          await deploy(name, project);
          await runs(name);
        }
      },
    );

    longTest("[FOR1] [FOR4] a container without Compose's labels is a writer too", async () => {
      await onNode('docker run -d --name=bare --network=none -v=bare_data:/data busybox sleep 999');
      await deploy('bare', { ...NAMED, keys: { deploy: { replicas: 0 } } });
      assert.match(
        await refusal('bare', NAMED, 5),
        /waiting for another writer: container bare on/,
      );
      const volumes = { data: { external: true, name: 'bare_data' } };
      assert.match(await refusal('second', { ...NAMED, volumes }), /_db: container bare on node a/);
      await engine.docker('kill', 'bare');
      await deploy('bare', NAMED);
      await runs('bare');
    });

    longTest("[FOR4] a bind mount of a volume's directory is a writer of that volume", async () => {
      await engine.docker('volume', 'create', 'inner_data');
      const mount = `-v=${dataOf('inner_data')}:/data`;
      await engine.docker(
        'run',
        '-d',
        '--name=inner',
        '--network=none',
        mount,
        'busybox',
        'sleep',
        '999',
      );
      assert.match(await refusal('inner', NAMED), /container inner on node a is writing to volume/);
      await engine.docker('rm', '-f', 'inner');
    });

    longTest('[MOVE13] a dropped mount at a volume of the image is refused', async () => {
      await onNode(
        `docker create --name=base busybox true && docker commit -c 'VOLUME /data' base declares`,
      );
      const keys = { image: 'declares', network_mode: 'none' };
      await composeUp('dropped', { ...NAMED, keys });
      assert.match(await refusal('dropped', { mounts: [], keys }), /has dropped_data at \/data/);
    });

    longTest('[FOR7] a name in capitals is refused, also when only volumes remain', async () => {
      await composeUp('myshop', NAMED);
      await engine.docker('exec', 'myshop-db-1', 'sh', '-c', 'echo order >/data/row');
      assert.match(await refusal('MyShop', NAMED), /name the stack myshop/);
      await engine.docker('rm', '-f', 'myshop-db-1');
      assert.match(await refusal('MyShop', NAMED), /volume myshop_data.*name the stack myshop/);
      assert.deepEqual(await tasksOf('MyShop'), []);
    });

    longTest('[FOR1] [FOR3] readers, sockets and system paths are no writers', async () => {
      const path = lab.folder('calm-data');
      const socket = join(lab.folder('links'), 'socket');
      symlinkSync(engine.socketPath, socket);
      const common = [`${socket}:/socket`, '/dev/null:/null'];
      await composeUp('tool', { mounts: [...common, `${path}:/data:ro`] });
      await deploy('calm', { mounts: [...common, `${path}:/data`], keys: ON_A });
      await engine.docker(
        'run',
        '-d',
        '--name=stray',
        '--network=none',
        `-v=${path}:/data`,
        'busybox',
        'sleep',
        '999',
      );
      await problem(/container stray on node a/);
      await engine.docker('kill', 'stray');
      await problem(/is writing to/, false);
    });

    longTest(
      '[FOR5] the commands of a refused empty volume bring the data over, or start empty',
      async () => {
        await composeUp('old', { mounts: ['./data:/data', '/unnamed', '/cache', '/image'] });
        await engine.inside(
          'old-db-1',
          'sh',
          '-c',
          'echo 1 >/data/.file; echo 2 >/unnamed/.file; chmod 700 /data',
        );
        chownSync(join(lab.folder('old'), 'data'), 70, 70);
        const project = {
          mounts: ['a:/data', 'b:/unnamed', 'c:/cache'],
          volumes: { a: {}, b: {}, c: {} },
        };
        assert.match(
          await refusal('old', { ...project, service: 'pg' }),
          /old_pg on an empty volume at \/data/,
        );
        const text = await refusal('old', project);
        assert.deepEqual(await tasksOf('old'), []);
        await onNode(part(text, /at \/data: .* run "(.*)" on that node/));
        await onNode(part(text, /at \/unnamed: .* run "(.*)" on that node/));
        await onNode(part(text, /at \/cache: .* on that node: (.*)/));
        const rest = await refusal('old', project);
        assert.doesNotMatch(rest, /at \/(?:data|unnamed|cache)/);
        await onNode(part(rest, /at \/image: .* on that node: (.*)/));
        await deploy('old', project);
        await runs('old');
        const { uid, mode } = statSync(dataOf('old_a'));
        const files = ['old_a', 'old_b'].map((name) =>
          readFileSync(join(dataOf(name), '.file'), 'utf8'),
        );
        assert.deepEqual([uid, mode & 0o777, files], [70, 0o700, ['1\n', '2\n']]);
      },
    );

    longTest('[GONE1] the deleted device of a volume is named', () => {
      const device = lab.folder('lost-device');
      return vanishes('dev', { ...boundTo(device), keys: ON_A }, device);
    });

    longTest('[GONE2] a volume whose directory was deleted is missing', async () => {
      await vanishes('files', { ...NAMED, keys: ON_A }, dataOf('files_data'));
      await vanishes('whole', { ...NAMED, keys: ON_A }, dirname(dataOf('whole_data')));
    });

    longTest('[GONE2] a pruned loose volume is missing', () => {
      const project = { ...NAMED, volumes: { data: { 'x-skein': { mode: 'loose' } } }, keys: ON_A };
      return vanishes('loose', project, dataOf('loose_data'), () =>
        until('the volume is deleted', LIMIT_MS, () =>
          onNode('docker container prune -f && docker volume rm loose_data'),
        ),
      );
    });

    longTest(
      '[GONE3] [FOR3] an anonymous volume with a second writer, or without its container, is a problem',
      async () => {
        await deploy('anon', {
          mounts: ['/data'],
          keys: {
            deploy: {
              ...ON_A.deploy,
              restart_policy: { condition: 'none' },
              labels: { 'com.skein.defaults': 'swarm' },
            },
          },
        });
        const first = await runs('anon');
        await engine.docker(
          'run',
          '-d',
          '--name=side',
          '--network=none',
          `--volumes-from=${first}`,
          'busybox',
          'sleep',
          '999',
        );
        await problem(/container side on node a is writing to the anonymous volume at \/data/);
        await engine.docker('rm', '-f', 'side', first);
        await skein('service', 'update', '--force', 'anon_db');
        await problem(/without the data in \/data/);
        assert.match(await skein('events', '--since', '10m'), /data-lost.*anon_db/);
      },
    );
  });
}
