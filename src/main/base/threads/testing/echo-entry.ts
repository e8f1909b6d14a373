/** A thread for the tests of lanes and engines: answers each message, or dies as it is told. */
import { readFileSync } from 'node:fs';
import { tryEnter } from '../../../../shared/host/docker/pause-gate.ts';
import { type LogMessage, logMessage } from '../../../../shared/lanes/common.ts';
import { serveAsync, serveComputing, type ThreadStart } from '../../../../shared/lanes/serve.ts';
import type { Sender } from '../../../../shared/lanes/lane.ts';

export type ToEcho =
  | { readonly kind: 'echo'; readonly value: unknown }
  /** Answers with `count` values of `lengthBytes` bytes. */
  | { readonly kind: 'burst'; readonly count: number; readonly lengthBytes: number }
  /** Computes for so long before the next message. */
  | { readonly kind: 'pause'; readonly ms: number }
  /** Blocking threads only: answers `tick` unasked after so long. */
  | { readonly kind: 'tick'; readonly afterMs: number }
  /** Blocks in a system call until the named pipe is closed. */
  | { readonly kind: 'read'; readonly path: string }
  /** Answers whether a command may enter the container. */
  | { readonly kind: 'enter'; readonly containerId: string }
  | { readonly kind: 'log' | 'crash' | 'exhaust' | 'hang' };

export type FromEcho = { readonly value: unknown; readonly generation: number };

export type EchoData = { readonly mode: 'blocking' | 'async' };

function wait(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

function hang(): never {
  for (;;) wait(60_000);
}

function exhaust(): never {
  const hoard: number[][] = [];
  for (;;) hoard.push(Array.from({ length: 100_000 }, (_, i) => i + hoard.length));
}

function obey(
  message: ToEcho,
  lane: Pick<Sender<FromEcho | LogMessage>, 'send'>,
  generation: number,
): void {
  switch (message.kind) {
    case 'echo':
      lane.send({ value: message.value, generation });
      return;
    case 'burst':
      for (let i = 0; i < message.count; i++) {
        lane.send({ value: { i, bytes: new Uint8Array(message.lengthBytes) }, generation });
      }
      return;
    case 'log':
      lane.send(logMessage('warn', 'logged', { generation }));
      return;
    case 'pause':
      wait(message.ms);
      return;
    case 'read':
      readFileSync(message.path, 'utf8');
      return;
    case 'enter': {
      using entry = tryEnter(message.containerId);
      lane.send({ value: entry !== undefined, generation });
      return;
    }
    case 'tick':
      return;
    case 'crash':
      throw new Error('crashed as told');
    case 'exhaust':
      return exhaust();
    case 'hang':
      return hang();
  }
}

export function run(start: ThreadStart<EchoData>): Promise<void> {
  return start.data.mode === 'blocking' ? runBlocking(start) : runAsync(start);
}

function runBlocking(start: ThreadStart<EchoData>): Promise<void> {
  let tickAtMs: number | undefined;
  return serveComputing<ToEcho, FromEcho | LogMessage>(start, {
    nowMs: () => performance.now(),
    handle: (messages, lane, nowMs) => {
      if (tickAtMs !== undefined && nowMs >= tickAtMs) {
        tickAtMs = undefined;
        lane.send({ value: 'tick', generation: start.generation });
      }
      for (const message of messages) {
        if (message.kind === 'tick') tickAtMs = nowMs + message.afterMs;
        else obey(message, lane, start.generation);
      }
      return tickAtMs;
    },
  });
}

function runAsync(start: ThreadStart<EchoData>): Promise<void> {
  return serveAsync<ToEcho, FromEcho | LogMessage>(start, (lane) => ({
    handle: async (messages) => {
      for (const message of messages) {
        obey(message, lane, start.generation);
        if (lane.full) await lane.ready();
      }
    },
    stop: () => undefined,
  }));
}
