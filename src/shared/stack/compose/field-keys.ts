/** Reads the keys of `model/labels/field-keys.ts` into their labels. */
import {
  clashesIn,
  expectedOf,
  FIELD_KEYS,
  type FieldKey,
  isValueOf,
} from '../../model/labels/field-keys.ts';
import { containerOf, withContainer } from '../../spec/edit.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { orNothing, written } from '../source/shapes.ts';
import type { Problem, Tree } from '../source/tree.ts';
import type { Diagnostics } from './diagnostics.ts';
import { entriesOf } from './trees.ts';

const shapeOf = (row: FieldKey) =>
  written(`${expectedOf(row)}, or ${row.unset.join(' or ')} for the default`, (text) => {
    // YAML has other forms of a number, such as 0x200. An empty text is 0.
    const value = Number(text) === row.raised ? row.range[0] : Number(text);
    return row.unset.includes(value) || isValueOf(row, String(value)) ? value : undefined;
  });

export function withFieldKeys(
  spec: ServiceSpec,
  service: Tree,
  diagnostics: Diagnostics,
): ServiceSpec {
  const labels = { ...containerOf(spec).labels };
  for (const row of FIELD_KEYS) {
    const entry = entriesOf(service).get(row.name);
    if (entry === undefined) continue;
    const problems: Problem[] = [];
    const spot = { name: row.name, place: entry.place, problems };
    const value = orNothing(shapeOf(row)).read(entry.value, spot);
    if (typeof value === 'number' && !row.unset.includes(value)) {
      if (clashesIn(spec.task, row))
        problems.push({ ...entry.place, text: `cannot combine "${row.name}" with "cpus"` });
      else labels[row.key] = String(value);
    }
    for (const problem of problems) {
      if (row.wasIgnored) diagnostics.lost(problem, row.name, problem.text);
      else diagnostics.wrong(problem, problem.text);
    }
  }
  return withContainer(spec, { labels });
}
