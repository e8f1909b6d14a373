/** Where the process begins that answers DNS while its node is down. */
import { serveAsStandby } from '../../src/workers/mesh/standby-server.ts';

void serveAsStandby(process.argv[3] ?? '');
