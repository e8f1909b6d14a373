/** The client's calls for previews. */
import { patternOf } from '../model/previews.ts';
import { Code, unless } from '../rpc/errors.ts';
import { PREVIEW_HEADER } from '../rpc/preview-header.ts';
import type { CallOptions } from '../rpc/service.ts';
import type { Preview } from '../wire/gen/previews.ts';
import type { Cluster } from './cluster.ts';
import { ifOffered } from './consequences/check.ts';
import { requireFeature } from './features.ts';

/** The options of a call that names this preview. */
export const inPreview = (stack: string, options: CallOptions = {}): CallOptions => ({
  ...options,
  metadata: { ...options.metadata, [PREVIEW_HEADER]: stack },
});

/** Ordered by name. Empty if the leader is a Docker Engine. */
export const listPreviews = async (
  { previews }: Pick<Cluster, 'previews'>,
  pattern = '',
  call?: CallOptions,
): Promise<readonly Preview[]> =>
  (await unless(Code.UNIMPLEMENTED, previews.ListPreviews({ pattern }, call)))?.previews ?? [];

/** Whether the cluster has recorded the stack as a preview, as far as the caller may know. */
export async function hasPreview({ previews }: Cluster, stack: string): Promise<boolean> {
  const pattern = patternOf(stack);
  if (pattern === undefined) return false;
  const listed = await ifOffered(previews.ListPreviews({ pattern }));
  return listed?.previews.some((each) => each.stack === stack) === true;
}

/** Comes before a deploy's first write, such as the push of an image. */
export async function claimPreview(cluster: Cluster, stack: string): Promise<void> {
  await requireFeature(cluster, 'previews');
  await cluster.previews.ClaimPreview({ stack }, inPreview(stack));
}
