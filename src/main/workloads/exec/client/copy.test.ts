import assert from 'node:assert/strict';
import { mkdtempDisposableSync, readdirSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import type { WithAccess } from '../../../../shared/client/access.ts';
import { readTar } from '../../../../shared/host/docker/tar.ts';
import { Encoded } from '../../../../shared/rpc/service.ts';
import { AccessResponse } from '../../../../shared/wire/gen/access.ts';
import { copyToTask } from './copy.ts';

/** A task whose destination is a directory. `onData` may hold a request back. */
function taskWith(onData: (data: Uint8Array) => Promise<void>): WithAccess {
  const open: WithAccess['access']['CopyTo'] = () => {
    const ended = Promise.withResolvers<void>();
    async function* responses(): AsyncGenerator<AccessResponse> {
      yield AccessResponse.create({ isDirectory: true });
      await ended.promise;
    }
    return {
      write: async (request) => {
        if (!(request instanceof Encoded) && request.data) await onData(request.data);
      },
      end: ended.resolve,
      cancel: () => ended.reject(new Error('cancelled')),
      responses: responses(),
      encodedResponses: Readable.from([]),
    };
  };
  return { access: { Attach: open, Exec: open, CopyFrom: open, CopyTo: open, Forward: open } };
}

test('[ACC3] [ACC15] small files share requests, and are not read far ahead of a stalled task', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-copy-'));
  const [count, size] = [200, 8000];
  for (let at = 0; at < count; at += 1)
    writeFileSync(join(directory.path, `${at}`), 'a'.repeat(size));
  const requests: Uint8Array[] = [];
  const task = taskWith(async (data) => {
    if (requests.push(data) > 1) return;
    for (let turns = 0; turns < 20; turns += 1) await turn();
    for (const name of readdirSync(directory.path))
      writeFileSync(join(directory.path, name), 'b'.repeat(size));
  });
  const options = { taskId: 't', path: '/in', localPath: `${directory.path}/.` };
  assert.equal((await copyToTask(task, options)).bytes, count * size);
  const contents: string[] = [];
  await readTar(Readable.from(requests), async (_, content) => {
    contents.push(await text(content));
  });
  const early = contents.filter((content) => content !== 'b'.repeat(size)).length;
  assert.equal(contents.length, count);
  assert.ok(early < count / 4, `${early} files were read before the task took any`);
  assert.ok(requests.length < count / 4, `${requests.length} requests`);
});
