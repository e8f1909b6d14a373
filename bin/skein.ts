/** Runs the command from `src/main/commands` that the arguments name, and exits with its code. */
import { enableCompileCache } from 'node:module';
import { start } from '../src/main/start.ts';

const { directory } = enableCompileCache();
// Threads have their own module loaders, which find the compile cache only through this variable.
if (directory !== undefined) process.env['NODE_COMPILE_CACHE'] ??= directory;
await start(process.argv.slice(2));
