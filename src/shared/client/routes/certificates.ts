/** The certificates of HTTP routes. */
import { poll } from '../poll.ts';
import { Code, hasCode } from '../../rpc/errors.ts';
import type {
  AddCertificateRequest,
  AddCertificateResponse,
  CertificateStatus,
  ExternalAccount,
} from '../../wire/gen/certificates.ts';
import type { Cluster } from '../cluster.ts';
import { requireFeature } from '../features.ts';

/** If a manager does not know the call, the error says which one to upgrade. */
async function explained<T>(cluster: Cluster, call: Promise<T>): Promise<T> {
  try {
    return await call;
  } catch (error) {
    if (hasCode(error, Code.UNIMPLEMENTED)) await requireFeature(cluster, 'http-routes');
    throw error;
  }
}

/** Ordered by name, including those that a route needs and that have not been issued yet. */
export async function listCertificates(cluster: Cluster): Promise<readonly CertificateStatus[]> {
  return (await explained(cluster, cluster.certificates.ListCertificates({}))).certificates;
}

/** Replaces an added certificate of the same name. */
export const addCertificate = (
  cluster: Cluster,
  request: AddCertificateRequest,
): Promise<AddCertificateResponse> =>
  explained(cluster, cluster.certificates.AddCertificate(request));

export async function removeCertificate(cluster: Cluster, name: string): Promise<void> {
  await explained(cluster, cluster.certificates.RemoveCertificate({ name }));
}

/** Asks for a new certificate now. Resolves with the host's normal form, before the attempt has ended. */
export async function renewCertificate(cluster: Cluster, host: string): Promise<string> {
  return (await explained(cluster, cluster.certificates.RenewCertificate({ name: host }))).name;
}

/** The root certificate of the local CA, in PEM. */
export async function localRootCertificate(cluster: Cluster): Promise<string> {
  return (await explained(cluster, cluster.certificates.EnsureLocalRoot({}))).certificatePem;
}

export async function setExternalAccount(
  cluster: Cluster,
  external: ExternalAccount | undefined,
): Promise<void> {
  await explained(cluster, cluster.certificates.SetExternalAccount({ external }));
}

/** The selected certificates, once none of them is pending or the time has passed. */
export async function settledCertificates(
  cluster: Cluster,
  select: (status: CertificateStatus) => boolean,
  timeoutMs: number,
): Promise<readonly CertificateStatus[]> {
  const read = async () => (await listCertificates(cluster)).filter(select);
  return await poll(cluster, timeoutMs, read, (all) => !all.some(({ pending }) => pending));
}
