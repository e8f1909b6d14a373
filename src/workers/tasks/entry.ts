/** A controller thread: the lane on one side, the tasks engine on the other. */
import type { RunningContainer } from '../../shared/lanes/records.ts';
import { serveAsync, type ThreadStart } from '../../shared/lanes/serve.ts';
import type { FromTasks, TaskThreadData, ToTasks } from '../../shared/lanes/tasks.ts';
import type { MountFacts } from '../../shared/model/node-data.ts';
import { EndingTasks } from './ending-tasks.ts';
import { TaskHost } from './task-host.ts';
import type { VolumeKeeper } from './executors/docker/volume-keeper.ts';
import type { ExecutorLog } from './executors/executor.ts';
import { ImageEndpointRequests } from './image-endpoint.ts';
import { ManagerSockets } from './manager-sockets.ts';
import { MeshNames } from './names.ts';
import { openExecutor, openVolumeKeeper } from './open-executor.ts';
import { RemovalPermits } from './removal-permits.ts';
import { Ticker } from './ticker.ts';

const nowMs = (): number => Date.now();

export async function run(start: ThreadStart<TaskThreadData>): Promise<void> {
  const { data, index } = start;
  const ticker = new Ticker(nowMs);
  const clock = { agenda: ticker.agenda, nowMs };
  await serveAsync<ToTasks, FromTasks>(start, (lane) => {
    const emit =
      (level: 'info' | 'warn'): ExecutorLog['info'] =>
      (fields, text) =>
        void lane.send({ t: 'said', level, text, fields: new Map(Object.entries(fields)) });
    const log = { info: emit('info'), warn: emit('warn') };
    const names = new MeshNames((message) => void lane.send(message));
    const ending = new EndingTasks((message) => void lane.send(message));
    const sockets = new ManagerSockets((message) => void lane.send(message));
    const images = new ImageEndpointRequests((message) => void lane.send(message));
    const asks = {
      endingAmong: ending.among,
      askForSocket: sockets.ask,
      askForImageEndpoint: images.ask,
      onRunning: (id: string, container: RunningContainer) =>
        void lane.send({ t: 'running', id, container }),
      onMounts: (id: string, facts: MountFacts) => void lane.send({ t: 'mounts', id, facts }),
    };
    const executor = openExecutor(data, { clock, log, names, ...asks });
    const { nodeId, threads } = data;
    const permits = new RemovalPermits((message) => void lane.send(message));
    const beforeRemoval = data.asksBeforeRemoval === true ? permits.ask : undefined;
    const engine = new TaskHost({
      nodeId,
      executor,
      clock,
      log,
      lane,
      index,
      threads,
      beforeRemoval,
    });
    const opened = engine.open();
    let volumes: VolumeKeeper | undefined;
    return {
      handle: async (messages) => {
        await opened;
        engine.handle(messages);
        for (const message of messages) {
          if (message.t === 'bridged') names.answered(message.request, message.isServed);
          if (message.t === 'ending') ending.answered(message.request, message.ids);
          if (message.t === 'socket') sockets.answered(message.request, message.offer);
          if (message.t === 'imageEndpoint') images.answered(message);
          if (message.t === 'mayRemove') permits.granted(message.id);
          if (message.t !== 'volumes') continue;
          volumes ??= openVolumeKeeper(data, (answer) => void lane.send(answer));
          void volumes.answer(message);
        }
      },
      stop: async () => {
        ticker.stop();
        volumes?.close();
        await engine.close();
      },
    };
  });
}
