/** The gRPC handlers that TaskAccess and NodeAccess have in common. */
import {
  ACCESS_LIMITS,
  type AccessKind,
  type EncodedCall,
} from '../../../shared/model/tasks/task-access.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { Encoded } from '../../../shared/rpc/service.ts';
import type { AccessRequest } from '../../../shared/wire/gen/access.ts';
import type { Caller } from '../../cluster/rpc/authorise.ts';
import type { Handlers, Received } from '../../cluster/rpc/service.ts';

/** What a request may contain besides its data. Unknown fields are passed on, so they count too. */
const OTHER_BYTES_MAX = 1024;

const invalid = (text: string): RpcError => new RpcError(Code.INVALID_ARGUMENT, text);

function check({ kind, start }: EncodedCall): void {
  const { command, path, port } = start;
  if (kind === 'Exec' && (command[0] ?? '') === '') throw invalid('the command is empty');
  if (kind === 'Forward' && (port < 1 || port > 65_535)) throw invalid(`invalid port ${port}`);
  if (kind.startsWith('Copy') && path === '') throw invalid('the path is empty');
}

async function* inputOf(
  requests: AsyncIterator<Received<AccessRequest>>,
): AsyncGenerator<Uint8Array> {
  const { chunkBytes } = ACCESS_LIMITS;
  for (let next = await requests.next(); next.done !== true; next = await requests.next()) {
    const { message, bytes } = next.value;
    if (message.start !== undefined) throw invalid('only the first request may have "start"');
    if (message.data.length > chunkBytes || bytes.length > chunkBytes + OTHER_BYTES_MAX) {
      throw invalid(`a request has more than ${chunkBytes} bytes of data`);
    }
    yield bytes;
  }
}

export function accessHandlers(
  access: (call: EncodedCall, caller: Caller) => AsyncIterable<Uint8Array>,
): Handlers<'NodeAccess'> {
  const handler =
    (kind: AccessKind): Handlers<'NodeAccess'>['Exec'] =>
    async (requests, caller, sink) => {
      const iterator = requests.withBytes();
      const first = await iterator.next();
      const start = first.done === true ? undefined : first.value.message.start;
      if (start === undefined) throw invalid('the first request must have "start"');
      const call = { kind, start, input: inputOf(iterator), signal: sink.signal };
      check(call);
      for await (const bytes of access(call, caller)) await sink.write(new Encoded(bytes));
    };
  return {
    Attach: handler('Attach'),
    Exec: handler('Exec'),
    CopyFrom: handler('CopyFrom'),
    CopyTo: handler('CopyTo'),
    Forward: handler('Forward'),
  };
}
