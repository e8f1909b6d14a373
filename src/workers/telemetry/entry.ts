/** The records thread: keeps what a node records about its tasks. */
import type { LogMessage } from '../../shared/lanes/common.ts';
import type { FromRecords, RecordsThreadData, ToRecords } from '../../shared/lanes/telemetry.ts';
import { serveAsync, type ThreadStart } from '../../shared/lanes/serve.ts';
import { RecordsHost } from './telemetry-host.ts';

export async function run(start: ThreadStart<RecordsThreadData>): Promise<void> {
  await serveAsync<ToRecords, FromRecords | LogMessage>(start, (lane) => {
    const host = new RecordsHost(start.data, (message) => lane.send(message));
    return {
      handle: (messages) => messages.forEach((message) => host.handle(message)),
      stop: () => host.close(),
    };
  });
}
