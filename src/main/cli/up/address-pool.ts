/**
 * Subnets for a cluster on this machine. An engine cannot have two networks with one subnet, and several clusters
 * may use it side by side, each with a pool of its own.
 */
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { overlaps, parseSubnet } from '../../../shared/model/addresses.ts';
import { runSync } from '../../../shared/host/run.ts';
import { SPARE_POOL } from '../../../shared/model/networks/address-pools.ts';
import {
  ipv4Routes,
  LIST_ROUTES,
  listedRoutes,
} from '../../../shared/model/networks/host-networks.ts';

const POOLS = 250;
const ROUTES = '/proc/net/route';

/** A pool without any address or route of this host; for one directory mostly the same. */
export function freeAddressPool(
  stateDir: string,
  interfaces = networkInterfaces(),
  routeTable = existsSync(ROUTES) ? readFileSync(ROUTES, 'utf8') : '',
  allTables = runSync('ip', LIST_ROUTES, { timeoutMs: 10_000 }),
): string {
  const addresses = Object.values(interfaces).flatMap((each) => each ?? []);
  const taken = [
    ...addresses.flatMap(({ address }) => parseSubnet(`${address}/32`) ?? []),
    ...ipv4Routes(routeTable).map(({ subnet }) => subnet),
    // Without `ip`, only the main table is known.
    ...listedRoutes(typeof allTables === 'string' ? allTables : '').map(({ subnet }) => subnet),
  ];
  const isFree = (text: string): boolean => {
    const pool = parseSubnet(text);
    return pool !== undefined && !taken.some((subnet) => overlaps(subnet, pool));
  };
  const first = createHash('sha256').update(stateDir).digest().readUInt16BE();
  const pools = Array.from({ length: POOLS }, (_, at) => `10.${((first + at) % POOLS) + 1}.0.0/16`);
  return [...pools, SPARE_POOL].find(isFree) ?? '10.0.0.0/16';
}
