/** The service with one replica and no volume. */
import { createServer } from 'node:http';

createServer((_request, response) => response.end('{}')).listen(8000);
process.on('SIGTERM', () => process.exit());
