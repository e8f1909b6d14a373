/** The real Docker CLI at a real manager's socket, for everything that is passed to the machine's engine. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { engineSockets, findEngine } from '../../src/main/cli/docker/engine.ts';
import { Daemon } from '../support/daemon.ts';
import { dockerClient } from '../support/docker-api.ts';
import { DockerEngine, whyNoEngine } from '../support/dockerd.ts';
import { LabNetwork } from '../support/lab-network.ts';
import { SKEIN } from '../support/skein-command.ts';
import { Undo } from '../support/undo.ts';
import { until } from '../support/until.ts';

const TIMEOUT_MS = 90_000;

test(
  "the Docker CLI reaches the engine through Skein's socket",
  { skip: whyNoEngine() },
  async (t) => {
    using undo = new Undo();
    const directory = mkdtempSync(join(tmpdir(), 'skein-api-'));
    undo.add('remove the files', () => rmSync(directory, { recursive: true }));
    const at = (name: string): string => join(directory, name);
    const { prefix } = new LabNetwork(undo).namespace();
    mkdirSync(at('engine'));
    const engine = await DockerEngine.start({ directory: at('engine'), undo, prefix });
    const manager = new Daemon({
      name: 'manager',
      args: [
        'manager',
        `--state-dir=${at('state')}`,
        `--listen-control-api=${at('m.sock')}`,
        `--engine-addr=${engine.socketPath}`,
        '--executor=none',
      ],
      prefix,
      logFile: at('manager.log'),
      env: { SKEIN_CONTAINER_SOCKETS: at('sockets') },
      undo,
    });
    manager.start();
    const api = dockerClient(at('m-docker.sock'));
    await until(
      'the manager serves',
      TIMEOUT_MS,
      async () => (await api.call('GET /nodes')).status === 200,
    );

    const env = { PATH: process.env['PATH'], HOME: directory, DOCKER_CLI_HINTS: 'false' };
    const execute = (command: string, args: readonly string[], input?: string | Buffer) =>
      spawnSync(command, args, { env, input, timeout: TIMEOUT_MS, maxBuffer: 64 << 20 });
    const skein = (...args: readonly string[]) =>
      execute(SKEIN, ['context', 'docker', `--socket=${at('m.sock')}`, ...args]);
    function docker(line: string, input?: string | Buffer): Buffer {
      const { status, stdout, stderr } = execute(
        'docker',
        ['--context=skein', ...line.split(' ')],
        input,
      );
      assert.equal(status, 0, `docker ${line}: ${stderr.toString()}`);
      return stdout;
    }
    const printed = (line: string, input?: string): string => docker(line, input).toString().trim();

    await t.test('skein context docker creates its context, and replaces no other', () => {
      const host = `unix://${at('m-docker.sock')}`;
      for (const { status, stderr } of [skein(), skein()])
        assert.equal(status, 0, stderr.toString());
      const current = execute('docker', [
        'context',
        'inspect',
        '-f',
        '{{.Name}} {{.Endpoints.docker.Host}}',
      ]);
      assert.equal(current.stdout.toString(), `skein ${host}\n`);
      assert.equal(skein('--env').stdout.toString(), `export DOCKER_HOST=${host}\n`);
      assert.match(skein('--name=default').stderr.toString(), /another context of that name/);
      assert.match(
        skein(`--docker-socket=${engine.socketPath}`).stderr.toString(),
        /a Docker Engine answers/,
      );
    });

    await t.test("[HTTP14] Skein does not take its socket for the engine's", async () => {
      assert.match((await findEngine(at('m-docker.sock'))).description, /belongs to Skein/);
      assert.ok(!engineSockets(env).includes(at('m-docker.sock')));
    });

    await t.test(
      '[HTTP10] docker version names Skein, and docker info shows the engine and an active swarm',
      () => {
        assert.match(printed('version'), /Skein:\n +Version:/);
        assert.match(printed('info'), /Images: 1\n[^]*Swarm: active\n[^]*Is Manager: true/);
      },
    );

    await t.test('[HTTP12] run and exec carry input, output and exit codes', () => {
      assert.equal(printed('run --rm -i --network=none busybox cat', 'hello'), 'hello');
      docker('run -d --name=box --network=none busybox sleep 1000');
      const large = Buffer.alloc(8 << 20, 'abcdefg');
      assert.ok(docker('exec -i box cat', large).equals(large));
      assert.equal(printed('exec -t box echo terminal'), 'terminal');
      // The command ends without reading its input.
      assert.equal(printed('exec -i box echo early', large.toString()), 'early');
      assert.equal(
        execute('docker', ['--context=skein', 'exec', 'box', 'sh', '-c', 'exit 7']).status,
        7,
      );
    });

    await t.test('[HTTP11] files and images are streamed in both directions', () => {
      writeFileSync(at('in'), 'copied');
      docker(`cp ${at('in')} box:/file`);
      docker(`cp box:/file ${at('out')}`);
      assert.equal(readFileSync(at('out'), 'utf8'), 'copied');
      assert.match(docker('load', docker('save busybox')).toString(), /Loaded image: busybox/);
      docker('rm -f box');
    });

    await t.test('[HTTP13] inspect reaches a service, with the engine and without it', async () => {
      const spec = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'busybox' } } };
      const { ID } = (await api.call('POST /services/create', spec)).json;
      assert.equal(printed('inspect -f {{.ID}} web'), ID);
      await engine.stop();
      assert.equal(printed('inspect -f {{.ID}} web'), ID);
      assert.match(printed('info'), /Swarm: active/);
    });

    assert.doesNotMatch(readFileSync(at('manager.log'), 'utf8'), /Docker API request|Warning/);
    await manager.stop();
  },
);
