/** Passes the lane's messages to the parts of the telemetry thread. */
import assert from 'node:assert/strict';
import { abortedWith, type Handlers, Responder } from '../../shared/lanes/calls.ts';
import { type LogMessage, logMessage } from '../../shared/lanes/common.ts';
import type {
  FromTelemetry,
  TelemetryCalls,
  TelemetryThreadData,
  SearchPage,
  ToTelemetry,
} from '../../shared/lanes/telemetry.ts';
import {
  ListEndedTasksRequest,
  ListEndedTasksResponse,
  SearchLogsRequest,
  SearchLogsResponse,
} from '../../shared/wire/gen/log_store.ts';
import {
  GetNodeHistoryRequest,
  GetNodeHistoryResponse,
  GetNodeUsageResponse,
} from '../../shared/wire/gen/usage.ts';
import type { EngineClient } from '../../shared/host/docker/client.ts';
import { LogStore } from './logs/log-store.ts';
import type { Page } from './logs/search.ts';
import { containerSource, processSource } from './logs/sources.ts';
import { Kernel } from './usage/kernel.ts';
import { containerMeter, gaugeMeter, processMeter } from './usage/meters.ts';
import { Sampler } from './usage/sampler.ts';

const encodePage = ({ response, isLast }: Page): SearchPage => ({
  message: SearchLogsResponse.encode(response),
  isLast,
});

export class TelemetryHost {
  readonly #calls: Responder<TelemetryCalls>;
  readonly #logs: LogStore | undefined;
  readonly #usage: Sampler;

  constructor(
    data: TelemetryThreadData,
    send: (message: FromTelemetry | LogMessage) => boolean,
    docker: EngineClient | undefined,
  ) {
    const { logStore, usageFile } = data;
    this.#calls = new Responder({ send }, this.#handlers(), { failureOf: abortedWith });
    const warn = (fields: object, text: string): void =>
      void send(logMessage('warn', text, fields));
    const kernel = new Kernel();
    this.#usage = new Sampler({
      file: usageFile,
      host: gaugeMeter(kernel.host),
      meterOf: (place, stop) => {
        if (place.kind === 'process') return processMeter(kernel, place.directory);
        assert(docker !== undefined, 'a container needs an engine socket');
        return containerMeter(kernel, docker, place, stop);
      },
      nowMs: () => Date.now(),
      onOomKills: (taskId, count) => void send({ t: 'oomKills', taskId, count }),
      warn,
    });
    this.#logs =
      logStore &&
      new LogStore({
        ...logStore,
        nowMs: () => Date.now(),
        sourceOf: (place) => {
          if (place.kind === 'process') return processSource(place.directory);
          assert(docker !== undefined, 'a container needs an engine socket');
          return containerSource(docker, place.container, place.running);
        },
        onLoss: (serviceName, cause) => send({ t: 'lost', serviceName, cause }),
        onDrained: (taskId) => send({ t: 'drained', taskId }),
        warn,
      });
  }

  handle(message: ToTelemetry): void {
    switch (message.t) {
      case 'task':
        this.#logs?.put(message.task);
        this.#usage.put(message.task);
        break;
      case 'removed':
        this.#logs?.remove(message.taskId);
        this.#usage.remove(message.taskId);
        break;
      case 'hurry':
        this.#logs?.hurry(message.taskId);
        break;
      case 'requests':
        this.#logs?.requests.add(message);
        break;
      case 'counted':
        this.#usage.requests.add(message.added);
        break;
      case 'keep':
        this.#logs?.setKeep(message.keepMs);
        break;
      case 'call':
        this.#calls.receive(message);
        break;
      case 'closeSearch':
        this.#logs?.searches.close(message.search);
        break;
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#logs?.close(), this.#usage.close()]);
  }

  #handlers(): Handlers<TelemetryCalls> {
    const logs = (): LogStore => this.#logs ?? assert.fail('the log store is turned off');
    return {
      search: async ({ search, message }) => {
        logs().search(search, SearchLogsRequest.decode(message));
        return encodePage(await logs().searches.next(search));
      },
      more: async (search) => encodePage(await logs().searches.next(search)),
      endedTasks: async (request) => {
        const tasks = await logs().endedTasks(ListEndedTasksRequest.decode(request).selector);
        return ListEndedTasksResponse.encode({ tasks, notes: [] });
      },
      usage: async () => GetNodeUsageResponse.encode(await this.#usage.latest()),
      usageHistory: (request) =>
        GetNodeHistoryResponse.encode(this.#usage.history(GetNodeHistoryRequest.decode(request))),
    };
  }
}
