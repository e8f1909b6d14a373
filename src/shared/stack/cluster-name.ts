/** A local cluster's name, which determines its state directory. */
import { createHash } from 'node:crypto';
import type { FileKind } from './compose/kind.ts';
import type { Source } from './compose/project/project.ts';
import { projectName } from './compose/project/project-name.ts';
import { Outside, type FileContext } from './outside.ts';
import { textOf } from './source/encoding.ts';
import { withVariables } from './source/interpolation.ts';
import { treeOf } from './source/yaml.ts';

/** The default name, derived from the file's path. */
export function nameFrom(path: string): string {
  const base =
    path
      .split('/')
      .at(-1)
      ?.replace(/\.ya?ml$/, '') ?? '';
  const name = base
    .toLowerCase()
    .replaceAll(/[^a-z0-9_-]/g, '-')
    .replace(/^[^a-z0-9]+/, '');
  return name === ''
    ? `cluster-${createHash('sha256').update(base).digest('hex').slice(0, 6)}`
    : name;
}

/** The cluster's name. It can be read even from invalid YAML. @throws ConfigError if the file is not text */
export function clusterName({ path, bytes }: Source, around: FileContext, kind: FileKind): string {
  const { tree } = treeOf(textOf(bytes, path), path);
  if (kind === 'compose') return projectName([tree], path, new Outside(path, around, [], []));
  const written = tree.kind === 'entries' ? tree.entries.get('name')?.value : undefined;
  const variables = new Outside(path, around, []).variablesAt(tree.place);
  const name = written && withVariables(written, variables, { kept: new Set() });
  return name?.kind === 'text' ? name.text : nameFrom(path);
}
