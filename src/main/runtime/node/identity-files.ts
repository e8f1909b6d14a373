/** The identity in a state directory: whether there is one, and which of its files is damaged. */
import {
  createPrivateKey,
  createPublicKey,
  randomBytes,
  sign,
  verify,
  type X509Certificate,
} from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { CertificateError } from '../../base/x509/certificates.ts';
import { parseCertificates, subjectField, validity } from '../../base/x509/chains.ts';
import { parsePem } from '../../base/x509/core/pem.ts';
import { type KeyStore, LockedError } from '../../cluster/ca/key-files.ts';
import { RootCa } from '../../cluster/ca/root.ts';
import {
  ExpiredError,
  loadSecurityContext,
  rootStartMs,
  type SecurityContext,
} from '../../cluster/ca/security-context.ts';
import { DamagedFileError } from '../../base/kit/damaged-file.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { ClockBehindError } from './clock-wait.ts';
import { hasDataKey, headerProblem, isBootstrapped, isJoining } from './data-key.ts';

const FILES = {
  root: 'swarm-root-ca.crt',
  certificate: 'swarm-node.crt',
  key: 'swarm-node.key',
} as const;

const REMEDY = {
  root: 'restore it from a copy; every node of the cluster has the same file',
  own: 'restore it from a copy, or join the cluster again with a new --state-dir',
} as const;

/** A file that must have been there is gone. */
class MissingError extends CertificateError {
  readonly file: keyof typeof FILES;

  constructor(file: keyof typeof FILES) {
    super('the file is missing');
    this.file = file;
  }
}

const directoryOf = (stateDir: string): string => join(stateDir, 'certificates');

export async function hasIdentity(stateDir: string): Promise<boolean> {
  try {
    await access(join(directoryOf(stateDir), FILES.certificate));
    return true;
  } catch {
    return false;
  }
}

/**
 * Who the node is; undefined when it is nobody yet.
 * @throws DamagedFileError that names the file; LockedError; ExpiredError; ClockBehindError
 */
export async function loadIdentity(
  stateDir: string,
  keys: KeyStore,
  nowMs: number,
): Promise<SecurityContext | undefined> {
  try {
    const security = await loadSecurityContext(keys, nowMs);
    if (security === undefined) checkNothingLost(stateDir);
    else await checkKey(security, keys);
    return security;
  } catch (error) {
    const isKnown = error instanceof LockedError || error instanceof ExpiredError;
    // OpenSSL has errors of its own for what it can't read; those of the disk name the file.
    if (isKnown || !(error instanceof Error) || 'syscall' in error) throw error;
    const validFromMs = await laterStart(keys, nowMs);
    if (validFromMs !== undefined) throw new ClockBehindError(nowMs, validFromMs);
    const file = error instanceof MissingError ? error.file : suspectIn(stateDir, nowMs);
    const remedy = file === 'root' ? REMEDY.root : REMEDY.own;
    throw new DamagedFileError(join(directoryOf(stateDir), FILES[file]), error.message, remedy, {
      cause: error,
    });
  }
}

/** When the node can start, if that is after `nowMs` and the files are intact. */
async function laterStart(keys: KeyStore, nowMs: number): Promise<number | undefined> {
  try {
    const rootPem = (await keys.loadRoot()) ?? '';
    const pems = [(await keys.load())?.certificatePem, rootPem];
    const certificates = pems.flatMap((pem = '') => parseCertificates(pem));
    const startMs = Math.max(...certificates.map((one) => validity(one).notBeforeMs));
    const isIntact = startMs > nowMs && (await loadSecurityContext(keys, startMs)) !== undefined;
    if (!isIntact) return undefined;
    return rootStartMs(rootPem) > nowMs ? rootStartMs(rootPem) : startMs;
  } catch {
    return undefined; // The caller reports the damage.
  }
}

/**
 * That nobody was here, or only an attempt to found a cluster that never came to be: whatever has run has a
 * key that says so, and a log stands only beside its key.
 */
function checkNothingLost(stateDir: string): void {
  const read = (file: keyof typeof FILES): string | undefined => {
    const path = join(directoryOf(stateDir), FILES[file]);
    return existsSync(path) ? readFileSync(path, 'utf8') : undefined;
  };
  const [root, key, certificate] = [read('root'), read('key'), read('certificate')];
  if (key === undefined) {
    const hasRun = certificate !== undefined && isOfWorker(certificate);
    if (hasRun || existsSync(join(stateDir, 'raft', 'log.mdb'))) throw new MissingError('key');
    return;
  }
  const headers = parsePem(key)[0]?.headers ?? {};
  if (hasDataKey(headers) && !isBootstrapped(headers) && !isJoining(headers)) return;
  throw new MissingError(root === undefined ? 'root' : 'certificate');
}

const isOfWorker = (certificatePem: string): boolean =>
  parseCertificates(certificatePem).some((one) => subjectField(one, 'OU').includes(Role.WORKER));

/** A private key may be damaged where it is never compared; so may what stands before it. */
async function checkKey(security: SecurityContext, keys: KeyStore): Promise<void> {
  const { certificatePem, keyPem } = security.credentials;
  const probe = randomBytes(16);
  const signature = sign('sha256', probe, createPrivateKey(keyPem));
  if (!verify('sha256', probe, createPublicKey(certificatePem), signature)) {
    throw new CertificateError('certificate key mismatch');
  }
  const problem = headerProblem((await keys.load())?.headers ?? {});
  if (problem !== undefined) throw new CertificateError(problem);
}

/** Whether a root's key has signed the certificate, but not the root as it is now: its name is damaged. */
function isRenamed({ roots }: RootCa, readCertificate: () => string): boolean {
  let last: X509Certificate | undefined;
  try {
    last = parseCertificates(readCertificate()).at(-1);
  } catch {
    return false; // The certificate itself is the suspect.
  }
  const signers = roots.filter((one) => last?.verify(one.publicKey) === true);
  return signers.length > 0 && signers.every((one) => !one.verify(one.publicKey));
}

/** Which file cannot stand beside the others. */
function suspectIn(stateDir: string, nowMs: number): keyof typeof FILES {
  const read = (file: keyof typeof FILES): string =>
    readFileSync(join(directoryOf(stateDir), FILES[file]), 'utf8');
  let root: RootCa;
  try {
    root = RootCa.parse(read('root'));
    const isChanged = root.roots.some((one) => one.checkIssued(one) && !one.verify(one.publicKey));
    if (isChanged) return 'root';
  } catch {
    return 'root';
  }
  try {
    const chain = parseCertificates(read('certificate'));
    const notAfterMs = chain[0]?.validToDate.getTime() ?? nowMs;
    root.verify(chain, Math.min(nowMs, notAfterMs));
    return 'key';
  } catch {
    return isRenamed(root, () => read('certificate')) ? 'root' : 'certificate';
  }
}
