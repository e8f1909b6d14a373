/** Counts the objects and tasks that the product reads from any store, by call site. */
import { getCallSites } from 'node:util';
import type { Store } from '../../../src/main/cluster/store/transaction.ts';
import { add, type Work } from './counts.ts';

const SOURCE = new URL('../../../src/', import.meta.url).href;
const READS = /^(get|find|all|by[A-Z].*|pieceOfService)$/;
/** A stack trace is slow, so only one for about this many objects is taken. The total is exact. */
const SAMPLE = 199;

function sizeOf(result: unknown): number {
  if (Array.isArray(result)) return result.length;
  return result instanceof Object && 'rows' in result ? sizeOf(result.rows) : 1;
}

function callSite(): string {
  return getCallSites(12)
    .filter(({ scriptName }) => scriptName.startsWith(SOURCE) && !scriptName.includes('/store/'))
    .slice(0, 2)
    .map(({ scriptName, lineNumber }) => `${scriptName.slice(SOURCE.length)}:${lineNumber}`)
    .join(' from ');
}

/** The prototypes of the tables' readers. A transaction reads through them too. */
function readersOf(store: Store): ReadonlySet<object> {
  const tables = [store.view(Object.values), store.head(Object.values)].flat();
  const readers = new Set<object>();
  for (let each of tables)
    while ((each = Object.getPrototypeOf(each)) !== Object.prototype) readers.add(each);
  return readers;
}

export async function visitsDuring(store: Store, act: () => Promise<void>): Promise<Work> {
  const visits: Work = new Map();
  let unnamed = 0;
  using undo = new DisposableStack();
  for (const reader of readersOf(store)) {
    for (const name of Object.getOwnPropertyNames(reader).filter((each) => READS.test(each))) {
      const read = Reflect.get(reader, name);
      undo.defer(() => void Reflect.set(reader, name, read));
      Reflect.set(reader, name, function counted(this: object, ...args: unknown[]) {
        const found: unknown = Reflect.apply(read, this, args);
        const result = found instanceof Iterator ? found.toArray() : found;
        unnamed += sizeOf(result);
        if (unnamed >= SAMPLE) {
          add(visits, callSite(), unnamed);
          unnamed = 0;
        }
        return result;
      });
    }
  }
  await act();
  add(visits, 'others', unnamed);
  return visits;
}
