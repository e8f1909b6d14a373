import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { UpdateStatus, UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import { ExitCode } from '../../cli/command-error.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import { fails, run, socket, useCluster } from '../testing/typed.ts';

const stored = () => socket.store.view((view) => view.services.byName('full')) ?? assert.fail();
const database = () => socket.store.view((view) => view.services.byName('db'))?.spec;

describe('rollbacks and stalled updates', () => {
  useCluster();

  test('[CTL12] removing what a previous spec uses warns, and the rollback then says what is missing', async () => {
    await run('secret:create', ['key'], new FakeTerminal({ input: 'a' }));
    await run('config:create', ['site'], new FakeTerminal({ input: 'a' }));
    await run('network:create', ['--subnet=10.9.1.0/24', 'front']);
    const uses = ['--secret', 'key', '--config', 'site', '--network', 'front'];
    await run('service:create', ['-d', '--name', 'web', ...uses, 'nginx']);
    const drops = ['--secret-rm', 'key', '--config-rm', 'site', '--network-rm', 'front'];
    await run('service:update', ['-d', ...drops, 'web']);
    for (const [kind, name] of [
      ['secret', 'key'],
      ['config', 'site'],
      ['network', 'front'],
    ] as const) {
      const { stdout, stderr } = await run(`${kind}:rm`, [name]);
      assert.equal(stdout, `${name}\n`);
      assert.equal(
        stderr,
        `Warning: service web can no longer be rolled back: its previous spec uses ${kind} ${name}\n`,
      );
    }
    await fails(
      'service:rollback',
      ['-d', 'web'],
      /cannot roll back service web: secret not found: key; config not found: site; network not found: \w+\. /,
    );
  });

  test('[CHG21] a script needs --yes for a rollback that is a dangerous change', async () => {
    const mount = ['--mount', 'source=pg,target=/pg'];
    await run('service:create', ['-d', '--name', 'db', ...mount, 'postgres:15']);
    await run('service:update', ['-d', '--image', 'postgres:16', 'db']);
    const upgraded = database();
    await fails('service:rollback', ['-d', 'db'], /dangerous change.* --yes/);
    await fails('service:update', ['-d', '--rollback', 'db'], /dangerous change.* --yes/);
    assert.deepEqual(database(), upgraded);
    const { stderr } = await run('service:rollback', ['-d', '--yes', 'db']);
    assert.equal(stderr.match(/^Warning: .*postgres:15/gm)?.length, 1, stderr);
    assert.notDeepEqual(database(), upgraded);
  });

  test('a service without a previous spec is named, with the reason', async () => {
    await run('service:create', ['-d', '--name', 'fresh', 'nginx']);
    await fails('service:rollback', ['-d', 'fresh'], /service fresh: .* never updated or /);
  });

  test('[SVC40] ps, inspect and waiting commands show why an update is stalled', async () => {
    const stack = ['--label', 'com.docker.stack.namespace=shop'];
    await run('service:create', ['-d', '--name', 'full', ...stack, 'nginx']);
    const waiting = run('service:update', ['-q', '--timeout', '0', '--image', 'redis', 'full']);
    const ended = assert.rejects(waiting, {
      exitCode: ExitCode.TIMEOUT,
      message: /^the update of service full is stalled, 0 of 1 tasks are ready: no room$/,
    });
    while (stored().previousSpec === undefined) await run('service:ls', []);
    const message = 'update in progress; stalled: no room';
    const updateStatus = UpdateStatus.create({ state: UpdateStatusUpdateState.UPDATING, message });
    await socket.store.update((tx) => tx.services.update({ ...stored(), updateStatus }));
    await ended;
    const line = 'the update of service full is stalled: no room\n';
    assert.equal((await run('service:ps', ['full'])).stderr, line);
    assert.equal((await run('stack:ps', ['shop'])).stderr, line);
    assert.ok((await run('service:inspect', ['--pretty', 'full'])).stdout.includes(message));
  });
});
