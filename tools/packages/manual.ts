/** The manual as the packages contain it. `files` in package.json lists the same for the npm package. */
import { globSync } from 'node:fs';
import { join } from 'node:path';

/** Paths from the repository's root. The packages keep this layout, so relative links work. */
export function manualFiles(): string[] {
  const patterns = [
    '{README,CHANGELOG,CONTRIBUTING,SECURITY}.md',
    'LICENSE',
    'docs/**/*.{md,png,svg}',
    '{bench,test/compose,test/proxy}/*.md',
    'schemas/*.schema.json',
    'examples/ci/deploy.yml',
    'examples/cluster.yaml',
    'examples/hello.yaml',
  ];
  return globSync(patterns, { cwd: join(import.meta.dirname, '..', '..') }).toSorted();
}
