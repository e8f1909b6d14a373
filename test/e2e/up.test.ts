/** `skein up` and `skein down` as a user types them: real processes, and nothing left behind. */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, test } from 'node:test';
import { detectEngine } from '../../src/main/cli/docker/engine.ts';
import { readRecord } from '../../src/main/cli/up/state.ts';
import { freePort } from '../support/cluster.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { expire, rootOf } from '../support/expired.ts';
import { longTest, RUNS_LONG } from '../support/long.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { processesOf } from '../support/processes.ts';
import { killMarked, programsWith } from '../support/programs.ts';
import { tryRun } from '../support/run.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';
import { SKEIN } from '../support/skein-command.ts';

type Ended = { readonly code: number; readonly stdout: string; readonly stderr: string };

const FILE = (replicas: number): string => `
name: e2e
workers: 2
secrets: { key: { content: sesame } }
services:
  web:
    image: busybox
    replicas: ${replicas}
    command: [sh, -c, 'trap "exit 0" TERM; echo up; while true; do sleep 1 & wait $!; done']
    secrets: [key]
    restart: { condition: any, delay: 100ms }
    stop_grace_period: 3s
`;

async function ended(child: ChildProcess): Promise<Ended> {
  const output = { stdout: '', stderr: '' };
  child.stdout?.on('data', (chunk) => (output.stdout += String(chunk)));
  child.stderr?.on('data', (chunk) => (output.stderr += String(chunk)));
  const [code]: unknown[] = await once(child, 'close');
  return { code: Number(code), ...output };
}

/** Pages name the task that made them: each of the example's three is seen. */
async function everyTaskAnswers(load: () => Promise<string>): Promise<void> {
  const seen = new Set<string>();
  await until('every task has answered', 30_000, async () => {
    const page = await load();
    seen.add(/Hello from Skein.*This is (task \d on worker-\d)/.exec(page)?.[1] ?? page);
    return seen.size === 3;
  });
}

