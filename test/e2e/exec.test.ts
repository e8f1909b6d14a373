/** `skein exec`, `cp` and `port-forward`: managers, and a worker with PostgreSQL behind NAT. */
import assert from 'node:assert/strict';
import { execFile, spawn, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import { Daemon } from '../support/daemon.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { imagesDirectory, whyNoImages } from '../support/images.ts';
import { LabNetwork, type Namespace } from '../support/lab-network.ts';
import { longTest, RUNS_LONG } from '../support/long.ts';
import { type Finished, missingCommands, run, tryRun } from '../support/run.ts';
import { skeinCommand } from '../support/skein-command.ts';
import { Swarm } from '../support/swarm.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const WAIT_MS = 120_000;
/** The managers after `m1`. Commands go to the last one. */
const FOLLOWERS = RUNS_LONG ? ['m2', 'm3'] : [];
const ENTRY = FOLLOWERS.at(-1) ?? 'm1';

const missing = missingCommands('dockerd', 'ip', 'nft', 'tmux');
const needs = process.getuid?.() === 0 ? missing : ['root', ...missing];
const skip =
  needs.length > 0 ? `needs ${needs.join(', ')}` : (whyNoEngine() ?? whyNoImages() ?? false);

const inside = ({ prefix: [command = '', ...words] }: Namespace, script: string): string =>
  run(command, ...words, 'sh', '-ec', script);

/** A host that reaches the network only through a router that masquerades. Nobody can connect to it. */
function behindNat(network: LabNetwork): Namespace {
  const [router, host] = [network.namespace(), network.namespace()];
  host.unplug();
  inside(
    router,
    `ip link add lan type veth peer name wan netns ${host.name}
     ip addr add 192.168.77.1/24 dev lan; ip link set lan up; ip route del default
     echo 1 >/proc/sys/net/ipv4/ip_forward
     nft 'add table ip nat; add chain ip nat out { type nat hook postrouting priority 100; }'
     nft add rule ip nat out oifname eth0 masquerade`,
  );
  inside(
    host,
    `ip addr flush dev eth0; ip addr add 192.168.77.2/24 dev wan; ip link set wan up
     ip route add ${network.address.replace(/\d+$/, '0')}/24 via 192.168.77.1`,
  );
  return host;
}

async function leaderOf({ control }: Swarm): Promise<string> {
  const { nodes } = await control.ListNodes({});
  const leader = nodes.find(({ managerStatus }) => managerStatus?.leader);
  return leader?.description?.hostname ?? assert.fail('no manager leads');
}

describe('access to a task behind NAT', { skip }, () => {
  const undo = new Undo();
  const managers = new Map<string, Daemon>();
  let directory = '';
  let swarm: Swarm;
  let engine: DockerEngine;

  const socketOf = (name: string): string => join(directory, `${name}.sock`);
  const command = (): string[] => [`SKEIN_SOCKET=${socketOf(ENTRY)}`, ...skeinCommand()];
  const skein = (...args: readonly string[]): Promise<Finished> =>
    tryRun('env', ...command(), ...args);
  const shell = (line: string) => {
    const options = { cwd: directory, encoding: 'utf8' } as const;
    const { stdout, stderr } = spawnSync('sh', ['-c', line, 'sh', 'env', ...command()], options);
    return stdout + stderr;
  };
  const tmux = (...args: readonly string[]): string =>
    run('tmux', '-f', '/dev/null', '-S', join(directory, 'tmux'), ...args);
  const type = (line: string): string => tmux('send-keys', line, 'Enter');
  const shows = (pattern: RegExp): Promise<unknown> =>
    until(`the terminal shows ${pattern}`, WAIT_MS, () => {
      assert.match(tmux('capture-pane', '-p', '-J'), pattern);
      return true;
    });
  const processes = async (): Promise<string> =>
    engine.docker('top', await engine.docker('ps', '--quiet'));

  function startNode(name: string, { prefix }: Namespace, args: readonly string[]): Daemon {
    const daemon = new Daemon({
      name,
      prefix,
      args: [...args, `--hostname=${name}`, `--state-dir=${join(directory, name)}`],
      logFile: join(directory, `${name}.log`),
      undo,
    });
    daemon.start();
    return daemon;
  }

  function startManager(name: string, namespace: Namespace, joining: readonly string[]): void {
    const listen = [
      `--listen-remote-api=${namespace.address}:2377`,
      `--listen-control-api=${socketOf(name)}`,
    ];
    const idle = ['--executor=none', '--availability=drain', '--publish-addr=none'];
    managers.set(name, startNode(name, namespace, ['manager', ...listen, ...idle, ...joining]));
  }

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'skein-exec-'));
    undo.add('remove the files', () => rmSync(directory, { recursive: true }));
    const network = new LabNetwork(undo);
    const [first, host] = [network.namespace(), behindNat(network)];
    startManager('m1', first, []);
    mkdirSync(join(directory, 'engine'));
    const flags = ['--bip=172.31.255.1/24'];
    engine = await DockerEngine.start({
      directory: join(directory, 'engine'),
      undo,
      prefix: host.prefix,
      flags,
    });
    using leader = new Swarm(socketOf('m1'));
    await until('the manager leads', WAIT_MS, () => leader.leads());
    const tokens = (await leader.cluster()).rootCa.joinTokens;
    const joining = (token: string): string[] => [
      `--join-addr=${first.address}:2377`,
      `--join-token=${token}`,
    ];
    for (const name of FOLLOWERS) startManager(name, network.namespace(), joining(tokens.manager));
    startNode('w', host, [
      'worker',
      ...joining(tokens.worker),
      `--engine-addr=unix://${engine.socketPath}`,
    ]);
    await engine.docker('load', `--input=${join(imagesDirectory(), 'postgres.tar')}`);
    for (const name of [...FOLLOWERS, 'w']) await leader.readyNode(name, WAIT_MS);
    const value = { image: 'postgres:15-alpine', env: ['POSTGRES_PASSWORD=secret'] };
    const spec = {
      annotations: { name: 'shop_db' },
      task: { runtime: { case: 'container', value } },
    } as const;
    await leader.control.CreateService({
      spec: { ...spec, mode: { case: 'replicated', value: { replicas: 1n } } },
    });
    swarm = new Swarm(socketOf(ENTRY));
    undo.add('close the client', () => swarm[Symbol.dispose]());
    await until('PostgreSQL listens', WAIT_MS, async () => {
      await engine.docker(
        'exec',
        await engine.docker('ps', '--quiet'),
        'pg_isready',
        '-h',
        '127.0.0.1',
      );
      return (await swarm.control.ListTasks({})).tasks.some(
        ({ status }) => status.state === TaskState.RUNNING,
      );
    });
    tmux('new-session', '-d', '-x', '100', '-y', '40', 'sh');
    undo.add('stop tmux', () => tmux('kill-server'));
    type(`skein() { env ${command().join(' ')} "$@"; }; clear`);
  });

  after(() => undo[Symbol.dispose]());

  test('[ACC1] psql works in a terminal, and Ctrl-C cancels its query', async () => {
    type('skein exec shop_db -- psql -U postgres -P pager=off; echo "ended with $?"');
    await shows(/postgres=#/);
    // tmux would take a final semicolon as the end of its own command.
    type('select 6 * 7 as answer; ');
    await shows(/answer\s+-+\s+42/);
    type('select pg_sleep(1000); ');
    await until('the query runs', WAIT_MS, async () => (await processes()).includes('SELECT'));
    tmux('send-keys', 'C-c');
    await shows(/canceling statement/);
    type(String.raw`\q`);
    await shows(/ended with 0/);
  });

  test('[ACC1] input, both outputs and the exit code pass through pipes; 125 is for failures of Skein', async () => {
    const script = 'wc -c; echo "$K $(id -un) $PWD" >&2; exit 7';
    const args = [
      'exec',
      '-i',
      '-u',
      'postgres',
      '-e',
      'K=v',
      '-w',
      '/tmp',
      'shop_db.1',
      '--',
      'sh',
      '-c',
      script,
    ];
    const piped = new Promise((resolve) => {
      const child = execFile('env', [...command(), ...args], (error, out, err) =>
        resolve([error?.code, out, err]),
      );
      child.stdin?.end(Buffer.alloc(3_000_000));
    });
    const unknown = await skein('exec', 'nothing', '--', 'true');
    assert.deepEqual(await piped, [7, '3000000\n', 'v postgres /tmp\n']);
    assert.equal(unknown.code, 125);
    assert.match(unknown.stderr, /cannot exec in nothing: no service or task is named nothing/);
  });

  test('[ACC13] [ACC14] redirected input is passed without -i, except a file that the caller is reading', () => {
    const cat = '"$@" exec -T shop_db -- cat';
    assert.equal(shell(`echo file >in; ${cat} <in; true`), 'file\n');
    const lines = `printf 'a\\nb\\n' >in; while read line; do echo $line; ${cat}; done <in`;
    assert.match(shell(lines), /^a\nb\n(Note: standard input is not passed .* without -i\n){2}$/);
    for (const caller of [cat, `timeout 60 ${cat}`, `{ ${cat}; true; }`])
      assert.match(
        shell(`echo piped | ${caller}`),
        /^piped\nNote: the command gets the piped .*\n$/,
      );
    const loop = `printf 'a\\nb\\n' | while read line; do echo $line; ${cat} </dev/null; done`;
    assert.equal(shell(loop), 'a\nb\n');
    assert.match(shell('mkfifo silent; "$@" exec shop_db -- echo done <>silent'), /^done\n/);
  });

  test('[ACC4] a directory is copied to the task and back', async () => {
    const data = randomBytes(1_000_000);
    mkdirSync(join(directory, 'site/sub'), { recursive: true });
    writeFileSync(join(directory, 'site/sub/data'), data);
    symlinkSync('sub/data', join(directory, 'site/link'));
    const there = await skein('cp', join(directory, 'site'), 'shop_db:/tmp/copy');
    assert.deepEqual(there, { code: 0, stdout: '', stderr: '' });
    const back = await skein('cp', '--format=json', 'shop_db:/tmp/copy', directory);
    assert.partialDeepStrictEqual(JSON.parse(back.stdout || `"${back.stderr.trim()}"`), {
      entries: 4,
      bytes: data.length,
    });
    assert.ok(data.equals(readFileSync(join(directory, 'copy/sub/data'))));
    assert.equal(readlinkSync(join(directory, 'copy/link')), 'sub/data');
  });

  longTest('[ACC9] [ACC10] cp keeps links and odd names, and streams', async () => {
    const script = `mkdir /tmp/odd /tmp/back; cd /tmp/odd; echo old >real; ln -s real link
      echo 1 >"$(printf 'caf\\351')"; echo 2 >"$(printf 'caf\\350')"`;
    await skein('exec', 'shop_db', '--', 'sh', '-c', script);
    const append = 'echo first >log; "$@" cp shop_db:/tmp/odd/real out >>log; cat log';
    assert.equal(
      shell(`ln -s /proc/self/fd/1 out; ${append}; test -L out || echo gone`),
      'first\nold\n',
    );
    assert.match(shell('"$@" cp log shop_db:/tmp/odd/link'), /symbolic link to \/tmp\/odd\/real/);
    assert.match(shell('echo a | "$@" cp /dev/stdin shop_db:/tmp/in'), /only the link/);
    assert.match(shell('"$@" cp shop_db:/tmp/odd .'), /not UTF-8/);
    assert.match(shell('"$@" cp shop_db:/tmp/odd - >/dev/full || echo failed'), /^failed/);
    assert.equal(
      shell('"$@" cp shop_db:/tmp/odd - | tee odd.tar | "$@" cp - shop_db:/tmp/back'),
      '',
    );
    assert.match(shell('tar -xf odd.tar; "$@" cp odd shop_db:/tmp/again'), /not UTF-8/);
    const { stdout } = await skein('exec', 'shop_db', '--', 'sh', '-c', 'cat /tmp/back/odd/*');
    assert.deepEqual(stdout.trim().split('\n').toSorted(), ['1', '2', 'old', 'old']);
  });

  test('[ACC6] a port that is not published is forwarded', async (t) => {
    const child = spawn(
      'env',
      [...command(), 'port-forward', '--format=json', 'shop_db', '0:5432'],
      {
        stdio: ['ignore', 'pipe', 'inherit'],
      },
    );
    t.after(() => child.kill());
    const exited = once(child, 'exit');
    const { address } = JSON.parse(
      String(await Promise.race([once(child.stdout, 'data'), exited])),
    );
    assert.match(address, /^127\.0\.0\.1:/);
    const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
    // PostgreSQL's SSLRequest, which it declines.
    socket.end(Buffer.from('0000000804d2162f', 'hex'));
    assert.equal(Buffer.concat(await socket.toArray()).toString(), 'N');
    child.kill('SIGINT');
    assert.deepEqual(await exited, [0, null]);
  });

  test('[ACC2] a shell is resized, and ends with its terminal', async (t) => {
    const leader = await until('a manager leads', WAIT_MS, () => leaderOf(swarm));
    const socket = socketOf(FOLLOWERS.find((name) => name !== leader) ?? leader);
    using follower = new Swarm(socket);
    type(`clear; skein exec -s ${socket} -it -e PS1=inside: shop_db -- sh`);
    await shows(/^inside:/m);
    type('kept=42; stty size');
    await shows(/^40 100$/m);
    tmux('resize-window', '-x', '120', '-y', '30');
    type('until [ "$(stty size)" = "30 120" ]; do sleep 0.1; done; echo resized-$kept');
    await shows(/resized-42/);
    if (RUNS_LONG)
      await t.test('the shell survives the death of the leader', async () => {
        await (managers.get(leader) ?? assert.fail(leader)).kill();
        type('echo during-$kept');
        await shows(/during-42/);
        await until(
          'another manager leads',
          WAIT_MS,
          async () => (await leaderOf(follower)) !== leader,
        );
      });
    type('sleep 98765');
    await until('the command runs', WAIT_MS, async () => (await processes()).includes('98765'));
    tmux('respawn-pane', '-k', 'sh');
    await until(
      'the command has ended',
      WAIT_MS,
      async () => !(await processes()).includes('98765'),
    );
  });
});
