/** The terminal: a WebSocket to `TaskAccess/Exec`. The call carries the token that asked for the ticket. */
import type { WebSocket } from 'ws';
import { slotName } from '../../../shared/client/task-order.ts';
import {
  type Calls as ConsoleCalls,
  type FromTerminal,
  TERMINAL_MESSAGE_BYTES,
  TERMINAL_WINDOW_BYTES,
} from '../../../shared/console/protocol.ts';
import { found } from '../../../shared/rpc/refusals.ts';
import {
  AccessRequest,
  AccessResponse,
  type TerminalSize,
} from '../../../shared/wire/gen/access.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { ApiError } from '../docker/errors.ts';
import type { Calls } from '../lane-calls.ts';
import { encodeRequest } from '../../../shared/client/over-calls.ts';
import { badRequest, reportedFailure } from '../api/errors.ts';
import type { ConsoleRequest, Upgrade } from '../api/handler.ts';
import { Alarm } from './alarm.ts';
import { readingCluster } from './reading-cluster.ts';
import { parse, type Parsed } from './requests.ts';
import { SingleUse } from './single-use.ts';

const EXEC = SERVICES.TaskAccess.Exec.path;
const SHELL = ['sh', '-c', 'command -v bash >/dev/null && exec bash || exec sh'];
/** For the first message, which has the ticket. */
const START_MS = 10_000;

type Ticket = {
  readonly calls: Calls;
  readonly tokenId: string;
  readonly taskId: string;
  readonly command: readonly string[];
};

const tickets = new SingleUse<Ticket>(30_000, 16);

export async function issueTicket(
  request: ConsoleRequest,
  { task: taskId, command = SHELL }: Parsed<'ticket'>,
): Promise<ConsoleCalls['ticket']['response']> {
  const { calls, token, signal } = request;
  const check = encodeRequest(AccessRequest, { start: { taskId, command, checkOnly: true } });
  await Array.fromAsync(calls.call(EXEC, check, { signal }));
  const { control } = readingCluster(request);
  const task = found((await control.GetTask({ taskId }, { signal })).task, 'task', taskId);
  const { nodes } = await control.ListNodes({ filters: { idPrefixes: [task.nodeId] } }, { signal });
  return {
    ticket: tickets.add(token.id, { calls, tokenId: token.id, taskId, command }),
    name: slotName(task),
    node: nodes[0]?.description?.hostname || task.nodeId,
  };
}

export class TerminalSession {
  readonly #socket: WebSocket;
  readonly #onError: (error: unknown) => void;
  readonly #onToken: Upgrade['onToken'];
  readonly #ended = new AbortController();
  readonly #hasInput = new Alarm();
  readonly #hasRoom = new Alarm();
  readonly #timer = setTimeout(() => this.#fail(new ApiError(401, 'no ticket was sent')), START_MS);
  /** Holds the input that the task has not taken. Allocated once there is a valid ticket. */
  #input: Buffer | undefined;
  #inputBytes = 0;
  #resize: TerminalSize | undefined;
  #unacknowledged = 0;

  constructor(socket: WebSocket, onError: Upgrade['onError'], onToken: Upgrade['onToken']) {
    this.#onToken = onToken;
    this.#socket = socket;
    this.#onError = onError;
    // `ws` closes the socket after a protocol error.
    socket.on('error', () => this.#end()).on('close', () => this.#end());
    socket.on('message', (data, isBinary) => {
      try {
        if (!Buffer.isBuffer(data) || this.#ended.signal.aborted) return;
        if (isBinary) this.#receive(data);
        else this.#handle(parse('terminal', data));
      } catch (error) {
        this.#fail(error);
      }
    });
  }

  #handle(message: Parsed<'terminal'>): void {
    if ((message.type === 'start') !== (this.#input === undefined)) {
      throw badRequest('the first message, and no other, must be "start"');
    }
    if (message.type === 'ack') {
      this.#unacknowledged = Math.max(0, this.#unacknowledged - message.bytes);
      return this.#hasRoom.ring();
    }
    const size = { columns: message.columns, rows: message.rows };
    if (message.type === 'resize') {
      this.#resize = size;
      return this.#hasInput.ring();
    }
    const ticket = tickets.take(message.ticket);
    if (ticket === undefined) throw new ApiError(403, 'the ticket has expired or was already used');
    clearTimeout(this.#timer);
    this.#onToken(ticket.tokenId);
    this.#input = Buffer.alloc(TERMINAL_WINDOW_BYTES + TERMINAL_MESSAGE_BYTES);
    this.#run(ticket, size, this.#input).catch((error: unknown) => this.#fail(error));
  }

  #receive(data: Buffer): void {
    if (this.#input === undefined) throw badRequest('the first message must be "start"');
    if (this.#inputBytes + data.length > this.#input.length) {
      throw new ApiError(
        429,
        `the input exceeds the limit of ${TERMINAL_WINDOW_BYTES} unacknowledged bytes`,
      );
    }
    this.#inputBytes += data.copy(this.#input, this.#inputBytes);
    this.#hasInput.ring();
  }

  async *#requests(input: Buffer): AsyncGenerator<Uint8Array> {
    while (!this.#ended.signal.aborted) {
      const resize = this.#resize;
      const bytes = Math.min(this.#inputBytes, TERMINAL_MESSAGE_BYTES);
      if (resize !== undefined) {
        this.#resize = undefined;
        yield encodeRequest(AccessRequest, { resize });
      } else if (bytes > 0) {
        const request = encodeRequest(AccessRequest, { data: input.subarray(0, bytes) });
        input.copyWithin(0, bytes, this.#inputBytes);
        this.#inputBytes -= bytes;
        yield request;
        await this.#send({ type: 'ack', bytes });
      } else await this.#hasInput.wait();
    }
  }

  async #run({ calls, taskId, command }: Ticket, terminal: TerminalSize, input: Buffer) {
    const { signal } = this.#ended;
    const start = { taskId, command, terminal, stdin: true, env: ['TERM=xterm-256color'] };
    const options = { signal, input: this.#requests(input) };
    for await (const bytes of calls.call(EXEC, encodeRequest(AccessRequest, { start }), options)) {
      const { data, exited, exitCode } = AccessResponse.decode(bytes);
      this.#unacknowledged += data.length;
      if (data.length > 0) await this.#send(data);
      if (exited) return this.#end({ type: 'exit', code: exitCode });
      while (this.#unacknowledged >= TERMINAL_WINDOW_BYTES && !signal.aborted) {
        await this.#hasRoom.wait();
      }
    }
    throw new ApiError(500, 'the node ended the command without an exit code');
  }

  /** Resolves when the socket has taken the message. A failure closes the socket, which ends the session. */
  #send(message: FromTerminal | Uint8Array): Promise<void> {
    const data = message instanceof Uint8Array ? message : JSON.stringify(message);
    return new Promise((resolve) => this.#socket.send(data, () => resolve()));
  }

  #fail(error: unknown): void {
    if (this.#ended.signal.aborted) return;
    const { code, message } = reportedFailure(error, this.#onError);
    this.#end({ type: 'error', code, message });
  }

  /** Cancelling the call hangs up the command. */
  #end(last?: FromTerminal): void {
    clearTimeout(this.#timer);
    this.#ended.abort();
    this.#hasInput.ring();
    this.#hasRoom.ring();
    if (last !== undefined) void this.#send(last);
    this.#socket.close(1000);
  }
}
