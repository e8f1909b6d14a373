/** Creates the tables. It is safe to run again. */
import { query } from './pool.ts';

await query(
  'CREATE TABLE IF NOT EXISTS uploads (name text PRIMARY KEY, sha256 text, release text)',
);
await query('CREATE TABLE IF NOT EXISTS reports (at timestamptz DEFAULT now(), uploads int)');
