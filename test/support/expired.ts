/** A cluster that slept for long: what its nodes have on their disks is from then. */
import { join } from 'node:path';
import { certificateRequest } from '../../src/main/base/x509/certificates.ts';
import { parseCertificates, subjectField } from '../../src/main/base/x509/chains.ts';
import { KeyFiles } from '../../src/main/cluster/ca/key-files.ts';
import { RootCa } from '../../src/main/cluster/ca/root.ts';
import type { Node } from '../../src/main/runtime/node/node.ts';
import { Role } from '../../src/main/cluster/rpc/authorise.ts';

const HOUR_MS = 3_600_000;
const MINUTE_MS = 60_000;

/** The cluster's root with its key, as its manager has it in the store. */
export function rootOf({ manager }: Node): RootCa {
  const [cluster] = manager?.store.view((view) => [...view.clusters.all()]) ?? [];
  const { caCert = [], caKey = [] } = cluster?.rootCa ?? {};
  return RootCa.parse(Buffer.from(caCert).toString(), Buffer.from(caKey).toString());
}

/**
 * Puts a certificate for the same key in place that ended two minutes ago: after the root of a test began.
 * The node must not run.
 */
export const expire = (stateDir: string, root: RootCa): Promise<void> =>
  reissue(stateDir, root, { nowMs: Date.now() - HOUR_MS - 2 * MINUTE_MS, expiryMs: HOUR_MS });

/** Like `expire`, but the certificate is from a clock that was 100 days ahead. */
export const postdate = (stateDir: string, root: RootCa): Promise<void> =>
  reissue(stateDir, root, { nowMs: Date.now() + 2400 * HOUR_MS, expiryMs: 2160 * HOUR_MS });

async function reissue(
  stateDir: string,
  root: RootCa,
  time: Parameters<RootCa['issue']>[2],
): Promise<void> {
  const keys = new KeyFiles(join(stateDir, 'certificates'));
  const stored = await keys.load();
  const [leaf] = parseCertificates(stored?.certificatePem ?? '');
  if (stored === undefined || leaf === undefined) throw new Error(`${stateDir} holds no node`);
  const [nodeId = '', organization = '', unit] = ['CN', 'O', 'OU'].map(
    (field) => subjectField(leaf, field)[0],
  );
  const name = { nodeId, organization, role: unit === Role.MANAGER ? Role.MANAGER : Role.WORKER };
  await keys.save(root.issue(certificateRequest(stored.keyPem), name, time), stored.keyPem);
}
