/** Settings that a file can write, and whose meaning under Compose differs from Swarm's. */
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { environmentOf } from '../../consequences/emptied.ts';
import type { Draft } from '../draft.ts';

const writtenFor = ({ annotations }: ServiceSpec, { desired }: Pick<Draft, 'desired'>) =>
  desired.composeOnly?.[annotations.name];

/** A `command` or `entrypoint` string has Compose's words (MNG97). */
export const withComposeWords = (spec: ServiceSpec, draft: Pick<Draft, 'desired'>): ServiceSpec =>
  withContainer(spec, writtenFor(spec, draft)?.words ?? {});

/** An empty `entrypoint` removes the image's (MNG90). A spec says that with one empty word. */
export const withEmptyEntrypoint = (spec: ServiceSpec, draft: Draft): ServiceSpec =>
  writtenFor(spec, draft)?.clearsEntrypoint === true
    ? withContainer(spec, { command: [''] })
    : spec;

/** A variable without a value unsets the image's (MNG91). A spec says that with the name alone. */
export function withUnsetVariables(spec: ServiceSpec, draft: Draft): ServiceSpec {
  const values = environmentOf(spec);
  const names = (writtenFor(spec, draft)?.unsetVariables ?? []).filter((name) => !values.has(name));
  return withContainer(spec, { env: [...containerOf(spec).env, ...names] });
}
