/** The commands, a node, a real engine and a registry that demands a login. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { basename, join } from 'node:path';
import { test } from 'node:test';
import { Config } from '@oclif/core';
import { filesContaining } from '../../../../test/support/files-containing.ts';
import { Nodes } from '../../../../test/support/nodes.ts';
import { TestRegistry } from '../../../../test/support/registry.ts';
import { until } from '../../../../test/support/until.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import {
  OwnEngine,
  whyNoEngine,
} from '../../../workers/tasks/executors/docker/testing/own-engine.ts';
import { connect } from '../../api.ts';
import type { ClientCommand } from '../../cli/base-commands/client-command.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { collect, pulledImages } from '../../workloads/images/pulled/collector.ts';
import { silentLog as log } from '../../log.ts';
import { ServiceCreateCommand } from '../service/create.ts';
import { ServicePsCommand } from '../service/ps.ts';
import { ServiceUpdateCommand } from '../service/update.ts';
import { RegistryLoginCommand } from './login.ts';
import { RegistryLogoutCommand } from './logout.ts';
import { RegistryLsCommand } from './ls.ts';

const TIMEOUT_MS = 120_000;

test('a private registry', { skip: (await whyNoEngine()) ?? false }, async (t) => {
  await using registry = await TestRegistry.start();
  await using engine = await OwnEngine.start();
  await registry.serveIn(['nsenter', `--net=/run/netns/${basename(engine.directory)}`]);
  const { socketPath, directory } = engine;
  // Like a laptop without Docker: only the leader can resolve a tag.
  process.env['DOCKER_HOST'] = `unix://${join(directory, 'absent.sock')}`;
  // The test runner sets it, and no registry is then asked by default.
  delete process.env['DOCKER_SERVICE_PREFER_OFFLINE_IMAGE'];
  const nodes = new Nodes(directory);
  await nodes.start('a', undefined, 0, {
    executor: { kind: 'docker', socketPath, pull: 'always' },
  });
  await using running = new AsyncDisposableStack();
  running.defer(() => nodes.stop('a'));
  using cluster = connect(nodes.socket('a'));
  const config = await Config.load(join(import.meta.dirname, '../../../..'));
  const run = async (
    Command: new (argv: string[], config: Config) => ClientCommand,
    words: string,
    input = '',
  ): Promise<FakeTerminal> => {
    const argv = [`--socket=${nodes.socket('a')}`, ...words.split(' ').filter(Boolean)];
    const terminal = new FakeTerminal({ input });
    await Object.assign(new Command(argv, config), { terminal }).run();
    return terminal;
  };
  const { host } = registry;
  const login = (password: string) =>
    run(RegistryLoginCommand, `${host} -u ana --password-stdin`, password);
  const busybox = execFileSync('which', ['busybox'], { encoding: 'utf8' }).trim();
  const push = (version: string): Promise<string> => registry.push('web', '1', version, busybox);
  const image = `${host}/web:1`;
  const services = async () => (await cluster.control.ListServices({})).services;
  const untilRunning = (count: number) =>
    until(`${count} tasks run`, TIMEOUT_MS, async () => {
      const { tasks } = await cluster.control.ListTasks({});
      return tasks.filter(({ status }) => status.state === TaskState.RUNNING).length === count;
    });
  const first = await push('one');

  await t.test('[REG1] a wrong password is refused, and a right one is never shown', async () => {
    await assert.rejects(login('wrong'), /cannot log in to .*: the registry rejected/);
    await assert.rejects(login('\n'), /the password is empty/);
    await assert.rejects(login('x'.repeat(20_000)), /longer than 16384 bytes/);
    assert.equal((await run(RegistryLsCommand, '-q')).stdout, '');
    const { stdout, stderr } = await login(`\uFEFF${registry.password}\r\n`);
    assert.deepEqual([stdout, stderr], [`${host}\n`, '']);
    const listed = (await run(RegistryLsCommand, '--format=json')).stdout;
    assert.match(
      listed,
      /^{"host":"127[^"]+","username":"ana","helper":null,"updatedAt":"[^"]+","error":null}\n$/,
    );
    assert.deepEqual((await cluster.control.ListSecrets({})).secrets, []);
  });

  await t.test('[REG2] [REG5] the leader pins the tag, and the engine pulls it', async () => {
    await run(ServiceCreateCommand, `-d --name=pinned --resolve-image=always ${image}`);
    await untilRunning(1);
    const { image: pinned, pullOptions } = containerOf(
      (await services())[0]?.spec ?? assert.fail(),
    );
    assert.deepEqual([pinned, pullOptions?.registryAuth ?? ''], [`${image}@${first}`, '']);
    assert.deepEqual(filesContaining(nodes.stateDir('a'), registry.password), []);
  });

  await t.test('[REG5] a service keeps its digest while the registry fails', async () => {
    const { spec } = (await services())[0] ?? assert.fail();
    registry.intercept = (_, response) => Boolean(response.writeHead(503).end());
    const words = '-d --resolve-image=always --label-add=a=b pinned';
    await assert.rejects(run(ServiceUpdateCommand, words), /cannot resolve image .* 503/);
    const { stderr } = await run(
      ServiceUpdateCommand,
      `-d --image=${image} --label-add=a=b pinned`,
    );
    assert.match(stderr, /HTTP status 503; the service keeps its current digest/);
    assert.deepEqual((await services())[0]?.spec.task, spec.task);
    assert.match((await login(registry.password)).stderr, /stored, but not verified: .* 503/);
    registry.intercept = () => false;
  });

  await t.test('[REG8] service ps shows that a tag moved between two tasks', async () => {
    await push('two');
    await run(ServiceCreateCommand, `-d --name=tagged --resolve-image=never ${image}`);
    await untilRunning(2);
    await push('three');
    await run(ServiceUpdateCommand, '-d --replicas=2 tagged');
    await untilRunning(3);
    await until('service ps says so', TIMEOUT_MS, async () =>
      /^tagged: tasks run 2 different images as \S+ \(\w{12} on a; \w{12} on a\)$/m.test(
        (await run(ServicePsCommand, 'tagged')).stderr,
      ),
    );
  });

  await t.test('[REG6] pulled images go when their containers have, and others stay', async () => {
    const ledger = join(nodes.stateDir('a'), 'worker/pulled-images');
    const options = { socketPath, directory: ledger, disks: async () => [], log };
    const unneededIds = (await pulledImages(options, t.signal)).map(({ id }) => id);
    assert.equal(unneededIds.length, 3);
    const collectAll = () =>
      collect(options, { unneededIds, unusedMs: 0, nowMs: Date.now() + 1000 }, t.signal);
    assert.deepEqual(await collectAll(), []);
    for (const { id } of await services()) await cluster.control.RemoveService({ serviceId: id });
    await until('the images are gone', TIMEOUT_MS, async () => {
      await collectAll();
      return (await pulledImages(options, t.signal)).length === 0;
    });
    const left = (await engine.docker.listImages()).map(({ RepoTags }) => RepoTags);
    assert.deepEqual(left, [['busybox:latest']]);
  });

  await t.test('after a logout the node cannot pull', async () => {
    await run(RegistryLogoutCommand, host);
    await assert.rejects(run(RegistryLogoutCommand, host), /login for .* not found/);
    await run(ServiceCreateCommand, `-d --name=denied --resolve-image=never ${image}`);
    await until('the task is rejected', TIMEOUT_MS, async () =>
      (await cluster.control.ListTasks({})).tasks.some(({ status }) =>
        /pulling it failed: .*(?:unauthorized|denied|401)/i.test(status.err),
      ),
    );
  });
});
