/** The console's server on several managers, without a browser. */
import assert from 'node:assert/strict';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Config } from '@oclif/core';
import { ConsoleApi } from '../../../../../test/support/console-api.ts';
import { startWithConsole } from '../../../../../test/support/http-api.ts';
import { Nodes, TIMEOUT_MS } from '../../../../../test/support/nodes.ts';
import { until } from '../../../../../test/support/until.ts';
import { RUNS_LONG } from '../../../../../test/support/long.ts';
import type { DeployFrame, DeployInput } from '../../../../shared/console/protocol.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import { connect, createConsoleLogin, createToken, listTokens, removeToken } from '../../../api.ts';
import type { TokenOptions } from '../../../api.ts';
import { FakeTerminal } from '../../../cli/testing/control-socket.ts';
import { COMMANDS } from '../../../commands/index.ts';
import { findService } from '../../../../shared/client/lookup.ts';

const upload = (stack: string, command: string, password: string): DeployInput => ({
  stack,
  compose: ['compose.yaml'],
  variables: { PASSWORD: password },
  prune: false,
  files: [
    {
      name: 'compose.yaml',
      text: `services:
  web:
    image: none
    network_mode: host
    command: [sh, -c, '${command}']
    environment: { PASSWORD: "\${PASSWORD}" }
    deploy:
      placement: { constraints: [node.hostname==b] }
      update_config: { failure_action: rollback, monitor: 2s }
      rollback_config: { monitor: 100ms }
`,
    },
  ],
});

const WORKS = 'echo "<b>ready</b>"; exec sleep 600';