describe('skein up', { timeout: 600_000 }, () => {
  let directory: string;
  let file: string;
  let children: ChildProcess[] = [];
  /** Of this machine, which other tests share. */
  let port: number;
  /** Stands before each command, such as that of a network namespace. */
  let prefix: readonly string[];

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'skein-up-'));
    file = join(directory, 'cluster.yaml');
    port = await freePort();
    prefix = [];
    await writeFile(file, FILE(3));
  });

  afterEach(async () => {
    for (const child of children) child.kill('SIGKILL');
    children = [];
    await run(['down', file, '--purge'], true);
    const left = processesOf(directory);
    await rm(directory, { recursive: true, force: true });
    assert.deepEqual(left, [], 'processes are left behind');
  });

  function start(words: readonly string[]): ChildProcess {
    const [command = SKEIN, ...rest] = [...prefix, SKEIN, ...words];
    const child = spawn(command, rest, {
      cwd: directory,
      stdio: ['ignore', 'pipe', 'pipe'],
      env: { ...process.env, NO_COLOR: '1', HELLO_PORT: String(port) },
    });
    children.push(child);
    return child;
  }

  async function run(words: readonly string[], mayFail = false): Promise<Ended> {
    const end = await ended(start(words));
    if (!mayFail) assert.equal(end.code, 0, `skein ${words.join(' ')}\n${end.stderr}`);
    return end;
  }

  async function socket(): Promise<string> {
    const record: unknown = JSON.parse(
      await readFile(join(directory, '.skein', 'e2e', 'cluster.json'), 'utf8'),
    );
    assert.ok(typeof record === 'object' && record !== null && 'socket' in record);
    return String(record.socket);
  }

  async function running(): Promise<readonly string[]> {
    const words = ['task', 'ls', '--format', 'json', '--socket', await socket()];
    const { stdout } = await run(words);
    return stdout
      .split('\n')
      .filter((line) => line.includes('"state":"running"'))
      .toSorted();
  }

  longTest('--detach can be repeated with changes, stopped and purged', async () => {
    const up = ['up', file, '--detach', '--executor', 'process', '--timeout', '60s'];
    const first = await run(up);
    assert.match(first.stderr, /task executor: process \(set by --executor\)/);
    assert.match(
      first.stderr,
      /is a cluster file; to convert it to a Compose file, run: skein stack config -c /,
    );
    assert.match(first.stdout, /web +replicated +3\/3 +busybox/);
    assert.match(first.stdout, /worker-1 +ready +active[^]*worker-2 +ready +active/);
    assert.match(first.stdout, new RegExp(`export SKEIN_SOCKET=${await socket()}`));
    const before = await running();
    assert.equal(before.length, 3);
    const again = await run(up);
    assert.match(again.stderr, /nothing to change: the cluster is up to date/);
    assert.deepEqual(await running(), before, 'the same file must restart nothing');
    await writeFile(file, 'name: e2e\n# services:\n');
    assert.match((await run(up, true)).stderr, /"services" is empty/);
    assert.deepEqual(await running(), before, 'an emptied file must remove nothing');
    await writeFile(file, FILE(5));
    assert.match((await run(up)).stderr, /service web updated/);
    const after = await running();
    assert.equal(after.length, 5);
    assert.equal(after.filter((line) => before.includes(line)).length, 3);
    await writeFile(file, FILE(5).replace('workers: 2', 'workers: 1'));
    const fewer = await run(up);
    assert.match(fewer.stderr, /stopping worker-2: no longer in the file/);
    assert.doesNotMatch(fewer.stdout, /worker-2/);
    assert.equal((await running()).length, 5);
    await run(['down', file]);
    assert.deepEqual(processesOf(directory), []);
    assert.match((await run(up)).stdout, /web +replicated +5\/5/);
    await run(['down', file, '--purge']);
    assert.match((await run(['down', file], true)).stderr, /no cluster was started from/);
  });

  longTest(
    'starts the services of a Compose file that can run, and says what each other service needs',
    async () => {
      const web = 'restart: always, image: busybox, command: sleep 1000';
      const up = ['up', '--detach', '--executor', 'process', file];
      await writeFile(file, `name: e2e\nservices:\n  web: { ${web} }\n`);
      assert.match((await run(up)).stderr, /they reach each other at 127\.0\.0\.1/);
      assert.match((await run(up)).stderr, /^nothing to change/m);
      const others = `
  db: { ${web}, volumes: [data:/data] }
  cache: { image: redis }
  api: { ${web}, depends_on: [db] }
volumes: { data: }
`;
      await writeFile(file, `name: e2e\nservices:\n  web: { ${web} }${others}`);
      const { code, stdout, stderr } = await run(up, true);
      assert.equal(code, 1);
      assert.match(stdout, /e2e_web +replicated +1\/1/);
      assert.match(
        stderr,
        /some services are not running:\nservice e2e_db needs a Docker Engine for its volumes\nservice e2e_cache needs a Docker Engine for its image redis:latest, .*\nservice e2e_api needs e2e_db, which it depends on\n/,
      );
      await run(['down', file, '--purge']);
      await writeFile(file, `name: e2e\nservices:${others}`);
      assert.match(
        (await run(up, true)).stderr,
        /none of the file's services can run on this host\nservice e2e_db/,
      );
    },
  );

  longTest('down says that a killed worker may have left tasks, and how they end', async (t) => {
    const up = ['up', file, '--detach', '--executor', 'process'];
    const mark = `SKEIN_TEST_DOWN=${process.pid}`;
    t.after(() => killMarked(mark));
    const web = `image: busybox, replicas: 2, command: [sleep, '1000'], environment: [${mark}]`;
    await writeFile(file, `name: e2e\nworkers: 2\nservices:\n  web: { ${web} }\n`);
    await run(up);
    const [worker = assert.fail()] =
      (await readRecord(join(directory, '.skein/e2e')))?.workers ?? [];
    process.kill(worker.pid, 'SIGKILL');
    assert.match((await run(['down', file])).stderr, /worker-1 had already exited, so tasks may/);
    assert.notEqual(programsWith(mark).size, 0);
    await run(up);
    await run(['down', file]);
    await until('no task is left', 10_000, () => programsWith(mark).size === 0);
  });

  longTest('two files of one folder do not remove the services of each other', async () => {
    const up = ['--detach', '--executor', 'simulated'];
    await run(['up', file, ...up]);
    const other = join(directory, 'other.yaml');
    await writeFile(other, FILE(1));
    const refused = await run(['up', other, ...up], true);
    assert.equal(refused.code, 1);
    assert.match(refused.stderr, /other\.yaml and cluster\.yaml both define the cluster "e2e" and/);
    assert.equal((await running()).length, 3);
    await rm(file);
    assert.match((await run(['up', other, ...up])).stderr, /service web updated/);
    file = other;
  });

  longTest(
    'after a sleep so long that every certificate has expired, all nodes come back',
    async () => {
      const up = ['up', file, '--detach', '--executor', 'simulated', '--timeout', '60s'];
      await run(up);
      const nodes = async (): Promise<readonly string[]> => {
        const { stdout } = await run(['node', 'ls', '-q', '--socket', await socket()]);
        return stdout.trim().split('\n').toSorted();
      };
      const before = await nodes();
      assert.equal(before.length, 3);
      await run(['down', file]);
      const state = join(directory, '.skein', 'e2e');
      const { Nodes } = await import('../support/nodes.ts');
      const here = new Nodes(state);
      const root = rootOf(await here.start('manager'));
      await here.stop('manager');
      for (const name of ['manager', 'worker-1', 'worker-2']) await expire(join(state, name), root);
      const { stdout } = await run(up);
      assert.match(stdout, /web +replicated +3\/3/);
      assert.deepEqual(await nodes(), before);
    },
  );

  /** Starts `skein up` in the foreground, and waits for its welcome. */
  async function foreground(words: readonly string[]) {
    const child = start(['up', ...words]);
    const end = ended(child);
    let text = '';
    for (const stream of [child.stdout, child.stderr])
      stream?.on('data', (chunk) => (text += String(chunk)));
    const prints = async (pattern: RegExp): Promise<RegExpExecArray> => {
      const isOver = () => pattern.test(text) || child.exitCode !== null;
      await until(`skein up prints ${pattern}`, 120_000, isOver);
      return pattern.exec(text) ?? assert.fail(text);
    };
    await prints(/Ctrl-C here to stop the cluster/);
    return { child, end, prints };
  }

  longTest('in the foreground: it outlives a worker, and Ctrl-C stops everything', async (t) => {
    const mark = `SKEIN_TEST_UP=${process.pid}`;
    t.after(() => killMarked(mark));
    await writeFile(file, `${FILE(3)}    environment: [${mark}]\n`);
    const { child, end, prints } = await foreground([file, '--executor', 'process']);
    assert.equal((await running()).length, 3);
    const [, pid] = await prints(/kill worker-1 .*: kill -9 (\d+)\n/);
    process.kill(Number(pid), 'SIGKILL');
    await prints(/worker-1 has exited.*\n.* replaces web\.\d.*\n.* up \S+ --executor process\n/);
    child.kill('SIGINT');
    child.kill('SIGINT');
    const { code, stderr } = await end;
    assert.equal(code, 0, stderr);
    assert.match(stderr, /then the manager\nstarting worker-1 once more.*\nstopped\n$/);
    assert.deepEqual([processesOf(directory), programsWith(mark)], [[], new Map()]);
  });

  longTest('the example answers while its tasks move, and a worker starts again', async () => {
    const hello = join(import.meta.dirname, '..', '..', 'examples', 'hello.yaml');
    const words = [hello, '--executor', 'process', '--state-dir', join(directory, 'state')];
    const { child, end, prints } = await foreground(words);
    process.kill(Number((await prints(/kill -9 (\d+)/))[1]), 'SIGKILL');
    let hasMoved = false;
    const moving = prints(/hello_web\.\d has moved from worker-1 to worker-2/);
    const moved = moving.finally(() => (hasMoved = true));
    const pages: string[] = [];
    await until('a task has moved', 120_000, async () => {
      const request = fetch(`http://localhost:${port}`, { headers: { connection: 'close' } });
      pages.push(await request.then((response) => response.text(), String));
      return hasMoved;
    });
    await moved;
    assert.deepEqual(
      pages.filter((page) => !page.includes('Hello from Skein')),
      [],
    );
    assert.match((await run(['up', ...words])).stderr, /starting worker-1/);
    await prints(/worker-1 is starting again/);
    child.kill('SIGINT');
    assert.equal((await end).code, 0);
    assert.deepEqual(processesOf(directory), []);
  });

  longTest('the tasks of a killed manager end with the command', async (t) => {
    const mark = `SKEIN_TEST_MANAGER=${process.pid}`;
    t.after(() => killMarked(mark));
    const web = `image: busybox, command: [sleep, '1000'], environment: [${mark}]`;
    await writeFile(file, `name: e2e\nservices:\n  web: { ${web} }\n`);
    const { end } = await foreground([file, '--executor', 'process']);
    const { manager = assert.fail() } = (await readRecord(join(directory, '.skein/e2e'))) ?? {};
    process.kill(manager.pid, 'SIGKILL');
    const { code, stderr } = await end;
    assert.match(stderr, /manager exited unexpectedly/);
    assert.deepEqual([code, processesOf(directory), programsWith(mark)], [1, [], new Map()]);
  });

  longTest(
    'the example shows which task answers; a port that cannot be had is an error with its reason',
    async () => {
      const hello = join(import.meta.dirname, '..', '..', 'examples', 'hello.yaml');
      const state = ['--state-dir', join(directory, 'state')];
      const up = ['up', hello, '--detach', '--executor', 'process', ...state];
      const { stdout } = await run(up);
      const url = `http://localhost:${port}`;
      assert.ok(stdout.endsWith(`\n    hello_web  ${url}\n`), stdout);
      await everyTaskAnswers(async () =>
        (await fetch(url, { headers: { connection: 'close' } })).text(),
      );
      await using taken = createServer();
      taken.listen(0, '127.0.0.1');
      await once(taken, 'listening');
      const address = taken.address();
      port = typeof address === 'object' && address !== null ? address.port : 0;
      const refused = await run(up, true);
      assert.equal(refused.code, 1);
      assert.match(
        refused.stderr,
        new RegExp(`^Error: (?=.*service hello_web).*\\b${port}\\b.*: in use on this host$`, 'm'),
      );
      await run(['down', hello, ...state, '--purge']);
    },
  );

  longTest(
    'what cannot run ends in an error that says why, and leaves nothing running',
    async () => {
      await writeFile(
        file,
        'name: e2e\nservices: { bad: { image: x, command: [/no/such/program], restart: { condition: any, delay: 0s } } }\n',
      );
      const { code, stderr } = await run(
        ['up', file, '--executor', 'process', '--timeout', '60s'],
        true,
      );
      assert.equal(code, 1, stderr);
      assert.match(
        stderr,
        /Error: service bad keeps failing, 0 of 1 tasks are ready: bad\.1: .*no\/such\/program/,
      );
      assert.deepEqual(processesOf(directory), []);
    },
  );

  test('[EXC20] without Docker, commands run on this machine only if the user says so', async (t) => {
    const DOCKER_HOST = `unix://${join(directory, 'none.sock')}`;
    if ((await detectEngine(undefined, { DOCKER_HOST })).isInstalled)
      return t.skip('systemd starts Docker on this machine');
    prefix = ['env', `DOCKER_HOST=${DOCKER_HOST}`];
    const { code, stderr } = await run(['up', file, '--detach'], true);
    assert.match(stderr, /cannot run tasks: no Docker Engine .* --executor process/);
    assert.deepEqual([code, processesOf(directory)], [1, []]);
    if (!RUNS_LONG) return;
    await writeFile(file, FILE(1).replace('workers: 2', 'workers: { count: 1, executor: auto }'));
    assert.match((await run(['up', file, '--detach'])).stderr, /tasks run as processes/);
  });

  test('a file that is not right starts nothing', async () => {
    await writeFile(file, 'name: e2e\nservices:\n  web: { imag: x }\n');
    const { code, stderr } = await run(['up', file], true);
    assert.equal(code, 1);
    assert.match(stderr, /cluster\.yaml:3:10: unknown key "imag"; did you mean "image"\?/);
    assert.match(
      (await run(['up', join(directory, 'none.yaml')], true)).stderr,
      /cannot read the cluster file/,
    );
    assert.match(
      (await run(['up', file, '--executor', 'podman'], true)).stderr,
      /expected auto, docker/,
    );
  });

  longTest(
    '[MNG156] on a Docker Engine: the example runs; an image that cannot be had is explained',
    { skip: whyNoEngine() ?? false },
    async () => {
      using undo = new Undo();
      const folder = join(directory, 'engine');
      await mkdir(folder);
      // An engine on a machine of its own, with its bridge.
      ({ prefix } = new LabNetwork(undo).namespace());
      const flags = ['--bip=172.31.255.1/24', '--dns=127.0.0.1'];
      const engine = await DockerEngine.start({ directory: folder, undo, prefix, flags });
      const state = ['--state-dir', join(directory, 'state')];
      const common = [...state, '--engine-addr', `unix://${engine.socketPath}`, '--timeout', '90s'];
      const hello = join(import.meta.dirname, '..', '..', 'examples', 'hello.yaml');
      const { stdout, stderr } = await run(['up', hello, '--detach', ...common]);
      assert.match(stderr, /tasks run as containers: Docker Engine is reachable at /);
      assert.doesNotMatch(stderr, /unlike Compose/);
      assert.match(stdout, /hello_web +replicated +3\/3 +busybox:latest/);
      const url = `http://localhost:${port}`;
      assert.ok(stdout.endsWith(`\n    hello_web  ${url}\n`), stdout);
      const [enter = '', ...there] = prefix;
      const load = [...there, '/bin/busybox', 'wget', '-qO-', url];
      await everyTaskAnswers(async () => (await tryRun(enter, ...load)).stdout);
      const containers = await engine.docker('ps', '-q');
      assert.equal(containers.split('\n').length, 3);
      assert.match(
        await engine.docker('logs', containers.split('\n')[0] ?? ''),
        /^task \d on worker-\d listens on port 80$/m,
      );
      await run(['down', hello, ...state, '--purge']);
      assert.equal(await engine.docker('ps', '-q'), '');
      await writeFile(
        file,
        'name: e2e\nservices: { gone: { image: "localhost:1/not/there:1", restart: { condition: any, delay: 0s } } }\n',
      );
      const failed = await run(['up', file, ...common], true);
      assert.equal(failed.code, 1, failed.stderr);
      assert.match(failed.stderr, /service gone keeps failing, 0 of 1 tasks are ready: gone\.1: /);
      assert.match(failed.stderr, /skein up --executor process/);
    },
  );
});
