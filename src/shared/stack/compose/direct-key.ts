/** A key of a Compose service that is read straight into the service model. */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import type { JsonSchema } from '../source/json-schema.ts';
import type { Shape } from '../source/shapes.ts';
import { type Entry, placeOf, type Problem, type Tree } from '../source/tree.ts';
import { SpecWriter } from '../spec-writer.ts';

export type DirectKey = {
  readonly schema: JsonSchema;
  /** Returns the spec with the key's value. Errors are added to `problems`, with their file and line. */
  readonly read: (
    spec: ServiceSpec,
    key: { readonly name: string; readonly entry: Entry; readonly service: Tree },
    problems: Problem[],
  ) => ServiceSpec;
};

/**
 * @param shape what the file may contain under the key
 * @param write stores the value; the paths that it passes to the writer start below the key
 */
export const directKey = <T>(
  shape: Shape<T>,
  write: (writer: SpecWriter, value: T, service: Tree) => void,
): DirectKey => ({
  schema: shape.schema,
  read: (spec, { name, entry, service }, problems) => {
    const value = shape.read(entry.value, { name, place: entry.place, problems });
    if (value === undefined) return spec;
    const writer = new SpecWriter(spec, (path, text) =>
      problems.push({ ...(path.length === 0 ? entry.place : placeOf(entry.value, path)), text }),
    );
    write(writer, value, service);
    return writer.spec;
  },
});
