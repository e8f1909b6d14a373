/** Stored images in tables and JSON. */
import { millisOf } from '../../../shared/model/time.ts';
import type { Json } from '../../../shared/spec/message-json.ts';
import { ImageRecord, type StoredImage } from '../../../shared/wire/gen/images.ts';
import { ageText } from '../present/age.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import type { Column } from '../present/table.ts';
import { platformsText, platformText } from './platforms.ts';

export type ImageRow = StoredImage & { readonly record: ImageRecord };

export const imageRow = (image: StoredImage): ImageRow => ({
  ...image,
  record: image.record ?? ImageRecord.create(),
});

/** The hexadecimal part of the digest, which `image rm` accepts. */
export const imageId = ({ record }: ImageRow): string => record.digest.replace(/^.*:/, '');

const pushedMs = ({ record }: ImageRow): number => millisOf(record.pushedAt);

export const imageColumns =
  (nowMs: number) =>
  (short: (id: string) => string): readonly Column<ImageRow>[] => [
    { title: 'NAME', cell: ({ record }) => record.name },
    { title: 'TAGS', cell: ({ record }) => record.tags.join(', ') },
    { title: 'ID', cell: (image) => short(imageId(image)) },
    { title: 'PLATFORMS', cell: ({ record }) => platformsText(record.platforms) },
    { title: 'SIZE', cell: ({ size }) => sizeText(size) },
    { title: 'PUSHED', cell: (image) => `${ageText(nowMs - pushedMs(image))} ago` },
    { title: 'COPIES', cell: ({ copies, managers }) => `${copies}/${managers}` },
    { title: 'USED BY', cell: ({ usedBy }) => usedBy.join(', '), wraps: 'in column' },
  ];

export function imageJson(image: ImageRow): Json {
  const { record, reference, size, usedBy, copies, managers } = image;
  return {
    name: record.name,
    tags: [...record.tags],
    digest: record.digest,
    reference,
    platforms: record.platforms.map(platformText),
    size,
    pushedAt: new Date(pushedMs(image)).toISOString(),
    copies,
    managers,
    usedBy: [...usedBy],
  };
}
