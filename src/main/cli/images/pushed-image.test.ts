/** The listener and its checks, with a stand-in for the engine. Real engines are in test/e2e/image-layers.test.ts. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { FakeTerminal } from '../testing/control-socket.ts';
import { DockerCli, type LocalImage } from './docker-cli.ts';
import { PushListener } from './push-listener.ts';
import { readPushed } from './pushed-image.ts';
import { configOf, digestOf } from './testing/archives.ts';

const [BASE, CODE] = [Buffer.from('base'), Buffer.from('code')];
const CONFIG = configOf([BASE, CODE]);
const IMAGE: LocalImage = {
  id: digestOf(CONFIG),
  platform: { os: 'linux', architecture: 'amd64' },
  diffIds: [BASE, CODE].map(digestOf),
  repoDigests: [],
  hasTag: true,
  size: 8,
  settings: 'null',
};

const urlOf = (name: string, path: string): string => `http://${name.replace('/', '/v2/')}/${path}`;

async function upload(name: string, digest: string, body: Buffer): Promise<void> {
  const { headers, url } = await fetch(urlOf(name, 'blobs/uploads/'), { method: 'POST' });
  const target = new URL(`${headers.get('location')}?digest=${digest}`, url);
  await fetch(target, { method: 'PUT', body: new Uint8Array(body) });
}

/** Pushes the blobs that the listener asks for. `swap` may send other bytes in their place. */
class Engine extends DockerCli {
  readonly sent: string[] = [];
  tags = 0;
  isSilent = false;
  swap = (blob: Buffer): Buffer => blob;

  constructor() {
    super({ terminal: new FakeTerminal(), isQuiet: true });
  }

  override inspect(): Promise<LocalImage> {
    return Promise.resolve(IMAGE);
  }

  override temporaryTag(): Promise<AsyncDisposable> {
    this.tags += 1;
    return Promise.resolve({ [Symbol.asyncDispose]: () => Promise.resolve(void (this.tags -= 1)) });
  }

  override async output([, , name = '']: readonly string[], stop: AbortSignal): Promise<string> {
    if (this.isSilent) {
      await once(stop, 'abort');
      return '';
    }
    const blobs = [CONFIG, gzipSync(BASE), gzipSync(CODE)];
    for (const blob of blobs) {
      const { ok } = await fetch(urlOf(name, `blobs/${digestOf(blob)}`), { method: 'HEAD' });
      if (ok) continue;
      this.sent.push(digestOf(blob));
      await upload(name, digestOf(blob), this.swap(blob));
    }
    const [config, ...layers] = blobs.map((blob) => ({ digest: digestOf(blob) }));
    const body = JSON.stringify({ config, layers });
    await fetch(urlOf(name, 'manifests/latest'), { method: 'PUT', body });
    return '';
  }
}

async function read(engine: Engine) {
  await using files = new AsyncDisposableStack();
  const parts = await readPushed(engine, IMAGE, [digestOf(CODE)], files);
  const layer = await parts?.layers.get(digestOf(CODE))?.();
  return layer && { config: parts?.config, size: layer.size, tar: await buffer(layer.read()) };
}

test('[IMG45] only the config and the missing layers are read', async () => {
  const engine = new Engine();
  assert.deepEqual(await read(engine), { config: CONFIG, size: CODE.length, tar: CODE });
  assert.deepEqual([engine.sent, engine.tags], [[CONFIG, gzipSync(CODE)].map(digestOf), 0]);
});

test('[IMG47] a config or a layer with other content is refused', async () => {
  const engine = new Engine();
  engine.swap = (blob) => (blob === CONFIG ? configOf([BASE, CODE], 'arm64') : blob);
  await assert.rejects(read(engine), /the config \S+ did not arrive intact/);
  engine.swap = (blob) => (blob === CONFIG ? blob : gzipSync('other code'));
  await assert.rejects(read(engine), /the layer \S+ did not arrive intact/);
  assert.equal(engine.tags, 0);
});

test('[IMG46] an engine whose connection hangs is given up', async () => {
  const engine = new Engine();
  engine.isSilent = true;
  assert.equal(await read(engine), undefined);
});

test('[IMG47] the listener serves no content, ignores other names, and bounds its input', async () => {
  await using listener = await PushListener.open(CODE.length);
  const { name } = listener;
  const other = urlOf(name.replace(/\/.*/, '/other'), 'blobs/uploads/');
  assert.equal((await fetch(other, { method: 'POST' })).status, 404);
  assert.equal(listener.isReached, false);
  await upload(name, digestOf(CODE), CODE);
  assert.equal((await fetch(urlOf(name, `blobs/${digestOf(CODE)}`))).status, 404);
  await assert.rejects(upload(name, digestOf(BASE), BASE));
  assert.match(String(listener.failed.reason), /too much data/);
  assert.deepEqual([...listener.blobs.keys()], [digestOf(CODE)]);
});
