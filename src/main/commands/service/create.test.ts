import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { FakeTerminal, openControlSocket } from '../../cli/testing/control-socket.ts';
import { ready, fails, json, lines, run, socket, useCluster } from '../testing/typed.ts';

describe('service create', () => {
  useCluster();

  test('service create takes everything after the image as the command', async () => {
    const words = [
      '--detach',
      '--name',
      'ping',
      '-e',
      'A=1',
      '-p',
      '8080:80',
      'alpine',
      'ping',
      '-c',
      '3',
      '--',
      'host',
    ];
    const [id = ''] = await lines('service:create', ...words);
    assert.match(id, /^[0-9a-z]{25}$/);
    const [service] = await json('service:inspect', 'ping');
    assert.partialDeepStrictEqual(service, {
      id,
      spec: {
        annotations: { name: 'ping' },
        mode: { replicated: { replicas: 1 } },
        task: {
          runtime: {
            container: { image: 'alpine', args: ['ping', '-c', '3', '--', 'host'], env: ['A=1'] },
          },
          restart: { condition: 'any' },
        },
        endpoint: {
          ports: [{ publishedPort: 8080, targetPort: 80, protocol: 'tcp', publishMode: 'ingress' }],
        },
      },
    });
  });

  test('service create reads a file of variables as Windows saves it', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'skein-env-'));
    const file = join(folder, 'x.env');
    try {
      const create = () => lines('service:create', '-d', '--env-file', file, 'alpine');
      await writeFile(file, '\ufeffA=1\r\nB=é\r\n');
      const [id = ''] = await create();
      const [service] = await json('service:inspect', id);
      assert.partialDeepStrictEqual(service, {
        spec: { task: { runtime: { container: { env: ['A=1', 'B=é'] } } } },
      });
      await run('service:rm', [id]);
      await writeFile(file, '\ufeffA=1\r\n', 'utf16le');
      await assert.rejects(create(), /x\.env.*save the file as UTF-8/);
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  test('jobs are created, and listed with how far they are', async () => {
    const job = ['-d', '--mode', 'replicated-job', '--replicas', '5', '--max-concurrent', '2'];
    await run('service:create', [...job, '--name', 'import', 'alpine']);
    await run('service:create', ['-d', '--mode', 'global-job', '--name', 'sweep', 'alpine']);
    const listed = (await lines('service:ls')).join('\n');
    assert.match(listed, /import +replicated-job +0\/2 \(0\/5 completed\) /);
    assert.match(listed, /sweep +global-job +0\/0 \(0\/0 completed\) /);
    await run('service:rm', ['import', 'sweep']);
  });

  test('ports that no node routes are told when they are published, and in the list', async () => {
    const create = ['-d', '--name', 'port', '--publish', '7001:80', 'alpine'];
    const warning =
      /^Warning: published ports of service port are not served \(\*:7001->80\/tcp\): /;
    const created = await run('service:create', create);
    assert.match(created.stderr, warning);
    assert.match(created.stderr, /: no node in the cluster serves them\n$/);
    const more = ['-d', '--publish-add', 'mode=host,published=7002,target=81', 'port'];
    assert.match((await run('service:update', more)).stderr, warning);
    assert.equal((await run('service:update', ['-d', '--env-add', 'A=1', 'port'])).stderr, '');
    const list = ['service:ls', '--filter', 'name=port'] as const;
    const unserved = (await lines(...list)).join('\n');
    assert.match(unserved, /\*:7001->80\/tcp \(not served\), \*:7002->81\/tcp \(host\)/);

    const engine = Node.create({ id: 'engine', status: ready, description: { engine: {} } });
    await socket.store.update((tx) => tx.nodes.create(engine));
    assert.match((await lines(...list)).join('\n'), /\*:7001->80\/tcp, /);
    const fewer = await run('service:update', ['-d', '--publish-rm', '81', 'port']);
    assert.equal(fewer.stderr, '');
    await socket.store.update((tx) => tx.nodes.remove('engine'));
    await run('service:rm', ['port']);
  });

  test('a service that no node could ever run is refused at once', async () => {
    const plugins = [{ type: 'Runtime', name: 'process' }];
    const node = (id: string) => Node.create({ id, description: { engine: { plugins } } });
    await using processes = await openControlSocket({ nodes: [node('a'), node('b')] });
    const create = (...words: readonly string[]): Promise<FakeTerminal> =>
      run('service:create', ['-d', '--name', ...words], new FakeTerminal(), processes);
    await assert.rejects(create('x', 'nginx'), {
      message: /^service x has no command, and every node runs tasks as processes/,
    });
    await create('x', 'nginx', 'sleep', '1');
    await processes.store.update((tx) => tx.nodes.create(Node.create({ id: 'engine' })));
    await create('y', 'nginx');
  });

  test('a service has a name even when none is given', async () => {
    await run('service:create', ['--detach', 'docker.io/library/nginx:1.27']);
    const names = (await json('service:ls', '--filter', 'name=nginx-')).length;
    assert.equal(names, 1);
  });

  test('a wrong value names its flag, what is wrong, and an example', async () => {
    for (const [flag, value, text] of [
      ['--publish', '80:80:80', /^--publish: "80" in "80:80:80" is not a node address/],
      ['--limit-memory', '10x', /^--limit-memory: "10x" is not a size; for example: 64m/],
      ['--restart-condition', 'maybe', /^--restart-condition: .*use one of none, on-failure, any/],
      ['--update-delay', '5', /^--update-delay: "5" is not a duration; for example: 10s/],
      ['--mount', 'source=a', /^--mount: "source=a" has no target/],
      ['--replicas', '-1', /^--replicas: .*from 0 up/],
      ['--timeout', 'soon', /^--timeout: "soon" is not a duration/],
    ] as const) {
      await assert.rejects(run('service:create', ['-d', flag, value, 'alpine']), (error) => {
        assert.ok(error instanceof CommandError);
        assert.equal(error.exitCode, ExitCode.USAGE);
        assert.match(error.message, text);
        return true;
      });
    }
    await fails(
      'service:create',
      ['-d', '--mode', 'global', '--replicas', '2', 'alpine'],
      /^--replicas: replicas can only/,
    );
    await fails('service:create', ['-d', '--secret', 'nope', 'alpine'], /^secret nope not found/);
    await fails(
      'service:create',
      ['-d', '--env-file', '/nope', 'alpine'],
      /^cannot read --env-file \/nope: /,
    );
    const taken = ['-d', '--name', 'taken', 'alpine'];
    await run('service:create', taken);
    await fails('service:create', taken, /service taken already exists/);
  });

  test('create waits, and gives up in time with the reason', async () => {
    const terminal = new FakeTerminal();
    const words = ['--name', 'never', '--timeout', '300ms', 'alpine'];
    await assert.rejects(run('service:create', words, terminal), (error) => {
      assert.ok(error instanceof CommandError);
      assert.equal(error.exitCode, ExitCode.TIMEOUT);
      assert.match(error.message, /service never did not converge in time, 0 of 1 tasks are ready/);
      return true;
    });
    assert.equal(terminal.stderr, 'never: 0/1 ready\n');
  });
});
