/** A variable without a value unsets the image's, as in Compose (MNG91). A spec says that with the name alone. */
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { environmentOf, listText } from '../../consequences/emptied.ts';
import type { Draft } from '../draft.ts';

const namesInFile = ({ annotations }: ServiceSpec, { desired }: Draft): readonly string[] =>
  desired.composeOnly?.[annotations.name]?.unsetVariables ?? [];

export function withUnsetVariables(spec: ServiceSpec, draft: Draft): ServiceSpec {
  const values = environmentOf(spec);
  const names = namesInFile(spec, draft).filter((name) => !values.has(name));
  return withContainer(spec, { env: [...containerOf(spec).env, ...names] });
}

/** Version 0.3 left these names out. A stored spec that has one is from a later version. */
function postponedNames(spec: ServiceSpec, stored: ServiceSpec, draft: Draft): readonly string[] {
  if (containerOf(stored).env.some((entry) => !entry.includes('='))) return [];
  const entries = new Set(containerOf(spec).env);
  return namesInFile(spec, draft).filter((name) => entries.has(name));
}

/** For comparing with the stored spec, because an unchanged file must restart nothing. */
export function withStoredVariables(
  spec: ServiceSpec,
  stored: ServiceSpec,
  draft: Draft,
): ServiceSpec {
  const names = new Set(postponedNames(spec, stored, draft));
  return withContainer(spec, { env: containerOf(spec).env.filter((entry) => !names.has(entry)) });
}

/** For a service that the deploy keeps. */
export function variableWarnings(
  spec: ServiceSpec,
  stored: ServiceSpec,
  draft: Draft,
): readonly string[] {
  const names = postponedNames(spec, stored, draft);
  if (names.length === 0) return [];
  return [
    `service ${spec.annotations.name} keeps any value that its image has for ${listText(names)}; the service's next change unsets it`,
  ];
}
