/** Compose's default for templates: only Skein's own fields are expanded (MNG70). */
import { withOnlyOwnTemplates } from '../../../model/tasks/literal-braces.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';

export const withLiteralBraces = (spec: ServiceSpec): ServiceSpec =>
  withContainer(spec, withOnlyOwnTemplates(containerOf(spec)));
