/** Stored images by the ID that `image ls` prints. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { IMAGE_STORE } from '../../../shared/model/images/stored-images.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import { CommandError } from '../command-error.ts';

/** The full reference for `ID` or `NAME@ID`. Any other text, and the ID of an image on the nodes, is returned as it is. */
export async function listedImage(
  { images }: Pick<Cluster, 'images'>,
  text: string,
): Promise<string> {
  const [, name, id] =
    /^(?:([^@]+)@)?([\da-f]{12,64})$/.exec(text.replace(`${IMAGE_STORE.domain}/`, '')) ?? [];
  if (id === undefined) return text;
  const stored = (await unless(Code.UNIMPLEMENTED, images.ListImages({})))?.images.find(
    ({ record }) =>
      record?.digest.startsWith(`sha256:${id}`) && (name ?? record.name) === record.name,
  );
  if (stored !== undefined || name === undefined) return stored?.reference ?? text;
  throw new CommandError(`image ${text} not found; list images with "skein image ls"`);
}
