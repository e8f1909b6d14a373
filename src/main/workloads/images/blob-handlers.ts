/** The calls that every manager answers from its own disk: `ImageBlobs` and `TaskImages`. */
import type { Blob } from '../../../shared/lanes/images.ts';
import { IMAGE_STORE, isBlobDigest } from '../../../shared/model/images/stored-images.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { BlobChunk, ImageRecord } from '../../../shared/wire/gen/images.ts';
import { type Caller, Role } from '../../cluster/rpc/authorise.ts';
import type { Handlers, Sink } from '../../cluster/rpc/service.ts';
import type { BlobStore } from './blob-store.ts';
import type { ImagesContext } from './context.ts';
import { manifestsOf } from './manifests.ts';
import { blobsOf, imageRecords, IMAGES, imagesOfNode } from './stored.ts';
import type { Replicas } from './replicas.ts';
import { openBlob } from './sources.ts';
import { CALL_POOLS } from '../../../shared/model/call-pools.ts';

const UPLOADS_MAX = CALL_POOLS.uploads;
const DIGESTS_MAX = (IMAGE_STORE.layersMax + 1) * IMAGE_STORE.platformsMax;

const blobsOfImage = (record: ImageRecord): Blob[] => blobsOf([record]);

function checkDigests(digests: readonly string[]): void {
  if (digests.length <= DIGESTS_MAX && digests.every(isBlobDigest)) return;
  throw new RpcError(Code.INVALID_ARGUMENT, `expected at most ${DIGESTS_MAX} SHA-256 digests`);
}

async function send(blobs: BlobStore, blob: Blob, sink: Sink<BlobChunk>): Promise<void> {
  // The first message waits for the file, so that a manager that cannot read it is not the first to answer.
  let header: Blob | undefined = blob;
  for await (const data of blobs.read(blob)) {
    await sink.write({ blob: header, data });
    header = undefined;
  }
  if (header !== undefined) await sink.write({ blob, data: new Uint8Array() });
}

export function imageBlobsHandlers(
  { store }: ImagesContext,
  blobs: BlobStore,
  replicas: Replicas,
): Handlers<'ImageBlobs'> {
  let uploads = 0;
  return {
    ListMissing: ({ digests }) => {
      checkDigests(digests);
      blobs.lease(digests.filter((digest) => blobs.get(digest) !== undefined));
      return { digests: [...new Set(digests)].filter((digest) => blobs.get(digest) === undefined) };
    },
    Put: async (messages) => {
      if (uploads >= UPLOADS_MAX) {
        const text = `cannot store the layer: this manager is already receiving ${UPLOADS_MAX}; try again later`;
        throw new RpcError(Code.RESOURCE_EXHAUSTED, text);
      }
      uploads += 1;
      try {
        const { blob, chunks } = await openBlob(messages);
        blobs.lease([blob.digest]);
        await replicas.write(blob, chunks);
        blobs.lease([blob.digest]);
        return {};
      } finally {
        uploads -= 1;
      }
    },
    Fetch: async ({ digest }, _caller, sink) => {
      checkDigests([digest]);
      const blob = blobs.get(digest);
      if (blob === undefined) throw new RpcError(Code.NOT_FOUND, `blob ${digest} not found`);
      await send(blobs, blob, sink);
    },
    Sync: async ({ image, digests }) => {
      checkDigests(digests);
      // A slow manager gets the record first, and nothing would release the lease.
      if (store.view((view) => IMAGES.find(view, image)).length === 0) blobs.lease(digests);
      for (const digest of digests) await replicas.obtain(digest);
      return {};
    },
    ListComplete: () => replicas.complete(),
  };
}

export function taskImagesHandlers(
  { store, confirmRead, nameOf, tasksComingTo }: ImagesContext,
  blobs: BlobStore,
  replicas: Replicas,
): Handlers<'TaskImages'> {
  /** Looks for a part of an image of the caller's tasks. */
  async function ownPart<T extends { readonly digest: string }>(
    partsOf: (record: ImageRecord) => readonly T[],
    digest: string,
    { nodeId, roles }: Caller,
    signal: AbortSignal,
  ): Promise<T> {
    checkDigests([digest]);
    const find = (): T | undefined =>
      store
        // A manager's node asks only itself, and only the leader knows what it pulls in advance.
        .view((view) =>
          roles.includes(Role.MANAGER)
            ? imageRecords(view)
            : imagesOfNode(view, nodeId, tasksComingTo(view, nodeId)),
        )
        .flatMap(partsOf)
        .find((part) => part.digest === digest);
    // The node may have received its task before this manager has.
    const part = find() ?? (await confirmRead(signal).then(find));
    if (part !== undefined) return part;
    throw new RpcError(
      Code.PERMISSION_DENIED,
      `${digest} is not in the image store, or belongs to no task of node ${nameOf(nodeId)}; see "skein image ls"`,
    );
  }
  return {
    GetManifest: ({ digest }, caller, { signal }) =>
      ownPart(({ platforms }) => manifestsOf(platforms), digest, caller, signal),
    GetBlob: async ({ digest }, caller, sink) => {
      await ownPart(blobsOfImage, digest, caller, sink.signal);
      await send(blobs, await replicas.obtain(digest), sink);
    },
    VerifyBlob: async ({ digest }, caller, { signal }) => {
      if (!caller.roles.includes(Role.MANAGER)) await ownPart(blobsOfImage, digest, caller, signal);
      await blobs.verify(digest);
      return {};
    },
  };
}
