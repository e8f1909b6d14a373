/** Compose files in a folder that holds what tests say. */
import assert from 'node:assert/strict';
import type { ClusterWish } from '../cluster-file.ts';
import { readComposeFiles } from '../compose/compose-file.ts';
import type { Surroundings } from '../outside.ts';

export const FOLDER = '/srv/shop';

/** @param files contents by path, as seen from the folder */
export const withFiles = (
  files: Readonly<Record<string, string>>,
  environment: Surroundings['environment'] = {},
): Surroundings => ({
  environment,
  readFile: (path) => {
    const content = files[path.replace(`${FOLDER}/`, '')];
    if (content === undefined) throw Object.assign(new Error('no such file'), { code: 'ENOENT' });
    return Buffer.from(content);
  },
});

/** What the files `1.yaml`, `2.yaml` and so on wish, the later over the earlier. */
export function readCompose(
  texts: readonly [string, ...string[]],
  around: Surroundings,
  profiles: readonly string[] = [],
): ClusterWish {
  const [first, ...others] = texts.map((text, at) => ({
    path: `${FOLDER}/${at + 1}.yaml`,
    bytes: Buffer.from(text),
  }));
  assert.ok(first);
  return readComposeFiles([first, ...others], around, { name: 'shop', profiles });
}

/** The only service. */
export const one = ({ services }: ClusterWish): ClusterWish['services'][number] => {
  const [spec, ...others] = services;
  assert.ok(spec);
  assert.equal(others.length, 0);
  return spec;
};
