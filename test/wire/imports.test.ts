/** Skein's generator reads all of `proto/` as one schema, but `buf` and `protoc` need each file's imports. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { test } from 'node:test';
import protobuf from 'protobufjs';

const OPTIONS = 'skein/options.proto';

function descendantsOf(object: protobuf.ReflectionObject): protobuf.ReflectionObject[] {
  const children = [
    ...(object instanceof protobuf.Namespace ? object.nestedArray : []),
    ...(object instanceof protobuf.Type ? object.fieldsArray : []),
    ...(object instanceof protobuf.Service ? object.methodsArray : []),
  ];
  return children.flatMap((child) => [child, ...descendantsOf(child)]);
}

function typesUsedBy(object: protobuf.ReflectionObject): protobuf.ReflectionObject[] {
  if (object instanceof protobuf.Field)
    return object.resolvedType === null ? [] : [object.resolvedType];
  if (object instanceof protobuf.Method)
    return [object.resolvedRequestType, object.resolvedResponseType].filter(
      (type) => type !== null,
    );
  return [];
}

test('each proto file imports the types and options that it uses', () => {
  const root = new protobuf.Root();
  const homes = new Map<protobuf.ReflectionObject, string>();
  const visible = new Map<string, readonly string[]>();
  for (const file of globSync('**/*.proto', { cwd: 'proto' }).filter((each) => each !== OPTIONS)) {
    const { imports = [] } = protobuf.parse(readFileSync(`proto/${file}`, 'utf8'), root);
    visible.set(file, [file, ...imports]);
    for (const object of descendantsOf(root)) homes.getOrInsert(object, file);
  }
  root.resolveAll();
  assert.ok(visible.has('skein/v1/nodes.proto'));
  const missing = [...homes].flatMap(([object, file]) => {
    const used = typesUsedBy(object).flatMap((type) => homes.get(type) ?? []);
    if (Object.keys(object.options ?? {}).some((name) => name.startsWith('(skein.')))
      used.push(OPTIONS);
    return used
      .filter((home) => visible.get(file)?.includes(home) !== true)
      .map((home) => `${file} must import ${home}`);
  });
  assert.deepEqual([...new Set(missing)], []);
});
