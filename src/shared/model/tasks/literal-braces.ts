/**
 * Lets an application's own templates, such as `{{ year }}/{{ title }}`, reach it as written (MNG70). They are
 * escaped in the spec, so every worker and Docker Engine expands them to the original text.
 */
import { Budget, TEMPLATE_LIMITS } from '../../template/budget.ts';
import { TemplateError } from '../../template/error.ts';
import { Task } from '../../wire/gen/objects.ts';
import type { ContainerSpec, ServiceSpec } from '../../wire/gen/specs.ts';
import { expandTemplate, LITERAL_BRACES, mapTemplates, templateContext } from './templates.ts';

const FIELD = String.raw`\.(?:Service\.(?:ID|Name|Labels\.\w+)|Node\.(?:ID|Hostname|Platform\.(?:OS|Architecture))|Task\.(?:ID|Name|Slot))`;
const LABEL = String.raw`index +\.Service\.Labels +"[^"{]*"`;
/** An action that prints one of Skein's fields, or else any opening braces. */
const OPENING = new RegExp(String.raw`(\{\{-? *(?:${FIELD}|${LABEL}) *-?\}\})|\{\{`, 'g');
const OWN_ROOT = /\{\{[^{}]*?(?<![\w)])\.(?:Service|Node|Task)\b/;
/** Braces inside an action's string, as in `{{"{{"}}`. */
const ESCAPE = /\{\{[^{}"`]*["`][^{"`]*\{\{/;

const escaped = (text: string): string =>
  text.replaceAll(OPENING, (_, field: string | undefined) => field ?? LITERAL_BRACES);

/**
 * Escapes the texts that a manager would refuse, so a spec that it accepts stays the same.
 *
 * @param onSuspect receives a text that may have a misspelled field
 */
export function withoutBrokenTemplates(
  container: ContainerSpec,
  serviceAnnotations: ServiceSpec['annotations'],
  onSuspect: (text: string) => void,
): ContainerSpec {
  const task = Task.create({ id: 'task', serviceId: 'service', slot: 1, serviceAnnotations });
  const platform = { os: 'os', architecture: 'architecture' };
  const context = templateContext({ ...task, nodeId: 'node' }, { hostname: 'hostname', platform });
  const budget = new Budget(TEMPLATE_LIMITS.newSpec);
  return mapTemplates(container, (text) => {
    try {
      expandTemplate(text, context, { budget });
      return text;
    } catch (error) {
      if (!(error instanceof TemplateError)) throw error;
      if (OWN_ROOT.test(text.replaceAll(OPENING, (all, field) => (field ? '' : all))))
        onSuspect(text);
      return escaped(text);
    }
  });
}

/** Also escapes a text that only happens to be a Go template, such as `{{ html }}`. */
export const withOnlyOwnTemplates = (container: ContainerSpec): ContainerSpec =>
  mapTemplates(container, (text) =>
    OWN_ROOT.test(text) || ESCAPE.test(text) ? text : escaped(text),
  );
