/**
 * Lets the main thread start programs for the threads that carry traffic (MSH52). Starting a program blocks a thread
 * until the child process has had its turn on a CPU.
 */
import { randomUUID } from 'node:crypto';
import { BroadcastChannel, getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { whyOf } from '../kit/why.ts';
import { run, RunError } from './run.ts';

const REQUESTS = 'skein-run';

type Command = [
  program: string,
  args: readonly string[],
  options: { readonly timeoutMs: number; readonly input?: string },
];
type Request = { readonly command: Command; readonly replyTo: string };
/** The standard output, or the arguments of the error. */
type Reply = string | ConstructorParameters<typeof RunError>;

function post(name: string, message: Request | Reply): void {
  const channel = new BroadcastChannel(name);
  channel.postMessage(message);
  channel.close();
}

function replyOf(error: unknown): Reply {
  if (!(error instanceof RunError)) return ['other', whyOf(error)];
  const { failure, message, exitCode = null, stdout, stderr } = error;
  return [failure, message, { exitCode, stdout, stderr }];
}

/** Makes this thread run the programs of the threads that it starts from now on. */
export function acceptDelegatedRuns(): void {
  const requests = new BroadcastChannel(REQUESTS);
  requests.addEventListener('message', ({ data }) => {
    const { command, replyTo }: Request = data;
    void run(...command)
      .catch(replyOf)
      .then((reply) => post(replyTo, reply));
  });
  requests.unref();
  setEnvironmentData(REQUESTS, true);
}

/** Like `run`. Without `acceptDelegatedRuns`, this thread starts the program itself. */
export async function delegateRun(...command: Command): Promise<string> {
  if (getEnvironmentData(REQUESTS) !== true) return run(...command);
  const replies = new BroadcastChannel(randomUUID());
  const { promise, resolve } = Promise.withResolvers<Reply>();
  replies.addEventListener('message', ({ data }) => resolve(data));
  post(REQUESTS, { command, replyTo: replies.name });
  const reply = await promise;
  replies.close();
  if (typeof reply === 'string') return reply;
  throw new RunError(...reply);
}
