/** The `NodeLogs` service, which a node with a log store serves on its links. */
import { isValidKeep, searchProblem } from '../../../shared/model/monitoring/log-store.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { Encoded } from '../../../shared/rpc/service.ts';
import {
  ListEndedTasksRequest,
  SearchLogsRequest,
  SearchLogsResponse,
} from '../../../shared/wire/gen/log_store.ts';
import { implement, type Implementation, type Sink } from '../../cluster/rpc/service.ts';
import type { Telemetry } from './thread.ts';

const OFF = 'logs no new requests: the request log is turned off, or the leader is a Docker Engine';

/** Empty without a log store: managers then know from the link's greeting that there is none. */
export function nodeLogServices(
  telemetry: Telemetry,
  isRequestLogOff = (): boolean => false,
): readonly Implementation[] {
  if (!telemetry.hasLogStore) return [];
  let lastSearch = 0;
  async function serve(request: SearchLogsRequest, sink: Sink<SearchLogsResponse>): Promise<void> {
    const problem = searchProblem(request);
    if (problem !== undefined) throw new RpcError(Code.INVALID_ARGUMENT, problem);
    if (!telemetry.isStarted && !request.follow) {
      return await sink.write(SearchLogsResponse.create({ endOfPast: true }));
    }
    const search = (lastSearch += 1);
    const close = (): void => void telemetry.send({ t: 'closeSearch', search });
    sink.signal.addEventListener('abort', close, { once: true });
    try {
      const message = SearchLogsRequest.encode(request);
      let answer = await telemetry.calls.call('search', { search, message });
      for (; !answer.isLast; answer = await telemetry.calls.call('more', search)) {
        await sink.write(new Encoded(answer.message));
      }
      await sink.write(new Encoded(answer.message));
    } finally {
      close();
    }
  }
  const service = implement('NodeLogs', {
    SearchNodeLogs: (request, _caller, sink) => serve(request, sink),
    async SearchNodeRequests(request, _caller, sink) {
      if (isRequestLogOff())
        await sink.write(SearchLogsResponse.create({ notes: [{ text: OFF }] }));
      await serve(request, sink);
    },
    async ListNodeEndedTasks(request) {
      if (!telemetry.isStarted) return { tasks: [], notes: [] };
      const message = ListEndedTasksRequest.encode(request);
      return new Encoded(await telemetry.calls.call('endedTasks', message));
    },
    async SetLogRetention({ keepMs }) {
      if (!isValidKeep(keepMs)) throw new RpcError(Code.INVALID_ARGUMENT, 'invalid retention time');
      await telemetry.setKeep(keepMs);
      return {};
    },
  });
  return [service];
}
