/** Runs a node in the foreground until it is told to stop. */
import { flushCompileCache } from 'node:module';
import { dirname } from 'node:path';
import type { Logger } from 'pino';
import { realEnv } from '../env.ts';
import { Node, type NodeOptions } from '../runtime/node/node.ts';
import { makeStateDir } from '../runtime/node/state-lock.ts';
import { endIfLingering, killAfter } from './exit.ts';
import { returnFreeMemory } from './free-memory.ts';
import { tuneGarbageCollector } from './garbage-collector.ts';
import { DescriptorWatch } from '../base/kit/descriptors.ts';
import { MemoryWatch } from '../base/kit/memory-limit.ts';
import { isHostShuttingDown } from './host-shutdown.ts';
import { lowerOomScore } from './oom-protection.ts';
import { reserveOnServer } from './reserve/reserve.ts';
import { Systemd } from './systemd.ts';
import { processTerminal } from '../cli/terminal/terminal.ts';
import { welcome } from './welcome.ts';

export type DaemonOptions = Omit<
  NodeOptions,
  'env' | 'log' | 'onFatal' | 'onLeave' | 'onLocked' | 'givesUp'
> & {
  readonly log: Logger;
  /** How `skein` is typed here. */
  readonly skein: string;
};

/** A clean stop may wait for a demotion, for tasks to end and for workers to learn new addresses. */
const STOP_TIMEOUT_MS = { clean: 180_000, failed: 20_000 } as const;
const LINGER_MS = 15_000;

/**
 * Resolves, after a clean stop, with the exit code. SIGINT ends the node's tasks too; SIGTERM leaves them
 * running for the next start.
 */
export async function runDaemon({ log, skein, ...options }: DaemonOptions): Promise<number> {
  const { promise: ended, resolve: end } = Promise.withResolvers<
    'leave' | 'forget' | 'stop' | 'failed'
  >();
  const waiting = new AbortController();
  const endBy = (why: 'leave' | 'stop'): void => {
    waiting.abort(new Error('this node received a stop signal'));
    end(why);
  };
  const onInterrupt = (): void => endBy('leave');
  const onTerminate = (): void => endBy('stop');
  process.on('SIGINT', onInterrupt);
  process.on('SIGTERM', onTerminate);
  using systemd = new Systemd(process.env, log);
  lowerOomScore(log);
  returnFreeMemory(log);
  using watches = new DisposableStack();
  watches.defer(() => endIfLingering(LINGER_MS, log));
  watches.use(new DescriptorWatch(log));
  watches.use(new MemoryWatch(log));
  watches.use(reserveOnServer(log));
  const onFatal = (error: unknown): void => {
    log.fatal({ err: error }, 'fatal error; stopping this node');
    killAfter(STOP_TIMEOUT_MS.failed, log);
    end('failed');
  };
  const onLeave = (): void => end('forget');
  await makeStateDir(dirname(options.manager.controlSocket));
  let isLocked = false;
  const onLocked = (): void => {
    isLocked = true;
    systemd.ready('locked; run "skein cluster unlock"');
  };
  const events = { onFatal, onLeave, onLocked, givesUp: waiting.signal };
  let node: Node;
  try {
    node = await Node.start({ ...options, env: realEnv, log, ...events });
  } catch (error) {
    if (waiting.signal.aborted && (isLocked || error === waiting.signal.reason)) return 0;
    throw error;
  }
  greet(node, options, { systemd, skein });
  // Otherwise written at an orderly exit only: after a crash everything would be compiled anew.
  flushCompileCache();
  tuneGarbageCollector(log);
  const why = await ended;
  killAfter(STOP_TIMEOUT_MS.clean, log);
  systemd.stopping();
  process.off('SIGINT', onInterrupt);
  process.off('SIGTERM', onTerminate);
  if (why === 'forget') await node.forget();
  else if (why === 'leave') await node.leave();
  else if (why === 'failed') await node.stop();
  else await node.stopFor((await isHostShuttingDown(log)) ? 'hostShutdown' : 'restart');
  return why === 'failed' ? 1 : 0;
}

/** Says that the node serves, to whoever started it. */
function greet(
  { nodeId, manager, problem }: Node,
  { stateDir, manager: { controlSocket: socket } }: Pick<DaemonOptions, 'stateDir' | 'manager'>,
  { systemd, skein }: { readonly systemd: Systemd; readonly skein: string },
): void {
  const address = manager?.address;
  const role = address === undefined ? 'worker' : `manager at ${address}`;
  systemd.ready(
    `node ${nodeId}, ${problem === undefined ? role : 'started with a problem; see its log'}`,
  );
  if (!process.stderr.isTTY || problem !== undefined) return;
  processTerminal().err(welcome({ nodeId, address, socket, stateDir, skein }));
}
