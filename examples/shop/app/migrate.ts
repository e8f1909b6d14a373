/** Creates the shop's table. It is safe to run again. */
import { query } from './postgres.ts';

await query(`
  CREATE TABLE IF NOT EXISTS orders (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    item text NOT NULL,
    created_at timestamptz NOT NULL DEFAULT now()
  )`);
process.stdout.write('the schema is up to date\n');
