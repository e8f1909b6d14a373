/**
 * `npm run build:packages` writes an archive, a Debian package and their checksums to `out/packages`, for this
 * machine's architecture or that of `-- --arch`. `-- --npm` builds both architectures and the npm package.
 * The tests pass `--quick`, which compresses less.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { CHECKSUMS } from '../../src/main/cli/setup/release-files.ts';
import { buildAllPackages, buildPackages, QUICK } from './packages.ts';

const OUT = join(import.meta.dirname, '../../out/packages');

const { values } = parseArgs({
  options: {
    arch: { type: 'string', default: process.arch },
    npm: { type: 'boolean', default: false },
    quick: { type: 'boolean', default: false },
  },
});
if (values.npm) await buildAllPackages(OUT);
else await buildPackages(OUT, values.arch, values.quick ? QUICK : undefined);
process.stdout.write(readFileSync(join(OUT, CHECKSUMS), 'utf8'));
