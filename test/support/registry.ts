/** A small image registry on the loopback that demands a login, by tokens or by basic authentication. */
import { spawn } from 'node:child_process';
import { createHash, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { tar } from '../../src/shared/host/docker/tar.ts';

const MANIFEST_TYPE = 'application/vnd.docker.distribution.manifest.v2+json';
const RELAY = `
  const net = require('node:net');
  const [, port, path] = process.argv;
  net.createServer((near) => {
    const far = net.connect(path);
    near.on('error', () => far.destroy()).pipe(far).on('error', () => near.destroy()).pipe(near);
  }).listen(Number(port), '127.0.0.1', () => console.log('listening'));
  process.stdin.resume().on('end', () => process.kill(process.pid));`;

const digestOf = (bytes: Uint8Array): string =>
  `sha256:${createHash('sha256').update(bytes).digest('hex')}`;

export class TestRegistry implements AsyncDisposable {
  /** `ADDRESS:PORT`. */
  host = '';
  /** Of the user `ana`; it is also her refresh token. */
  password = 'correct horse';
  scheme: 'bearer' | 'basic' | 'none' = 'bearer';
  /** Answers a request in the registry's place by returning true. */
  intercept: (request: IncomingMessage, response: ServerResponse) => boolean = () => false;
  /** Method, path and `Authorization` header of each request. */
  readonly requests: string[] = [];
  /** By path below `/v2/`. */
  readonly #content = new Map<string, Uint8Array>();
  readonly #token = randomUUID();
  readonly #cleanup = new AsyncDisposableStack();

  static async start(host = '127.0.0.1'): Promise<TestRegistry> {
    const registry = new TestRegistry();
    const address = (await registry.#listen({ host, port: 0 })).address();
    registry.host = `${host}:${typeof address === 'object' ? address?.port : ''}`;
    return registry;
  }

  /**
   * Stores an image with the file `/version`, and returns its digest.
   *
   * @param busybox the path of a static busybox, for an image that can run
   */
  async push(name: string, tag: string, version: string, busybox?: string): Promise<string> {
    const files = {
      version: Buffer.from(version),
      ...(busybox !== undefined && { busybox: readFileSync(busybox) }),
    };
    const layer = await tar(
      Object.entries(files).map(([path, data]) => ({ kind: 'file', path, mode: 0o755, data })),
    );
    const config = JSON.stringify({
      architecture: process.arch === 'x64' ? 'amd64' : process.arch,
      os: 'linux',
      config: { Cmd: ['/busybox', 'sleep', '3600'], StopSignal: 'SIGKILL' },
      rootfs: { type: 'layers', diff_ids: [digestOf(layer)] },
    });
    return this.putImage(name, tag, Buffer.from(config), layer);
  }

  /** Stores an image of one layer, which is a tar archive, and returns its digest. */
  putImage(
    name: string,
    tag: string,
    config: Uint8Array,
    ...layers: readonly Uint8Array[]
  ): string {
    const blob = (mediaType: string, bytes: Uint8Array) => {
      const digest = digestOf(bytes);
      this.#content.set(`${name}/blobs/${digest}`, bytes);
      return { mediaType, size: bytes.length, digest };
    };
    return this.putManifest(name, tag, {
      schemaVersion: 2,
      mediaType: MANIFEST_TYPE,
      config: blob('application/vnd.docker.container.image.v1+json', config),
      layers: layers.map((layer) =>
        blob('application/vnd.docker.image.rootfs.diff.tar.gzip', gzipSync(layer, { level: 0 })),
      ),
    });
  }

  putManifest(name: string, tag: string, manifest: object): string {
    const bytes = Buffer.from(JSON.stringify(manifest));
    for (const each of [tag, digestOf(bytes)])
      this.#content.set(`${name}/manifests/${each}`, bytes);
    return digestOf(bytes);
  }

  /** Serves the same address in another network namespace. @param prefix such as `nsenter --net=…` */
  async serveIn([program = '', ...args]: readonly string[]): Promise<void> {
    const directory = mkdtempSync(join(tmpdir(), 'skein-registry-'));
    this.#cleanup.defer(() => rm(directory, { recursive: true }));
    const path = join(directory, 'registry.sock');
    await this.#listen({ path });
    const port = this.host.split(':')[1] ?? '';
    const relay = spawn(program, [...args, process.execPath, '-e', RELAY, port, path], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.#cleanup.defer(() => void relay.kill());
    await once(relay.stdout, 'data');
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#cleanup.disposeAsync();
  }

  async #listen(address: { host: string; port: number } | { path: string }) {
    const server = createServer((request, response) => void this.#answer(request, response));
    await once(server.listen(address), 'listening');
    this.#cleanup.defer(() => server.close().closeAllConnections());
    return server;
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method, url = '', headers } = request;
    this.requests.push(`${method} ${url} ${headers.authorization ?? ''}`.trim());
    if (this.intercept(request, response)) return;
    const basic = `Basic ${Buffer.from(`ana:${this.password}`).toString('base64')}`;
    if (url.startsWith('/token')) {
      const form = new URLSearchParams(await text(request));
      const isKnown =
        headers.authorization === basic || form.get('refresh_token') === this.password;
      const field = method === 'POST' ? 'access_token' : 'token';
      response.writeHead(isKnown ? 200 : 401, { 'content-type': 'application/json' });
      return void response.end(JSON.stringify(isKnown ? { [field]: this.#token } : {}));
    }
    const [expected, challenge] =
      this.scheme === 'basic'
        ? [basic, 'Basic realm="test"']
        : [`Bearer ${this.#token}`, `Bearer realm="http://${this.host}/token",service="test"`];
    if (this.scheme !== 'none' && headers.authorization !== expected) {
      return void response.writeHead(401, { 'www-authenticate': challenge }).end();
    }
    const bytes = url === '/v2/' ? Buffer.from('{}') : this.#content.get(url.slice('/v2/'.length));
    if (bytes === undefined) return void response.writeHead(404).end();
    response.writeHead(200, {
      'content-type': url.includes('/manifests/') ? MANIFEST_TYPE : 'application/octet-stream',
      'content-length': bytes.length,
      'docker-content-digest': digestOf(bytes),
    });
    response.end(bytes);
  }
}
