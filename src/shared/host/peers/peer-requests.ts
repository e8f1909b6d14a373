/** HTTP requests from entry nodes, on the mesh port. The code that forwards them is loaded with the first route. */
import type { IncomingHttpHeaders } from 'node:http';
import type { ServerHttp2Stream } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BusyMessage, Target } from '../../lanes/edge.ts';
import { PortConfigProtocol } from '../../wire/gen/types.ts';
import type { Gateway } from './http/gateway.ts';
import type { servePeerRequest } from './http/peer-request.ts';
import { callerIn, type PortLimits } from './port-limits.ts';

const POLL_MS = 25;

type Loaded = { readonly gateway: Gateway; readonly serve: typeof servePeerRequest };

export class PeerRequests {
  /** The newest targets, while the code is loading. */
  #targets: readonly Target[] = [];
  #loading: Promise<void> | undefined;
  #loaded: Loaded | undefined;
  #streams = 0;

  setTargets(targets: readonly Target[]): void {
    if (this.#loaded !== undefined) return this.#loaded.gateway.setTargets(targets);
    this.#targets = targets;
    this.#loading ??= this.#load();
  }

  /** Resolves when requests for the targets can be served. */
  async loaded(): Promise<void> {
    await this.#loading;
  }

  setBusy(message: BusyMessage): void {
    this.#loaded?.gateway.setBusy(message);
  }

  /** Resolves once the task has no request in progress. */
  async finishTask(taskId: string): Promise<void> {
    await this.#loading;
    await this.#loaded?.gateway.finish(taskId);
  }

  /** False while this node knows no route. */
  serve(stream: ServerHttp2Stream, headers: IncomingHttpHeaders, limits: PortLimits): boolean {
    if (this.#loaded === undefined) return false;
    this.#streams += 1;
    stream.once('close', () => (this.#streams -= 1));
    // With an unread body, a stream that was reset does not close by itself.
    if (!stream.endAfterHeaders) stream.on('aborted', () => setImmediate(() => stream.destroy()));
    this.#loaded.serve(this.#loaded.gateway, stream, headers, (serviceId, target) =>
      limits.connection(
        { serviceId, target, protocol: PortConfigProtocol.TCP, caller: callerIn(headers) },
        stream,
      ),
    );
    return true;
  }

  /** Waits until no request is in progress, at most `withinMs`. */
  async finish(withinMs: number): Promise<void> {
    const untilMs = performance.now() + withinMs;
    while (this.#streams > 0 && performance.now() < untilMs) await sleep(POLL_MS);
  }

  async #load(): Promise<void> {
    const [gateways, requests] = await Promise.all([
      import('./http/gateway.ts'),
      import('./http/peer-request.ts'),
    ]);
    const gateway = new gateways.Gateway();
    this.#loaded = { gateway, serve: requests.servePeerRequest };
    gateway.setTargets(this.#targets);
  }
}
