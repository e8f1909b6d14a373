/** The telemetry thread: keeps what a node records about its tasks. */
import { nameThread } from '../../shared/host/thread-name.ts';
import type { LogMessage } from '../../shared/lanes/common.ts';
import type {
  FromTelemetry,
  TelemetryThreadData,
  ToTelemetry,
} from '../../shared/lanes/telemetry.ts';
import { serveAsync, type ThreadStart } from '../../shared/lanes/serve.ts';
import { TelemetryHost } from './telemetry-host.ts';

export async function run(start: ThreadStart<TelemetryThreadData>): Promise<void> {
  nameThread('telemetry');
  const { engineSocket: socketPath } = start.data;
  const docker =
    socketPath === undefined
      ? undefined
      : (await import('../../shared/host/docker/client.ts')).engineClient({ socketPath });
  await serveAsync<ToTelemetry, FromTelemetry | LogMessage>(start, (lane) => {
    const host = new TelemetryHost(start.data, (message) => lane.send(message), docker);
    return {
      handle: (messages) => messages.forEach((message) => host.handle(message)),
      stop: () => host.close(),
    };
  });
}
