/** The gRPC handlers that TaskAccess and NodeAccess have in common. */
import {
  ACCESS_LIMITS,
  type AccessCall,
  type AccessKind,
  type AccessOutput,
} from '../../../shared/model/tasks/task-access.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { type AccessRequest, AccessResponse } from '../../../shared/wire/gen/access.ts';
import type { Caller } from '../../cluster/rpc/authorise.ts';
import type { Handlers } from '../../cluster/rpc/service.ts';

const invalid = (text: string): RpcError => new RpcError(Code.INVALID_ARGUMENT, text);

function check({ kind, start }: AccessCall): void {
  const { command, path, port } = start;
  if (kind === 'Exec' && (command[0] ?? '') === '') throw invalid('the command is empty');
  if (kind === 'Forward' && (port < 1 || port > 65_535)) throw invalid(`invalid port ${port}`);
  if (kind.startsWith('Copy') && path === '') throw invalid('the path is empty');
}

async function* inputOf(requests: AsyncIterator<AccessRequest>): AsyncGenerator<AccessRequest> {
  for (let next = await requests.next(); next.done !== true; next = await requests.next()) {
    if (next.value.start !== undefined) throw invalid('only the first request may have "start"');
    if (next.value.data.length > ACCESS_LIMITS.chunkBytes) {
      throw invalid(`a request has more than ${ACCESS_LIMITS.chunkBytes} bytes of data`);
    }
    yield next.value;
  }
}

export function accessHandlers(
  access: (call: AccessCall, caller: Caller) => AccessOutput,
): Handlers<'NodeAccess'> {
  const handler =
    (kind: AccessKind): Handlers<'NodeAccess'>['Exec'] =>
    async (requests, caller, sink) => {
      const iterator = requests[Symbol.asyncIterator]();
      const first = await iterator.next();
      const start = first.done === true ? undefined : first.value.start;
      if (start === undefined) throw invalid('the first request must have "start"');
      const call = { kind, start, input: inputOf(iterator), signal: sink.signal };
      check(call);
      for await (const output of access(call, caller))
        await sink.write(AccessResponse.create(output));
    };
  return {
    Attach: handler('Attach'),
    Exec: handler('Exec'),
    CopyFrom: handler('CopyFrom'),
    CopyTo: handler('CopyTo'),
    Forward: handler('Forward'),
  };
}
