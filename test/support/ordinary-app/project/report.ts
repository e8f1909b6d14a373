/** The nightly job. Each run adds one row. */
import { query } from './pool.ts';

await query('INSERT INTO reports (uploads) SELECT count(*) FROM uploads');