test('the web console', async (t) => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-console-'));
  const nodes = new Nodes(directory.path);
  await using running = new AsyncDisposableStack();
  for (const name of ['a', 'b', 'c']) running.defer(() => nodes.stop(name));
  const leader = await startWithConsole(nodes, 'a');
  const joins = await nodes.joinWith('manager', leader);
  const follower = await startWithConsole(nodes, 'b', {
    join: joins,
    executor: { kind: 'process', stateDir: join(nodes.stateDir('b'), 'tasks') },
  });
  await nodes.becomes('b', NodeRole.MANAGER);
  // Only the loss of the leader needs a third manager.
  if (RUNS_LONG) {
    await startWithConsole(nodes, 'c', { join: joins });
    await nodes.becomes('c', NodeRole.MANAGER);
  }
  const origin = `http://127.0.0.1:${follower.console?.port}`;
  using cluster = connect(nodes.socket('b'));
  const logIn = async (): Promise<ConsoleApi> =>
    ConsoleApi.logIn((await createConsoleLogin(cluster, 'ana')).url);
  const holder = async (options: TokenOptions): Promise<ConsoleApi> =>
    new ConsoleApi(origin, (await createToken(cluster, options)).bearer);
  const config = await Config.load({ root: join(import.meta.dirname, '../../../../..') });
  const skeinConsole = async (...words: string[]): Promise<string> => {
    const command = new (await COMMANDS.console())(
      [...words, '--socket', nodes.socket('a')],
      config,
    );
    const terminal = (command.terminal = new FakeTerminal());
    await command.run();
    return terminal.stdout.trim();
  };

  await t.test('[CNS2] a login code works once, on any manager', async () => {
    const address = await skeinConsole('--print');
    const [, code = ''] = address.split('=');
    assert.equal(address, `http://127.0.0.1:${leader.console?.port}/#code=${code}`);
    await assert.rejects(new ConsoleApi(origin, code).call('session', {}), /401/);
    const [first, second] = [await ConsoleApi.logIn(address, origin), await logIn()];
    await assert.rejects(ConsoleApi.logIn(address), /401 the login code has expired or was/);
    await assert.rejects(ConsoleApi.logIn(`${origin}/#code=${first.bearer}`), /401/);
    await assert.rejects(ConsoleApi.logIn(`${origin}/#code=${'a'.repeat(2000)}`), /413/);
    const { name, role } = await second.call('session', {});
    assert.deepEqual([name, role, await listTokens(cluster)], ['console:ana', 'admin', []]);
    using live = await first.live({ view: 'none' });
    await first.call('logout', {});
    await live.until(({ frames }) =>
      frames.some((f) => 'code' in f && f.code === 'UNAUTHENTICATED'),
    );
    await second.call('session', {});
    assert.equal(await skeinConsole('--logout-all'), 'Ended 1 session.');
    await cluster.control.ListServices({});
    await assert.rejects(second.call('session', {}), /401/);
  });

  const admin = await logIn();
  const viewer = await holder({ name: 'viewer', role: 'viewer' });
  const limited = await holder({ name: 'limited', role: 'admin', stack: 'shop' });

  await t.test('[CNS10] a plan is applied once, by its author', async () => {
    const input = upload('shop', WORKS, 'hunter2');
    for (const other of [viewer, limited]) await assert.rejects(other.call('plan', input), /403/);
    const [plan, outdated] = [await admin.call('plan', input), await admin.call('plan', input)];
    assert.deepEqual(plan.errors, []);
    assert.ok(plan.changes.some((each) => each.name === 'shop_web' && each.action === 'created'));
    assert.doesNotMatch(JSON.stringify(plan), /hunter2/);
    await assert.rejects((await logIn()).apply(plan.id), /404/);
    const deployed = {
      type: 'result',
      outcome: 'deployed',
      message: '1 service is up to date in shop',
    };
    assert.deepEqual((await admin.apply(plan.id)).at(-1), deployed);
    await assert.rejects(admin.apply(plan.id), /404/);
    assert.partialDeepStrictEqual((await admin.apply(outdated.id)).at(-1), { outcome: 'failed' });
    const { releases } = await cluster.releases.ListReleases({ stack: 'shop' });
    assert.deepEqual(
      releases.map(({ author, outcome }) => [author, outcome]),
      [['token console:ana', 'succeeded']],
    );
  });

  await t.test('[CNS10] a deploy shows the warnings that depend on its result', async () => {
    const text = `services:
  web:
    image: none
    deploy: { mode: global, placement: { constraints: [node.hostname==none] } }
    volumes: ['data:/data']
volumes:
  data: { x-skein: { copies: 1 } }
`;
    const files = [{ name: 'compose.yaml', text }];
    const plan = await admin.call('plan', { ...upload('warned', '', ''), files });
    assert.deepEqual(plan.errors, []);
    const frames = await admin.apply(plan.id);
    const texts = frames.flatMap((frame) => (frame.type === 'warnings' ? frame.texts : []));
    assert.match(texts.join('\n'), /^volume warned_data: /m);
    await cluster.control.RemoveService({
      serviceId: (await findService(cluster.control, 'warned_web')).id,
    });
  });

  await t.test('[CNS52] a deploy is followed and cancelled by its token or an admin', async () => {
    const input = upload('stuck', WORKS, '');
    const files = input.files.map((each) =>
      'text' in each ? { ...each, text: each.text.replace('hostname==b', 'hostname==none') } : each,
    );
    const plan = await admin.call('plan', { ...input, files });
    assert.match(plan.warnings.join('\n'), /^no node can run stuck_web now: /);
    const applying = admin.apply(plan.id);
    await until('the service is stored', TIMEOUT_MS, () =>
      findService(cluster.control, 'stuck_web'),
    );
    const [colleague, deployer] = [
      await logIn(),
      await holder({ name: 'stuck-ci', role: 'deployer', stack: 'stuck' }),
    ];
    const following = await colleague.follow({ stack: 'stuck' });
    const hidden = await Array.fromAsync(await deployer.follow({ stack: 'stuck' }));
    assert.deepEqual(
      hidden.filter(({ type }) => type !== 'heartbeat'),
      [],
    );
    const seen: DeployFrame[] = [];
    for await (const frame of following) {
      seen.push(frame);
      if (frame.type !== 'started') continue;
      await assert.rejects(viewer.call('cancel', { id: frame.id }), /403/);
      await assert.rejects(deployer.call('cancel', { id: frame.id }), /404/);
      await colleague.call('cancel', { id: frame.id });
    }
    assert.partialDeepStrictEqual(seen.at(-1), { outcome: 'cancelled', left: { release: 1 } });
    assert.deepEqual((await applying).at(-1), seen.at(-1));
    const lock = { stack: 'stuck', lockId: 'next', action: 'removal' };
    assert.ok((await cluster.releases.LockStack(lock)).locked);
    await cluster.control.RemoveService({
      serviceId: (await findService(cluster.control, 'stuck_web')).id,
    });
    await cluster.releases.RemoveReleases(lock);
    await cluster.releases.UnlockStack(lock);
  });

  await t.test('[CNS4] views follow the cluster, in pages', async () => {
    const task = { runtime: { case: 'container', value: { image: 'idle' } } } as const;
    const mode = { case: 'replicated', value: { replicas: 0n } } as const;
    await Promise.all(
      Array.from({ length: 201 }, (_, at) =>
        cluster.control.CreateService({
          spec: { annotations: { name: `s${100 + at}` }, task, mode },
        }),
      ),
    );
    using live = await viewer.live({ view: 'services' });
    const first = await live.until(({ view }) => view?.services[0]?.health === 'healthy' && view);
    assert.deepEqual([first.services.length, first.paging.total], [100, 202]);
    assert.partialDeepStrictEqual(first.services[0], { name: 'shop_web', replicas: '1/1' });
    await live.until(({ view }) => view?.services[1]?.used.cpu === 0);
    const seen = live.frames.length;
    const scale = { verb: 'scale', service: 'shop_web', replicas: 2 } as const;
    await assert.rejects(viewer.call('action', scale), /403/);
    await limited.call('action', scale);
    await live.until(({ view }) => view?.services[0]?.replicas === '2/2');
    assert.doesNotMatch(JSON.stringify(live.frames.slice(seen)), /s150/);
    using last = await viewer.live({ view: 'services', offset: 999 });
    assert.partialDeepStrictEqual(await last.until(({ view }) => view), {
      paging: { offset: 200 },
      services: [{ name: 's299' }, { name: 's300', health: 'idle' }],
    });
    using filtered = await viewer.live({ view: 'services', filter: 'IDLE s25' });
    assert.equal((await filtered.until(({ view }) => view)).services.length, 10);
    using hosts = await viewer.live({ view: 'nodes', filter: 'manager' });
    await hosts.until(
      ({ view }) => view?.nodes.map(({ tasks }) => tasks).join() === (RUNS_LONG ? '0,2,0' : '0,2'),
    );
    await assert.rejects(viewer.live({ view: 'services', filter: 'x'.repeat(257) }), /400 .*256/);
  });

  await t.test('[CNS10] a rollback is not a deploy', async () => {
    const plan = await admin.call('plan', upload('shop', 'echo no database; exit 3', 'hunter3'));
    const frames = await admin.apply(plan.id);
    assert.partialDeepStrictEqual(frames.at(-1), { type: 'result', outcome: 'rolled-back' });
    const { service } = frames.findLast((frame) => frame.type === 'service') ?? assert.fail();
    assert.deepEqual(service.output?.lines, ['no database']);
    assert.deepEqual([service.outcome, service.command], ['rolled-back', '']);
  });

  await t.test('[CNS5] roles and stacks hold in every view', async () => {
    const plan = await admin.call('plan', upload('shop', WORKS, 'hunter4'));
    assert.partialDeepStrictEqual((await admin.apply(plan.id)).at(-1), { outcome: 'deployed' });
    for (const api of [admin, viewer, limited]) {
      using live = await api.live({ view: 'service', name: 'shop_web' });
      const { service, tasks, history } = await live.until(
        ({ view }) => view?.events.some(({ by }) => by === 'token console:ana') && view,
      );
      assert.ok(service?.differences?.includes('env: change PASSWORD'));
      assert.partialDeepStrictEqual(tasks, [{ name: 'shop_web.1', node: 'b', state: 'running' }]);
      assert.ok(history.some(({ exitCode }) => exitCode === 3));
      assert.doesNotMatch(JSON.stringify(live.frames), /hunter/);
    }
    using own = await limited.live({ view: 'services' });
    await own.until(
      ({ view, cluster: status }) => view?.serviceCount === 1 && status?.quorum === null,
    );
    using other = await limited.live({ view: 'service', name: 's100' });
    await other.until(({ view }) => view?.service === null);
    await assert.rejects(limited.live({ view: 'nodes' }), /403/);
    await assert.rejects(limited.call('action', { verb: 'stop', service: 's100' }), /404/);
    await assert.rejects(limited.call('action', { verb: 'drain', node: 'b' }), /403/);
    await assert.rejects(limited.call('logs', { stack: 'blog' }), /403/);
    await assert.rejects(viewer.live({ view: 'logs' }), /403/);
    await assert.rejects(viewer.call('ticket', { task: 'any' }), /403/);
  });

  await t.test(
    "[CNS22] a stack shows its releases, and is rolled back within a token's limits",
    async () => {
      using live = await viewer.live({ view: 'stack', name: 'shop' });
      const newest = await live.until(({ view }) => view?.releases?.[0]);
      assert.partialDeepStrictEqual(newest, { isCurrent: true, author: 'token console:ana' });
      assert.deepEqual(
        live.view?.services.map(({ name }) => name),
        ['shop_web'],
      );
      const deployer = await holder({ name: 'ci', role: 'deployer', stack: 'shop' });
      await assert.rejects(viewer.call('rollback', { stack: 'shop' }), /403/);
      await assert.rejects(deployer.call('rollback', { stack: 'warned' }), /403/);
      const missing = await deployer.call('rollback', { stack: 'shop', release: 99 });
      assert.match(`${missing.id} ${missing.errors.join()}`, /^null .*no release 99/);
      const refused = await deployer.call('rollback', { stack: 'shop' });
      assert.match(`${refused.id} ${refused.errors.join()}`, /^null [^]*may only run containers/);
      const plan = await admin.call('rollback', { stack: 'shop' });
      assert.match(JSON.stringify(plan), /env: change PASSWORD/);
      assert.doesNotMatch(JSON.stringify([plan, live.frames]), /hunter/);
      assert.partialDeepStrictEqual((await admin.apply(plan.id)).at(-1), { outcome: 'deployed' });
      const { spec } = await findService(cluster.control, 'shop_web');
      assert.match(JSON.stringify(spec.task.runtime), /PASSWORD=hunter2/);
      await live.until(
        ({ view }) => view?.releases?.[0]?.restores === 1 && view.releases[0].isCurrent,
      );
    },
  );

  await t.test('logs have a past and continue', async () => {
    const query = { references: ['shop_web'], text: 'ready' };
    const { lines } = await limited.call('logs', { ...query, head: 1 });
    assert.partialDeepStrictEqual(lines, [{ text: '<b>ready</b>', node: 'b' }]);
    assert.equal(lines.length, 1);
    using live = await limited.live({ view: 'logs', ...query, tail: 1, follow: true });
    await live.until(({ frames }) => frames.some(({ type }) => type === 'caught-up'));
    await admin.call('action', { verb: 'scale', service: 'shop_web', replicas: 2 });
    await live.until(({ frames }) => frames.filter(({ type }) => type === 'lines').length === 2);
  });

  await t.test('[CNS6] a removed token ends its stream, and not that of another', async () => {
    const leaver = await holder({ name: 'leaver', role: 'viewer' });
    using first = await leaver.live({ view: 'services' });
    await first.until(({ view }) => view);
    using second = await viewer.live({ view: 'services' });
    await removeToken(cluster, 'leaver');
    await admin.call('action', { verb: 'stop', service: 'shop_web' });
    await second.until(({ view }) => view?.services[0]?.health === 'idle');
    await first.until(({ frames }) => frames.at(-1)?.type === 'error');
    assert.equal(first.view?.services[0]?.desired, 2);
  });

  if (RUNS_LONG)
    await t.test(
      '[CNS7] a session and its stream outlive the leader, and show lost quorum',
      async () => {
        using live = await admin.live({ view: 'services', filter: 'shop' });
        await live.until(({ view, cluster: status }) => view && status?.quorum?.answering === 3);
        await nodes.stop('a');
        await live.until(({ cluster: status }) => /^[bc]$/.test(status?.quorum?.leader ?? ''));
        await admin.call('action', { verb: 'start', service: 'shop_web' });
        await live.until(({ view }) => view?.services[0]?.desired === 2);
        await nodes.stop('c');
        await live.until(({ cluster: status }) => status?.quorum?.problem?.startsWith('No quorum'));
        await live.until(({ isStale }) => isStale);
        assert.notEqual(live.view?.services[0]?.health, 'healthy');
      },
    );
});
