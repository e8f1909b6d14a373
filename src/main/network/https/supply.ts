/** The certificates and settings that the leader sends to entry nodes. */
import {
  entryNodeTest,
  logsRequests,
  trustedProxiesOf,
} from '../../../shared/model/routes/https-settings.ts';
import type { EdgeSupply } from './edge-supply.ts';
import { certificateKey, choicesIn, storedFor } from './choices.ts';
import { clusterSpecIn } from './settings.ts';
import { acmeAccount } from './stored.ts';
import type { View } from '../../cluster/store/view.ts';

/** When time changes a host's certificate, the controller writes to the store, so this is read again. */
export const readEdgeSupply = (view: View, nowMs = Date.now()): EdgeSupply => {
  const spec = clusterSpecIn(view);
  const usable = choicesIn(view, nowMs).filter(
    ({ problem, isSuccessor }) => problem === undefined && isSuccessor !== true,
  );
  const certificates = [...Map.groupBy(usable, certificateKey)].flatMap(([name, choices]) => {
    const issued = choices[0] && storedFor(view, choices[0])?.issued;
    if (issued === undefined) return [];
    const { chainPem, keyPem } = issued;
    return [{ name, hosts: choices.map(({ host }) => host), chainPem, keyPem }];
  });
  return {
    certificates,
    acmeThumbprint: acmeAccount.get(view)?.thumbprint ?? '',
    trustedProxies: trustedProxiesOf(spec),
    requestLog: logsRequests(spec),
    isEntry: entryNodeTest(spec),
  };
};
