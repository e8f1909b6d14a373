/** Where the process begins that unpauses containers after a node's crash. */
import { unpauseAfterCrash } from '../../src/workers/volumes/capture/pause-guard.ts';

void unpauseAfterCrash(process.argv.slice(3));
