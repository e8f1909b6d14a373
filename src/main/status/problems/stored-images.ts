/** Stored images that services need and no manager has, and images on fewer than a majority of the managers. */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { storedImageOf } from '../../../shared/model/images/stored-images.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { ListImagesResponse, StoredImage } from '../../../shared/wire/gen/images.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { SERVICES } from '../../../shared/wire/gen/services.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { ask } from './ask.ts';
import type { ProblemsContext } from './context.ts';
import { aboutService } from './services/describe.ts';
import type { Found, ProblemSource, SourceReport } from './source.ts';
import { GRACE_MS } from './windows.ts';

const withWarnings = (text: string, warnings: readonly string[]): string =>
  warnings.length === 0 ? text : `${text} (${warnings.join('; ')})`;

function problemOf(
  service: Service,
  { images, warnings }: ListImagesResponse,
  hasNewManager: boolean,
): Found[] {
  const wanted = storedImageOf(service.spec.task);
  if (wanted === undefined) return [];
  const name = `${wanted.name}@${wanted.digest.slice(0, 19)}`;
  const image: StoredImage | undefined = images.find(
    ({ record }) => record?.digest === wanted.digest,
  );
  if (image === undefined || image.copies === 0) {
    const state =
      image === undefined
        ? 'is not in the image store'
        : withWarnings('is complete on no reachable manager', warnings);
    const reason = `its image ${name} ${state}, so new tasks start only on nodes that already have it; push or deploy it again`;
    const command = skeinCommand('image', 'push', 'IMAGE');
    return [{ ...aboutService(service), code: 'image-missing', reason, command }];
  }
  if (2 * image.copies > image.managers || hasNewManager) return [];
  const text = `only ${image.copies} of ${image.managers} managers can serve its image ${name}`;
  const command = skeinCommand('image', 'ls');
  return [
    {
      ...aboutService(service),
      code: 'image-copies',
      reason: withWarnings(text, warnings),
      command,
    },
  ];
}

export function storedImages(
  context: Pick<ProblemsContext, 'store' | 'call' | 'nowMs'>,
): ProblemSource {
  const read = async (): Promise<SourceReport> => {
    const services = context.store.view((view) =>
      [...view.services.all()].filter(({ spec }) => storedImageOf(spec.task) !== undefined),
    );
    if (services.length === 0) return { found: [] };
    // A leader that is a Docker Engine cannot say.
    const list = await unless(Code.UNIMPLEMENTED, ask(context, SERVICES.Images.ListImages, {}));
    if (list === undefined) return { found: [] };
    // A manager that has just joined is still copying the images.
    const hasNewManager = context.store.view((view) =>
      [...view.nodes.all()].some(
        ({ role, meta }) =>
          role === NodeRole.MANAGER &&
          Math.abs(context.nowMs() - millisOf(meta.createdAt)) < GRACE_MS,
      ),
    );
    return { found: services.flatMap((each) => problemOf(each, list, hasNewManager)) };
  };
  return {
    subject: 'the stored images',
    hasStacks: true,
    notInConditions: true,
    needsLeader: true,
    pollMs: 10_000,
    read,
  };
}
