/** Creates the tables, and records each run. A release named `locked` fails until there is an upload named `unlock`. */
import { readFile } from 'node:fs/promises';
import { query } from './pool.ts';

await query(
  'CREATE TABLE IF NOT EXISTS uploads (name text PRIMARY KEY, sha256 text, release text)',
);
await query('CREATE TABLE IF NOT EXISTS reports (at timestamptz DEFAULT now(), uploads int)');
await query('CREATE TABLE IF NOT EXISTS migrations (at timestamptz DEFAULT now(), release text)');

const release = await readFile('release', 'utf8');
const isUnlocked = (await query("SELECT FROM uploads WHERE name = 'unlock'")).length > 0;
if (release === 'locked' && !isUnlocked) throw new Error('lock timeout');
await query('INSERT INTO migrations (release) VALUES ($1)', release);
if (release === 'migrated') await query('ALTER TABLE uploads ADD COLUMN IF NOT EXISTS owner text');
