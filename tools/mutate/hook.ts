/** Loaded into each thread and process of a test. It replaces modules as they load, and defines the probe. */
import { appendFileSync, readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';

const directory = new URL(import.meta.url).searchParams.get('directory');
const sources = new Map<string, string>(JSON.parse(readFileSync(`${directory}/sources`, 'utf8')));

registerHooks({
  load(url, context, nextLoad) {
    const source = sources.get(url);
    if (source === undefined) return nextLoad(url, context);
    return { format: 'module', source, shortCircuit: true };
  },
});

const record = (text: string): void => appendFileSync(`${directory}/records`, `${text}\n`);
const probes = new Map<string, (value: unknown) => unknown>();

/** Records that an expression was executed, and whether its value ever differed from `true` and from `false`. */
function newProbe(id: string): (value: unknown) => unknown {
  record(id);
  const constants = new Set([true, false]);
  return (value) => {
    for (const constant of constants)
      if (value !== constant && constants.delete(constant)) record(`${id} not ${constant}`);
    return value;
  };
}

Object.defineProperty(globalThis, '__probe', {
  value: (id: string) => probes.getOrInsertComputed(id, newProbe),
});
