/** `GET /system/df`. Clients of API 1.52 read only totals, which older engines do not report. */
import { type Handler, TO_ENGINE } from '../handler.ts';
import { fieldOf } from '../engine/local-engine.ts';
import { json } from '../responses.ts';

const WITH_TOTALS = 52;
const ACTIVE_STATES = new Set<unknown>(['running', 'paused', 'restarting']);

/** `shared` bytes stay in use when the item is removed. */
type Use = { readonly isActive: boolean; readonly bytes: number; readonly shared?: number };

/** The engine reports an unknown number as -1. */
const count = (value: unknown, name: string): number =>
  Math.max(0, Number(fieldOf(value, name) ?? 0));

const image = (item: unknown): Use => ({
  isActive: count(item, 'Containers') > 0,
  bytes: count(item, 'Size'),
  shared: count(item, 'SharedSize'),
});

const container = (item: unknown): Use => ({
  isActive: ACTIVE_STATES.has(fieldOf(item, 'State')),
  bytes: count(item, 'SizeRw'),
});

const volume = (item: unknown): Use => ({
  isActive: count(fieldOf(item, 'UsageData'), 'RefCount') > 0,
  bytes: count(fieldOf(item, 'UsageData'), 'Size'),
});

const cacheRecord = (item: unknown): Use => ({
  isActive: fieldOf(item, 'InUse') === true,
  bytes: fieldOf(item, 'Shared') === true ? 0 : count(item, 'Size'),
});

function totalsOf(items: unknown, useOf: (item: unknown) => Use): object {
  const uses = Array.isArray(items) ? items.map(useOf) : [];
  const unused = uses.filter(({ isActive }) => !isActive);
  return {
    ActiveCount: uses.length - unused.length,
    TotalCount: uses.length,
    Reclaimable: unused.reduce((sum, { bytes, shared = 0 }) => sum + bytes - shared, 0),
    TotalSize: uses.reduce((sum, { bytes }) => sum + bytes, 0),
    Items: items,
  };
}

export const diskUsage: Handler = async ({ query, version, signal }, { engine }) => {
  if (version < WITH_TOTALS) return TO_ENGINE;
  const newest = String(fieldOf(await engine.about(), 'ApiVersion'));
  if (!(Number(newest.split('.')[1]) < WITH_TOTALS)) return TO_ENGINE;
  const lists = await engine.json(`/system/df?${query.raw}`, { version, signal });
  if (!(lists instanceof Object)) return TO_ENGINE;
  return json({
    ...Object.fromEntries(Object.entries(lists)),
    // Images share layers, so their sizes do not add up.
    ImageUsage: {
      ...totalsOf(fieldOf(lists, 'Images'), image),
      TotalSize: count(lists, 'LayersSize'),
    },
    ContainerUsage: totalsOf(fieldOf(lists, 'Containers'), container),
    VolumeUsage: totalsOf(fieldOf(lists, 'Volumes'), volume),
    BuildCacheUsage: totalsOf(fieldOf(lists, 'BuildCache'), cacheRecord),
  });
};
