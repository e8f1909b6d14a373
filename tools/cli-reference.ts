/** `npm run docs:cli`: writes docs/reference/cli.md from the commands' help texts. */
import { writeFile } from 'node:fs/promises';
import { cliReference, REFERENCE_PATH } from './cli-reference/page.ts';

await writeFile(REFERENCE_PATH, await cliReference());
console.log(`wrote ${REFERENCE_PATH}`);
