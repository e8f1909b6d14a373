/** Containers that leave a write-ahead log beside a kept file, on a real engine. */
import assert from 'node:assert/strict';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { test } from 'node:test';
import { until } from '../../../../../../test/support/until.ts';
import { tar } from '../../../../../shared/host/docker/tar.ts';
import { whileLocked } from '../../../../../shared/host/file-lock.ts';
import { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import type { MountFacts } from '../../../../../shared/model/data/node-data.ts';
import { wasInterrupted } from '../../../../../shared/model/tasks/task-cause.ts';
import { Secret, Task } from '../../../../../shared/wire/gen/objects.ts';
import { MountType } from '../../../../../shared/wire/gen/types.ts';
import { dockerExecutor } from '../executor.ts';
import { IMAGE, OwnEngine, whyNoEngine } from '../testing/own-engine.ts';

const skip = (await whyNoEngine()) ?? false;
const CRASH = 'cat /in/log >/app.db-wal';

function open(engine: OwnEngine) {
  const at = (name: string): string => join(engine.directory, name);
  const database = new DatabaseSync(at('db'));
  database.exec('PRAGMA journal_mode=WAL; CREATE TABLE t (a); INSERT INTO t VALUES (1)');
  const sent = readFileSync(at('db'));
  copyFileSync(at('db-wal'), at('log'));
  database.exec('PRAGMA wal_checkpoint(TRUNCATE)');
  copyFileSync(at('db-shm'), at('index'));
  database.close();
  const warnings: string[] = [];
  const reports = new Map<string, MountFacts>();
  const onMounts = (id: string, facts: MountFacts) => void reports.set(id, facts);
  const executor = dockerExecutor(
    { nodeId: 'sqlite', hostname: 'a' },
    { socketPath: engine.socketPath, pull: 'missing', labels: {}, keptDir: at('kept'), onMounts },
    { info: () => undefined, warn: (fields) => void warnings.push(JSON.stringify(fields)) },
  );
  /** Tasks whose IDs differ only in the last character share a file. */
  async function start(id: string, script: string, fields = {}) {
    mkdirSync(at(id));
    for (const name of ['log', 'index']) copyFileSync(at(name), at(`${id}/${name}`));
    const value = {
      image: IMAGE,
      command: ['sh', '-ec', script],
      labels: { 'com.skein.file./app.db': `rw:./${id.slice(0, -1)}` },
      mounts: [{ type: MountType.BIND, source: at(id), target: '/in' }],
      secrets: [
        {
          secretId: 's',
          target: { case: 'file', value: { name: '/app.db', mode: 0o640 } } as const,
        },
      ],
    };
    const spec = { runtime: { case: 'container', value } } as const;
    const task = Task.create({
      id,
      nodeId: 'sqlite',
      serviceAnnotations: { name: 'app' },
      spec,
      ...fields,
    });
    const controller = executor.controller(task, {
      secret: () => Secret.create({ id: 's', spec: { data: sent } }),
      config: () => assert.fail('it has no config'),
    });
    await controller.prepare(new Cancellation());
    await controller.start(new Cancellation());
    const container = engine.docker.getContainer(
      (await controller.containerStatus())?.containerId ?? '',
    );
    const { Mounts } = await container.inspect();
    const path = Mounts.find(({ Destination }) => Destination === '/app.db')?.Source ?? '';
    if (!script.includes('sleep')) await container.wait();
    return { controller, container, path, end: () => controller.wait(new Cancellation()) };
  }
  async function running(id: string, script: string) {
    const task = await start(id, `${script}; touch /in/done; exec sleep 600`);
    await until('the script has run', 30_000, () => existsSync(at(`${id}/done`)));
    return task;
  }
  const whole = readFileSync(at('db'));
  return {
    at,
    start,
    running,
    sent,
    whole,
    warnings,
    reportOf: (id: string) => reports.get(id)?.changedFiles?.[0],
    executor,
    [Symbol.asyncDispose]: () => executor.close(),
  };
}

test("[DOC154] [DOC171] a kept database gets its ended writer's log", { skip }, async (t) => {
  await using engine = await OwnEngine.start();
  await using node = open(engine);
  const { at, start, sent, whole, warnings, executor } = node;

  await t.test('the log is applied in place, and only once', async () => {
    const { path, end, controller } = await start('once1', `${CRASH}; exit 1`);
    const { ino, mode } = statSync(path);
    await assert.rejects(end(), /non-zero/);
    assert.ok(whole.equals(readFileSync(path)));
    assert.partialDeepStrictEqual(statSync(path), { ino, mode });
    await (await start('once2', 'printf x >>/app.db')).end();
    await controller.remove();
    assert.equal(statSync(path).size, whole.length + 1);
  });
  await t.test(
    'the log is applied before the next start, also if a reboot has removed a mount',
    async () => {
      const { container } = await start('boot1', `${CRASH}; touch /in/done; exec sleep 600`);
      await until('the log is written', 30_000, () => existsSync(at('boot1/done')));
      const { Pid } = (await container.inspect()).State;
      await engine.kill();
      process.kill(Pid, 'SIGKILL');
      await engine.launch();
      rmSync(at('boot1'), { recursive: true });
      await start('boot2', 'cp /app.db /in');
      assert.ok(whole.equals(readFileSync(at('boot2/app.db'))));
    },
  );
  await t.test(
    'if the log cannot be applied, the next start fails and the container stays',
    async () => {
      const { path, controller } = await start('fail1', CRASH);
      mkdirSync(`${path}.log.new`);
      await assert.rejects(start('fail2', 'true'), /cannot recover the last writes/);
      await assert.rejects(controller.remove(), /cannot recover the last writes/);
      rmSync(`${path}.log.new`, { recursive: true });
      await executor.discard?.('fail1');
      assert.ok(whole.equals(readFileSync(path)));
    },
  );
  await t.test(
    'no log is applied beside a running writer, after a change, or from the image',
    async () => {
      const other = await node.running('two1', CRASH);
      await (await start('two2', CRASH)).end();
      const changed = await start('late1', CRASH);
      utimesSync(changed.path, 0, new Date(Date.now() + 5000));
      await changed.end();
      const old = await start('old1', 'true');
      const data = readFileSync(at('log'));
      await old.container.putArchive(
        await tar([{ kind: 'file', path: 'app.db-wal', mode: 0o644, data }]),
        { path: '/' },
      );
      await old.end();
      for (const { path } of [other, changed, old]) assert.ok(sent.equals(readFileSync(path)));
      assert.equal(warnings.filter((text) => text.includes('another writer')).length, 2);
      await other.controller.terminate();
    },
  );
  await t.test(
    'the log is applied beside a container that has at most read the database',
    async () => {
      for (const [name, script] of [
        ['unused', 'true'],
        ['read', ': >/app.db-wal'],
        ['open', ': >/app.db-wal'],
      ] as const) {
        const { path, controller } = await node.running(`${name}1`, script);
        // A checkpoint changes the file's time.
        const { end } = await start(`${name}2`, `touch /app.db; ${CRASH}`);
        await (name === 'open' ? whileLocked(path, 'r', end) : end());
        assert.ok(whole.equals(readFileSync(path)), name);
        await controller.terminate();
      }
    },
  );
  await t.test('no log is applied after another writer has emptied its own log', async () => {
    const script = 'touch /app.db /app.db-wal; cat /in/index >/app.db-shm';
    const other = await node.running('runs1', script);
    await (await start('runs2', CRASH)).end();
    const { path, controller } = await node.running('ended1', CRASH);
    await (await start('ended2', script)).end();
    await controller.terminate();
    await controller.remove();
    for (const each of [other.path, path]) {
      assert.ok(sent.equals(readFileSync(each)));
      assert.ok(existsSync(`${each}.lost`));
    }
    await other.controller.terminate();
  });
  await t.test(
    'no log is applied after the checkpoint of a writer that has ended since',
    async () => {
      const { path, controller } = await node.running('gone1', CRASH);
      await (await start('gone2', `touch /app.db; ${CRASH}`)).end();
      await controller.terminate();
      await controller.remove();
      assert.ok(sent.equals(readFileSync(path)));
    },
  );
});

test(
  '[DOC157] an open reader is killed when a container that wrote has ended',
  { skip },
  async () => {
    await using engine = await OwnEngine.start();
    await using node = open(engine);
    const read = ': >/app.db-wal';
    for (const [name, own, other, isKilled] of [
      ['log', read, CRASH, true],
      ['truncated', read, `${read}; cat /in/index >/app.db-shm`, true],
      ['readers', read, read, false],
      ['idle', 'true', CRASH, false],
    ] as const) {
      const { path, container, controller, end } = await node.running(`${name}1`, own);
      await whileLocked(path, 'r', (await node.start(`${name}2`, other)).end);
      assert.equal((await container.inspect()).State.Running, !isKilled, name);
      assert.ok(!existsSync(`${path}.lost`), name);
      if (isKilled)
        await assert.rejects(end(), ({ message }: Error) => wasInterrupted({ err: message }));
      else await controller.terminate();
    }
  },
);

test(
  '[DOC155] [DOC156] a node reports WAL mode and lost logs, and keeps a job off an open database',
  { skip },
  async () => {
    await using engine = await OwnEngine.start();
    await using node = open(engine);
    const { at, start, reportOf } = node;
    const server = await start('rm1', `${CRASH}; touch /in/done; exec sleep 600`);
    await until('the log is written', 30_000, () => existsSync(at('rm1/done')));
    const ended = assert.rejects(server.end());
    await until('WAL mode is reported', 30_000, () => reportOf('rm1')?.usesWal);
    const job = { jobIteration: {} };
    const migration = { annotations: { labels: { 'com.skein.migration': 'true' } } };
    await assert.rejects(start('rm2', 'true', job), /cannot start the job/);
    await assert.rejects(start('rm4', 'true', migration), /cannot start the job/);
    assert.equal(reportOf('rm1')?.logLostAt, undefined);
    await server.container.remove({ force: true });
    await ended;
    await (await start('rm3', 'true', job)).end();
    // The node may read the log between the kill and the removal.
    assert.equal(
      reportOf('rm3')?.logLostAt === undefined,
      node.whole.equals(readFileSync(server.path)),
    );

    await (await start('prune1', CRASH)).container.remove();
    await (await start('prune2', 'true')).end();
    assert.ok(reportOf('prune2')?.logLostAt);

    const idle = await start(
      'idle1',
      `until [ -e /in/go ]; do sleep 1; done; ${CRASH}; touch /in/done; sleep 600`,
    );
    const second = await start('idle2', CRASH, job);
    writeFileSync(at('idle1/go'), '');
    await until('the log is written', 30_000, () => existsSync(at('idle1/done')));
    await second.end();
    await until('the running task reports the loss', 30_000, () => reportOf('idle1')?.logLostAt);
    await idle.controller.terminate();
  },
);
