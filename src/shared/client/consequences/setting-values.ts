/** The part of a service's spec that a setting of its Compose file decides. */
import { portLabel } from '../../model/networks/port-options.ts';
import { specReferences } from '../../model/services/spec-references.ts';
import { containerOf, withContainer } from '../../spec/edit.ts';
import { IMAGE_LABEL } from '../../stack/labels.ts';
import type { VariableSetting } from '../../stack/variable-uses.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { BUILD_LABEL } from '../../model/images/built.ts';
import { VARIABLES_LABEL } from '../variables-label.ts';
import { environmentOf, type PayloadFinder } from './emptied.ts';

type Value = readonly [path: string, text: string | undefined];

const DERIVED = new Set([IMAGE_LABEL, BUILD_LABEL, VARIABLES_LABEL, 'forceUpdate']);

export function leavesOf(value: unknown, path = ''): readonly Value[] {
  if (typeof value !== 'object' || value === null) return [[path, String(value)]];
  return Object.entries(value).flatMap(([key, inner]) =>
    DERIVED.has(key) || inner === undefined ? [] : leavesOf(inner, `${path}.${key}`),
  );
}

/** A key without a field of its own gets the rest of the spec. */
export function settingValues(
  spec: ServiceSpec,
  payloadOf: PayloadFinder,
): (setting: VariableSetting) => readonly Value[] {
  const { labels } = spec.annotations;
  const { image, args, command } = containerOf(spec);
  const environment = environmentOf(spec);
  return ({ key, item }) => {
    if (key === 'environment') return [[key, environment.get(item ?? '')]];
    if (key === 'env_file') return [...environment];
    if (key === 'command') return [[key, args.join(' ')]];
    if (key === 'entrypoint') return [[key, command.join(' ')]];
    if (key === 'image') return [[key, labels[IMAGE_LABEL] ?? image]];
    if (key === 'build') return [[key, image]];
    if (key === 'ports') {
      return (spec.endpoint?.ports ?? []).map((port) => [
        `${port.targetPort}/${port.protocol}`,
        `${port.publishedPort} ${labels[portLabel(port)] ?? ''}`,
      ]);
    }
    if (item !== undefined && (key === 'secrets' || key === 'configs')) {
      return specReferences(spec).flatMap(({ kind, name }): Value[] => {
        const payload = kind === 'network' ? undefined : payloadOf(kind, name);
        return payload?.name === item ? [[kind, payload.text ?? name]] : [];
      });
    }
    return leavesOf(withContainer(spec, { image: '', env: [], args: [], command: [] }));
  };
}
