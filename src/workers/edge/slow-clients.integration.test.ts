/** All connections to tasks read into one buffer. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { PLACES, TestEdge } from '../../../test/support/edge.ts';
import { VERSIONS } from '../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { testCluster } from '../../main/ca/testing/identities.ts';
import { ignoreError } from '../../shared/host/peers/http/streams.ts';

const bodyOf = (path: string): Buffer => Buffer.alloc(3 << 20, path);
const options = { timeout: 3 * TIMEOUT_MS };

for (const place of PLACES) {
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
