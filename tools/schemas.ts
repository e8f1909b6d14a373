/** `npm run schemas`: writes the JSON Schemas in schemas/ from the readers' shapes. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SCHEMA_FILES } from './schemas/files.ts';

for (const [path, schema] of Object.entries(SCHEMA_FILES)) {
  await writeFile(join(import.meta.dirname, '..', path), JSON.stringify(schema));
  console.log(`wrote ${path}`);
}
