/** Sent files and tmpfs options, on a real engine. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { until } from '../../../../../test/support/until.ts';
import { tar } from '../../../../shared/host/docker/tar.ts';
import { PathExaminer } from '../../../../shared/host/host-paths.ts';
import { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import type { MountFacts } from '../../../../shared/model/data/node-data.ts';
import { Secret, Task } from '../../../../shared/wire/gen/objects.ts';
import { MountType } from '../../../../shared/wire/gen/types.ts';
import { dockerExecutor } from './executor.ts';
import { IMAGE, OwnEngine, whyNoEngine } from './testing/own-engine.ts';
import { longTest } from '../../../../../test/support/long.ts';

const LOG = { info: () => undefined, warn: () => undefined };
const skip = (await whyNoEngine()) ?? false;

test(
  "[DOC150] [DOC151] [DOC152] the image's user reads and writes its files, and the node keeps the changes",
  { skip },
  async () => {
    await using engine = await OwnEngine.start();
    const keptDir = join(engine.directory, 'kept');
    const created = join(engine.directory, 'created');
    const base = await engine.docker.createContainer({ Image: IMAGE, Cmd: ['true'] });
    const data = Buffer.from('app:x:1234:77::/:/bin/sh\n');
    await base.putArchive(await tar([{ kind: 'file', path: 'etc/passwd', mode: 0o644, data }]), {
      path: '/',
    });
    await base.commit({ repo: 'with-user', tag: 'latest', changes: 'USER app' });
    const facts = new Map<string, MountFacts>();
    const onMounts = (id: string, found: MountFacts) => void facts.set(id, found);
    const options = {
      socketPath: engine.socketPath,
      pull: 'missing',
      labels: {},
      keptDir,
      onMounts,
    } as const;
    const executor = dockerExecutor({ nodeId: 'kept1', hostname: 'a' }, options, LOG);
    await using _ = { [Symbol.asyncDispose]: () => executor.close() };

    /** Fails unless the script succeeds. @param content of the file /settings, as it was sent */
    async function run(id: string, content: string, script: string): Promise<void> {
      const value = {
        image: 'with-user:latest',
        command: ['sh', '-ec', script],
        labels: {
          'com.skein.file./key': 'owned',
          'com.skein.file./settings': 'rw:./settings',
          'com.skein.tmpfs./t': 'uid=1234,exec',
        },
        mounts: [
          {
            type: MountType.BIND,
            source: created,
            target: '/d',
            bindOptions: { createmountpoint: true },
          },
          { type: MountType.TMPFS, target: '/t', tmpfsOptions: { mode: 0o700 } },
        ],
        secrets: ['/key', '/settings'].map((name) => ({
          secretId: 's',
          target: { case: 'file', value: { name, mode: 0o600 } } as const,
        })),
      };
      const spec = { runtime: { case: 'container', value } } as const;
      const task = Task.create({
        id,
        nodeId: 'kept1',
        slot: 1,
        serviceAnnotations: { name: 'app' },
        spec,
      });
      const secret = Secret.create({ id: 's', spec: { data: Buffer.from(content) } });
      const controller = executor.controller(task, {
        secret: () => secret,
        config: () => assert.fail('it has no config'),
      });
      await controller.prepare(new Cancellation());
      assert.ok(existsSync(created), 'a task that never starts must have created its directory');
      await controller.start(new Cancellation());
      await controller.wait(new Cancellation());
      if (script.includes('>>'))
        await until('the change is reported', 30_000, () => facts.get(id)?.changedFiles);
      await controller.remove();
    }

    await run(
      'first',
      'one',
      `[ "$(stat -c '%a %u %g' /key /settings | sort -u)" = '600 1234 77' ]; [ $(cat /key) = one ]
    cp /bin/busybox /t/true; /t/true; echo two >>/settings; chmod 640 /settings`,
    );
    const [{ path } = assert.fail()] = facts.get('first')?.changedFiles ?? [];
    await run('restart', 'one', '[ $(cat /settings) = onetwo ]; [ $(stat -c %a /settings) = 640 ]');
    await run('update', 'new', '[ $(cat /settings) = new ]');
    assert.equal(facts.get('update')?.changedFiles, undefined);
    assert.equal(readFileSync(path, 'utf8'), 'onetwo\n');
    assert.equal(readdirSync(keptDir).length, 1);

    mkdirSync(join(created, 'lost+found'));
    assert.deepEqual(await new PathExaminer().examine([created, keptDir, path, `${created}/x`]), [
      'empty',
      'content',
      'portable',
      'missing',
    ]);
  },
);

longTest(
  '[DOC151] in a container that starts as root, a file has the owner that it was sent with',
  { skip },
  async () => {
    await using engine = await OwnEngine.start();
    const system = 'root:x:0:0:::\nbin:x:2:2:::\nnobody:x:65534:65534:::\n_apt:x:100:65534:::\n';
    for (const [repo, passwd] of Object.entries({
      plain: system,
      added: `${system}app:x:70:71:::\n`,
    })) {
      const base = await engine.docker.createContainer({ Image: IMAGE, Cmd: ['true'] });
      const data = Buffer.from(passwd);
      await base.putArchive(await tar([{ kind: 'file', path: 'etc/passwd', mode: 0o644, data }]), {
        path: '/',
      });
      await base.commit({ repo, tag: 'latest' });
    }
    const keptDir = join(engine.directory, 'kept');
    const options = {
      socketPath: engine.socketPath,
      pull: 'missing',
      labels: {},
      keptDir,
    } as const;
    const executor = dockerExecutor({ nodeId: 'kept2', hostname: 'a' }, options, LOG);
    await using _ = { [Symbol.asyncDispose]: () => executor.close() };
    for (const [id, owner, container, expected] of [
      ['linux', '5:6', { image: 'added' }, '600:5:6 644:5:6'],
      ['user', '5:6', { image: 'added', user: 'app' }, '600:70:71 644:70:71'],
      ['weak', '5:6', { image: 'added', capabilityDrop: ['ALL'] }, '600:0:0 644:0:0'],
      ['mac', 'any', { image: 'added' }, '600:70:71 644:70:71'],
      ['open', 'any', { image: 'plain' }, '600:0:0 666:0:0'],
    ] as const) {
      const value = {
        ...container,
        command: ['sh', '-c', `[ "$(stat -c %a:%u:%g /key /ini | xargs)" = '${expected}' ]`],
        labels: { 'com.skein.file./key': 'owned', 'com.skein.file./ini': `rw:./${id}` },
        secrets: Object.entries({ '/key': 0o600, '/ini': 0o644 }).map(([name, mode]) => ({
          secretId: 's',
          target: { case: 'file', value: { name, mode } } as const,
        })),
      };
      const spec = { runtime: { case: 'container', value } } as const;
      const task = Task.create({ id, nodeId: 'kept2', serviceAnnotations: { name: 'app' }, spec });
      const annotations = { labels: { 'com.skein.sent-file.owner': owner } };
      const controller = executor.controller(task, {
        secret: () => Secret.create({ id: 's', spec: { annotations, data: Buffer.from('a') } }),
        config: () => assert.fail('it has no config'),
      });
      await controller.prepare(new Cancellation());
      await controller.start(new Cancellation());
      await assert.doesNotReject(controller.wait(new Cancellation()), id);
      await controller.remove();
    }
  },
);
