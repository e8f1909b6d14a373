import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { Service } from '../../../shared/wire/gen/objects.ts';
import { UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import { CommandError, ExitCode } from '../../cli/command-error.ts';
import { containerOf } from '../../../shared/spec/edit.ts';
import { FakeTerminal } from '../../cli/testing/control-socket.ts';
import {
  directory,
  fails,
  json,
  lines,
  run,
  secretTargets,
  socket,
  specOf,
  useCluster,
} from '../testing/typed.ts';

describe('service update', () => {
  useCluster();

  test("a service's variables, image and arguments are updated and rolled back, and the service is scaled", async () => {
    await run('service:create', [
      '-d',
      '--name',
      'edit',
      '--env',
      'A=1',
      '--env',
      'B=2',
      '-l',
      'x=1',
      'alpine:1',
    ]);
    await run('service:update', [
      '-d',
      '--env-rm',
      'A',
      '--env-add',
      'C=3',
      '--image',
      'alpine:2',
      '--args',
      'sh -c "a b"',
      '--force',
      'edit',
    ]);
    const [changed] = await json('service:inspect', 'edit');
    assert.partialDeepStrictEqual(changed, {
      spec: {
        annotations: { labels: { x: '1' } },
        task: {
          forceUpdate: 1,
          runtime: {
            container: { image: 'alpine:2', args: ['sh', '-c', 'a b'], env: ['B=2', 'C=3'] },
          },
        },
      },
    });
    await fails('service:update', ['-d', 'edit'], /^no changes detected$/);
    await run('service:update', ['-d', '--rollback', 'edit']);
    await fails('service:update', ['-d', '--image', 'x y', 'edit'], /not a valid repository\/tag/);
    assert.deepEqual(await lines('service:scale', '-d', 'edit=4'), ['edit scaled to 4']);
    const [scaled] = await json('service:ls', '--filter', 'name=edit');
    assert.partialDeepStrictEqual(scaled, { desired: 4, running: 0, image: 'alpine:1' });
    await fails('service:scale', ['-d', 'edit'], /is not SERVICE=REPLICAS/);
  });

  test('the exit code tells how an update ended', async () => {
    await run('service:create', ['-d', '--name', 'rolls', 'alpine']);
    for (const [state, exitCode, text] of [
      [
        UpdateStatusUpdateState.PAUSED,
        ExitCode.PAUSED,
        'the update of service rolls is paused: why',
      ],
      [
        UpdateStatusUpdateState.ROLLBACK_COMPLETED,
        ExitCode.ROLLED_BACK,
        'service rolls was rolled back: why',
      ],
    ] as const) {
      const unwatch = socket.store.watch(({ changes }) => {
        for (const change of changes) {
          if (change.kind !== 'service' || change.action !== 'update') continue;
          const service = change.object;
          if (service.updateStatus !== undefined) continue;
          void socket.store.update((tx) =>
            tx.services.update(
              Service.create({ ...service, updateStatus: { state, message: 'why' } }),
            ),
          );
        }
      });
      try {
        await assert.rejects(run('service:update', ['--force', 'rolls']), (error) => {
          assert.ok(error instanceof CommandError);
          assert.deepEqual([error.exitCode, error.message], [exitCode, text]);
          return true;
        });
      } finally {
        unwatch();
      }
    }
  });

  test('a rollback that was asked for is no failure', async () => {
    await run('service:create', ['-d', '--name', 'back', '--replicas', '0', 'alpine:1']);
    await run('service:update', ['-d', '--image', 'alpine:2', 'back']);
    const unwatch = socket.store.watch(({ changes }) => {
      for (const change of changes) {
        if (change.kind !== 'service') continue;
        const { updateStatus } = change.object;
        if (updateStatus?.state !== UpdateStatusUpdateState.ROLLBACK_STARTED) continue;
        const state = UpdateStatusUpdateState.ROLLBACK_COMPLETED;
        const done = Service.create({ ...change.object, updateStatus: { ...updateStatus, state } });
        void socket.store.update((tx) => tx.services.update(done));
      }
    });
    try {
      await run('service:update', ['--rollback', 'back']);
    } finally {
      unwatch();
    }
    assert.deepEqual(
      await lines('service:ls', '--filter', 'name=back', '--format', '{{.Name}} {{.Image}}'),
      ['back alpine:1'],
    );
    await run('service:rollback', ['-d', 'back']);
    const image = '{{.Spec.TaskTemplate.ContainerSpec.Image}}';
    assert.deepEqual(await lines('service:inspect', '--format', image, 'back'), ['alpine:2']);
  });

  test('a rollback takes no changes beside it', async () => {
    const words = ['--rollback', '--image', 'alpine:3', '--replicas', '3', 'any'];
    await assert.rejects(run('service:update', words), {
      message: '--rollback cannot be combined with other changes; remove --image, --replicas',
      exitCode: ExitCode.USAGE,
    });
  });

  test('what is said twice, and differently, is refused and not half taken', async () => {
    for (const [flag, first, second] of [
      ['--generic-resource', 'apple=3', 'apple=4'],
      ['--mount', 'type=volume,source=a,target=/data', 'type=volume,source=b,target=/data'],
    ] as const) {
      const words = [flag, first, flag, second, 'alpine'];
      const why = new RegExp(`^${flag}: "${first}" and "${second}" conflict; give `, 'u');
      await fails('service:create', ['-d', '--name', 'twice', ...words], why);
    }
  });

  test('service update takes away what is named, and nothing else', async () => {
    await run('secret:create', ['cert'], new FakeTerminal({ input: 'abc' }));
    await run('network:create', ['--subnet=10.9.1.0/24', 'near']);
    await run('network:create', ['--subnet=10.9.2.0/24', 'far']);
    const words = ['--publish', '7011:80', '--publish', '7012:80', '--network', 'near'];
    const secrets = ['source=cert,target=front', 'source=cert,target=back'];
    const all = [...words, '--network', 'far', ...secrets.flatMap((text) => ['--secret', text])];
    await run('service:create', ['-d', '--name', 'less', '-e', 'A=1', ...all, 'alpine']);
    assert.deepEqual(secretTargets('less'), ['front', 'back']);

    await run('service:update', ['-d', '--publish-rm', '7012:80', '--network-rm', 'near', 'less']);
    const changed = specOf('less');
    assert.deepEqual(
      changed.endpoint?.ports.map(({ publishedPort }) => publishedPort),
      [7011],
    );
    assert.equal(changed.task.networks.length, 1);
    for (const [flag, text, why] of [
      [
        '--secret-rm',
        'typo',
        /^--secret-rm: cannot remove "typo": not found; the service has cert$/,
      ],
      [
        '--publish-rm',
        '81',
        /^--publish-rm: cannot remove "81": not found; the service has 7011:80\/tcp$/,
      ],
      ['--env-rm', 'B', /^--env-rm: cannot remove "B": not found; the service has A$/],
      [
        '--mount-rm',
        '/data',
        /^--mount-rm: cannot remove "\/data": not found; the service has none$/,
      ],
      ['--network-rm', 'typo', /^network typo not found$/],
      [
        '--network-rm',
        'near',
        /^--network-rm: cannot remove "near": not found; the service has far$/,
      ],
    ] as const) {
      await fails('service:update', ['-d', flag, text, '--env-add', 'A=2', 'less'], why);
    }
    assert.deepEqual(specOf('less'), changed);
    await run('service:update', ['-d', '--secret-rm', 'cert', 'less']);
    assert.deepEqual(secretTargets('less'), []);
    await run('service:rm', ['less']);
    await run('secret:rm', ['cert']);
    await run('network:rm', ['near', 'far']);
  });

  test('service update adds to lists, and takes files of variables', async () => {
    await run('service:create', [
      '-d',
      '--name',
      'forms',
      '-e',
      'A=1',
      '--cap-add',
      'KILL',
      'alpine',
    ]);
    const file = join(directory, 'variables');
    await writeFile(file, 'B=2\nC=3\n');
    const more = ['--env-add', 'C=4', '--cap-add', 'CHOWN', '--env-file', file];
    await run('service:update', ['-d', ...more, 'forms']);
    const { env, capabilityAdd } = containerOf(specOf('forms'));
    assert.deepEqual(env, ['A=1', 'B=2', 'C=4']);
    assert.deepEqual(capabilityAdd, ['CAP_KILL', 'CAP_CHOWN']);
    await run('service:rm', ['forms']);
  });
});
