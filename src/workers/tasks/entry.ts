/** A controller thread: connects the lane to the task controllers and their executor. */
import assert from 'node:assert/strict';
import { nameThread } from '../../shared/host/thread-name.ts';
import { Caller, threadStopped } from '../../shared/lanes/calls.ts';
import { type LogMessage, logMessage } from '../../shared/lanes/common.ts';
import { serveAsync, type ThreadStart } from '../../shared/lanes/serve.ts';
import type { FromTasks, NodeCalls, TaskThreadData, ToTasks } from '../../shared/lanes/tasks.ts';
import type { VolumeKeeper } from './executors/docker/volumes/volume-keeper.ts';
import type { ExecutorLog } from '../../shared/host/tasks/output.ts';
import { openExecutor } from './open-executor.ts';
import { TaskHost } from './task-host.ts';
import { Ticker } from './ticker.ts';

const nowMs = (): number => Date.now();

async function dockerParts(data: TaskThreadData, index: number) {
  if (data.executor.kind !== 'docker') return undefined;
  const { openDocker } = await import('./open-docker.ts');
  return openDocker(data, index);
}

export async function run(start: ThreadStart<TaskThreadData>): Promise<void> {
  nameThread('tasks');
  const { data, index } = start;
  const docker = await dockerParts(data, index);
  const ticker = new Ticker(nowMs);
  const clock = { agenda: ticker.agenda, nowMs };
  await serveAsync<ToTasks, FromTasks | LogMessage>(start, (lane) => {
    const log: ExecutorLog = {
      info: (fields, text) => void lane.send(logMessage('info', text, fields)),
      warn: (fields, text) => void lane.send(logMessage('warn', text, fields)),
    };
    // A call after the lane has ended stays pending. The thread is about to exit, and its tasks must not fail.
    const node = new Caller<NodeCalls>({ send: (message) => (lane.send(message), true) }, () =>
      threadStopped('main'),
    );
    const fences = docker?.fences;
    const executor = openExecutor(data, {
      dockerExecutor: docker?.dockerExecutor,
      fences,
      clock,
      log,
      names: {
        announce: (task) => void lane.send({ t: 'names', tasks: [task] }),
        serve: (bridge) => node.call('bridge', bridge),
      },
      endingAmong: (taskIds, nextId) => node.call('endingAmong', { taskIds, nextId }),
      askForSocket: (mode) => node.call('socket', mode),
      askForImageEndpoint: () => node.call('imageEndpoint', undefined),
      onRunning: (id, container) => {
        lane.send({ t: 'running', id, container });
        host.launched(id);
      },
      onMounts: (id, facts) => void lane.send({ t: 'mounts', id, facts }),
    });
    let volumes: VolumeKeeper | undefined;
    const host: TaskHost = new TaskHost({
      nodeId: data.nodeId,
      executor,
      fences,
      clock,
      log,
      lane,
      index,
      threads: data.threads,
      isRemoved: data.executor.isRemoved,
      beforeRemoval:
        data.asksBeforeRemoval === true ? (id) => node.call('beforeRemoval', id) : undefined,
      askToResume: (id) => node.call('resume', id),
      volumes: (request) => {
        assert(docker !== undefined, 'volume requests require the docker executor');
        volumes ??= docker.openVolumeKeeper(() => lane.send({ t: 'volumesChanged' }));
        return volumes.answer(request);
      },
    });
    const opened = host.open();
    return {
      handle: async (messages) => {
        await opened;
        host.handle(messages);
        for (const message of messages) if (message.t === 'reply') node.receive(message);
      },
      stop: async () => {
        ticker.stop();
        volumes?.close();
        await host.close();
      },
    };
  });
}
