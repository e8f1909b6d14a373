/** The certificates and settings that the leader sends to entry nodes. */
import { entryNodeTest, trustedProxiesOf } from '../../shared/model/https-settings.ts';
import type { ReadEdgeSupply } from './edge-supply.ts';
import { certificateKey, choicesIn, storedFor } from './choices.ts';
import { clusterSpecIn } from './settings.ts';
import { acmeAccount } from './stored.ts';

export const readEdgeSupply: ReadEdgeSupply = (view) => {
  const spec = clusterSpecIn(view);
  const usable = choicesIn(view).filter(({ problem }) => problem === undefined);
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
    isEntry: entryNodeTest(spec),
  };
};
