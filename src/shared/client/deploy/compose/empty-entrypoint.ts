/** An empty `entrypoint` removes the image's, as in Compose (MNG90). A spec says that with one empty word. */
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';

const isEmptyInFile = ({ annotations }: ServiceSpec, { desired }: Draft): boolean =>
  desired.composeOnly?.[annotations.name]?.clearsEntrypoint === true;

export const withEmptyEntrypoint = (spec: ServiceSpec, draft: Draft): ServiceSpec =>
  isEmptyInFile(spec, draft) ? withContainer(spec, { command: [''] }) : spec;

/** For comparing with the stored spec. Version 0.3 ignored the key, and an unchanged file must restart nothing. */
export const withStoredEntrypoint = (
  spec: ServiceSpec,
  stored: ServiceSpec,
  draft: Draft,
): ServiceSpec =>
  isEmptyInFile(spec, draft) && containerOf(stored).command.length === 0
    ? withContainer(spec, { command: [] })
    : spec;

/** @param spec as the deploy leaves it */
export function entrypointWarnings(spec: ServiceSpec, draft: Draft): readonly string[] {
  if (!isEmptyInFile(spec, draft) || containerOf(spec).command.length > 0) return [];
  return [
    `service ${spec.annotations.name} still runs its image's entrypoint; to remove that now, write entrypoint: [""]`,
  ];
}
