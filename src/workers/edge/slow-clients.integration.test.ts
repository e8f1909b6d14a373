/** All connections to tasks read into one buffer, and the copies are freed as soon as they are sent. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { mock, test } from 'node:test';
import { PLACES, TestEdge } from '../../../test/support/edge.ts';
import { VERSIONS } from '../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { ignoreError } from '../../shared/host/peers/http/streams.ts';

const bodyOf = (path: string): Buffer => Buffer.alloc(3 << 20, path);
const options = { timeout: 3 * TIMEOUT_MS };

// Freed memory often keeps its content, which would hide that it was freed too early.
mock.method(ArrayBuffer.prototype, 'transfer', function overwrite(this: ArrayBuffer) {
  return new Uint8Array(this).fill(0).buffer;
});

for (const place of PLACES) {
  test(
    `[EDG46] the response to an upload arrives intact from a task on ${place}`,
    options,
    async () => {
      await using edge = await TestEdge.start(await testCluster(), { place });
      await edge.task((request, response) => {
        request.resume().on('end', () => response.end('x'.repeat(Number(request.url?.slice(1)))));
      });
      for (const version of VERSIONS) {
        for (const bytes of [20_000, 60_000, 100_000, 300_000]) {
          const { text } = await edge.client(version).fetch(`/${bytes}`, { body: 'upload' });
          assert.ok(text === 'x'.repeat(bytes), `${bytes} bytes over ${version}`);
        }
      }
    },
  );

  test(
    `[EDG46] a slow client gets only its own bytes from a task on ${place}`,
    options,
    async () => {
      await using edge = await TestEdge.start(await testCluster(), { place });
      await edge.task(({ url = '' }, response) => {
        if (url.includes('chunked')) response.flushHeaders();
        response.end(bodyOf(url));
      });
      const open = async (version: (typeof VERSIONS)[number], path: string): Promise<Readable> => {
        const { upload, response } = edge.client(version).open(path);
        upload.end();
        const { body } = await response;
        await once(body, 'readable');
        return body;
      };
      const slow = new Map<string, Readable>();
      for (const version of VERSIONS) {
        for (const path of [`/${version}/sized`, `/${version}/chunked`]) {
          slow.set(path, await open(version, path));
          (await open(version, '/aborted')).on('error', ignoreError).destroy();
        }
      }
      for (const [path, body] of slow) {
        const fast = await buffer(await open('HTTP/1.1', '/fast'));
        assert.ok(fast.equals(bodyOf('/fast')));
        assert.ok((await buffer(body)).equals(bodyOf(path)), path);
      }
    },
  );
}
