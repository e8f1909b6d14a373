/** Health checks, commands and file copies in containers that captures pause, on a real engine. */
import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { after, before, describe, test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../../../test/support/until.ts';
import { longTest, RUNS_LONG } from '../../../../../test/support/long.ts';
import { closeGate } from '../../../../shared/host/docker/pause-gate.ts';
import { Cancellation } from '../../../../shared/host/tasks/cancellation.ts';
import { CancelledError } from '../../../../shared/host/tasks/errors.ts';
import { taskName } from '../../../../shared/model/names.ts';
import { durationOf } from '../../../../shared/model/time.ts';
import { AccessStart } from '../../../../shared/wire/gen/access.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import type { HealthConfig } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import type { Controller } from '../executor.ts';
import { dockerExecutor } from './executor.ts';
import { IMAGE, OwnEngine, whyNoEngine } from './testing/own-engine.ts';

const WAIT_MS = 60_000;
const HOUR = durationOf(3_600_000);
const UNHEALTHY = /dockerexec: unhealthy container/;
/** Counts its runs, and passes while /tmp/up exists. */
const CHECK = ['CMD-SHELL', 'echo >>/tmp/checks; test -e /tmp/up'];

const go = (): Cancellation => new Cancellation();

describe('paused containers', { skip: await whyNoEngine(), concurrency: true }, () => {
  let engine: OwnEngine;
  let count = 0;
  before(async () => void (engine = await OwnEngine.start()));
  after(() => engine.stop());

  /** A task whose container runs. `adopt` gives the controller of a restarted worker. */
  async function launch(t: TestContext, healthcheck?: Init<HealthConfig>) {
    const nodeId = `node${(count += 1)}`;
    const value = {
      image: IMAGE,
      command: ['sleep', '9999'],
      stopSignal: 'SIGKILL',
      ...(healthcheck && { healthcheck }),
    };
    const spec = { runtime: { case: 'container', value } } as const;
    const task = Task.create({
      id: `task${count}`,
      nodeId,
      slot: 1,
      spec,
      serviceAnnotations: { name: 'db' },
    });
    const adopt = (): Controller => {
      const executor = dockerExecutor(
        { nodeId, hostname: '' },
        { socketPath: engine.socketPath, pull: 'missing', labels: {} },
        { info: () => undefined, warn: () => undefined },
      );
      const adopted = executor.controller(task, { secret: assert.fail, config: assert.fail });
      t.after(async () => {
        await adopted.remove();
        await executor.close();
      });
      return adopted;
    };
    const controller = adopt();
    await controller.prepare(go());
    const started = controller.start(go());
    // The test awaits it later.
    started.catch(() => undefined);
    const container = engine.docker.getContainer(taskName(task));
    const { Id: id } = await until('the container runs', WAIT_MS, async () => {
      const found = await container.inspect();
      return found.State.Running && found;
    });
    const access = (kind: 'Exec' | 'CopyFrom', start: Init<AccessStart>) =>
      Array.fromAsync(
        controller.access({
          kind,
          start: AccessStart.create(start),
          input: Readable.from([]),
          signal: t.signal,
        }),
      );
    const shell = async (script: string): Promise<string> => {
      const frames = await access('Exec', { command: ['sh', '-c', script] });
      const output = Buffer.concat(frames.flatMap(({ data }) => data ?? [])).toString();
      assert.equal(frames.at(-1)?.exitCode, 0, output);
      return output;
    };
    const capture = async (work: () => Promise<unknown> = async () => undefined) => {
      using _ = await closeGate([id], t.signal);
      await container.pause();
      await work();
      await container.unpause();
    };
    /** Pauses the container again and again, until `work` has ended. */
    const capturing = async (work: Promise<unknown>): Promise<void> => {
      const end = work.then(
        () => true,
        () => true,
      );
      // The container may be stopped at any moment.
      do
        await capture().catch((error: Error) =>
          assert.match(error.message, /not running|not paused|stopped container|not found/),
        );
      while (!(await Promise.race([end, sleep(300, false)])));
      await work;
    };
    const checksReach = (wanted: number) =>
      until(
        `${wanted} checks have run`,
        WAIT_MS,
        async () => Number(await shell('cat /tmp/checks 2>/dev/null | wc -l')) >= wanted,
      );
    return {
      controller,
      adopt,
      started,
      container,
      access,
      shell,
      capture,
      capturing,
      checksReach,
    };
  }

  test('[DOC105] a pause does not end the start period, also across a restart of the worker', async (t) => {
    const often = durationOf(400);
    const { controller, adopt, started, container, shell, capture } = await launch(t, {
      test: CHECK,
      interval: often,
      startPeriod: HOUR,
      retries: 1,
    });
    await capture();
    await until('Docker counts failures', WAIT_MS, async () => {
      return ((await container.inspect()).State.Health?.FailingStreak ?? 0) > 2;
    });
    controller.close();
    const adopted = adopt().start(go());
    await capture();
    await shell('touch /tmp/up');
    await Promise.all([started, adopted]);
  });

  test('[DOC105] checks run although pauses come more often than their interval', async (t) => {
    const { controller, started, shell, capturing } = await launch(t, {
      test: CHECK,
      interval: durationOf(2000),
      startPeriod: HOUR,
      retries: 2,
    });
    await capturing(shell('touch /tmp/up').then(() => started));
    const broken = shell('rm /tmp/up').then(() => controller.wait(go()));
    await assert.rejects(capturing(broken), UNHEALTHY);
  });

  test('[DOC105] a check that hangs times out, although every run of it is paused', async (t) => {
    const { started, capturing } = await launch(t, {
      test: ['CMD', 'sleep', '9999'],
      interval: durationOf(1000),
      timeout: durationOf(1000),
      retries: 1,
    });
    await assert.rejects(capturing(started), UNHEALTHY);
  });

  longTest(
    '[DOC105] a pause longer than the interval and the timeout fails no check',
    async (t) => {
      const { controller, started, shell, capture, checksReach } = await launch(t, {
        test: ['CMD-SHELL', 'echo >>/tmp/checks; sleep 0.3'],
        interval: durationOf(100),
        timeout: durationOf(4000),
        retries: 1,
      });
      await started;
      const cancellation = go();
      const waited = assert.rejects(controller.wait(cancellation), CancelledError);
      await capture();
      await shell(': >/tmp/checks');
      await checksReach(1);
      await capture(() => sleep(4500));
      await shell(': >/tmp/checks');
      await checksReach(3);
      cancellation.cancel();
      await waited;
    },
  );

  test("[ACC12] commands and file copies wait for a capture's pause, but not for a user's", async (t) => {
    const { started, container, access, shell, capture, capturing } = await launch(t);
    await started;
    const order: string[] = [];
    const calls: Promise<unknown>[] = [];
    await capture(async () => {
      calls.push(shell('true'), access('CopyFrom', { path: '/etc/passwd' }));
      order.push(await Promise.race([...calls, sleep(500, 'waits')]).then(String));
    });
    await Promise.all(calls);
    assert.deepEqual(order, ['waits']);
    const many = async (): Promise<void> => {
      for (let run = 0; run < (RUNS_LONG ? 10 : 4); run += 1)
        assert.equal(await shell('echo ok'), 'ok\n');
    };
    await capturing(many());
    await container.pause();
    await assert.rejects(shell('true'), /is paused/);
    await container.unpause();
  });
});
